package simulation

import (
	"context"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
)

// rebuildOrRevert requests a rebuild of a random instance, or a revert to its previous root disk, without waiting for
// the result.
func (s *simulation) rebuildOrRevert() {
	s.askOfAny(planner.Ask{Action: pick(s, []planner.AskAction{planner.AskRebuild, planner.AskRevert, planner.AskRevert})},
		nil)
}

// purge requests immediate deletion of a random trash entry.
func (s *simulation) purge() {
	m, c := s.pickController()
	if c == nil {
		return
	}
	var all []*state.Trash
	st := s.newestRecord()
	for _, trash := range st.Trash.All() {
		all = append(all, trash)
	}
	if len(all) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	one := all[s.random.IntN(len(all))]
	done, err := c.EmptyTrash(ctx, planner.PurgeRequest{Trash: []string{one.ID}, Confirmed: st.Fleet, By: "simulated"})
	s.log("%s was asked to purge %s of %s: %+v, %v", m.id, one.ID, one.Instance, done, err)
}
