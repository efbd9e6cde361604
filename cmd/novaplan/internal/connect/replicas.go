package connect

import (
	"context"
	"errors"

	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

// UpdateReplicas runs the rounds of replicas that are due, as a server does by itself, and tells of their progress.
// behind is set if one of them has to wait, unless its guest is down with a fenced host and so writes nothing.
func (c *Controller) UpdateReplicas(
	ctx context.Context, notef func(format string, args ...any),
) (behind bool, err error) {
	var updated []spec.Address
	err = c.RunDueRounds(ctx, func(guest spec.Address, s planner.RoundStatus) {
		switch {
		case s.Began.IsZero() && s.Waits != "":
			st := c.Record.State()
			in, ok := st.Instances.Get(string(guest))
			behind = behind || ok && st.HostMode(in.Host) != spec.ModeFenced
			notef("The replica of %s is behind: %s.", guest, s.Waits)
		case s.Began.IsZero():
			updated = append(updated, guest)
		case s.Total > 0:
			notef("The replica of %s: %s, %s of %s", guest, s.Activity, phrase.RoughBytes(s.Done), phrase.RoughBytes(s.Total))
		case s.Activity != "":
			notef("The replica of %s: %s", guest, s.Activity)
		}
	})
	if len(updated) > 0 {
		notef("Updated the %s of %s.",
			phrase.Plural(len(updated), "replica", "replicas"), phrase.Addresses(updated))
	}
	if ctx.Err() != nil && err != nil {
		return true, errors.New("the rounds of replicas were interrupted; the next apply begins them again")
	}
	return behind, err
}
