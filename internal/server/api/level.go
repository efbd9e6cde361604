package api

import (
	"context"
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
)

// checkFloor refuses a request that would read or change a record below the floor.
func (h *Handler) checkFloor(ctx context.Context, p policy) error {
	st := h.Planner.State()
	if p.anyLevel || st.CheckFloor() == nil {
		return nil
	}
	var members []wire.Member
	if h.Members != nil && !p.anyone { // Strangers don't learn the members' versions.
		members, _ = h.Members.Members(ctx)
	}
	return BelowFloorError(st.Level, members)
}

// BelowFloorError says what to upgrade while a cluster's record is below state.Floor. members may be empty.
func BelowFloorError(level uint32, members []wire.Member) *wire.Error {
	var old, unknown []string
	for _, m := range members {
		if m.Level == 0 {
			unknown = append(unknown, m.ID)
		} else if m.Level < state.Floor {
			old = append(old, fmt.Sprintf("%s (novaplan %s)", m.ID, m.Version))
		}
	}
	e := &wire.Error{Code: wire.CodeOldMember, Message: fmt.Sprintf(
		"the servers must be upgraded first: their record is at level %d, and this novaplan needs level %d",
		level, state.Floor)}
	if len(old) > 0 {
		e.Detail = append(e.Detail, "Upgrade "+strings.Join(old, ", ")+". Guests keep running meanwhile.")
	}
	if len(unknown) > 0 {
		e.Detail = append(e.Detail, "Not heard from: "+strings.Join(unknown, ", ")+
			". Upgrade and start them, or remove one for good: "+advise.Command("operator raft delete %s", unknown[0]))
	}
	if len(e.Detail) == 0 {
		e.Detail = []string{"`novaplan operator raft list` shows their versions. Once all are upgraded, try again."}
	}
	return e
}
