package simulation

import (
	"context"
	"iter"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// rebuildOrRevert requests a rebuild of a random instance, or a revert to its previous root disk, without waiting for
// the result.
func (s *simulation) rebuildOrRevert() {
	s.askOfAny(plan.Ask{Action: pick(s, []plan.AskAction{plan.AskRebuild, plan.AskRevert, plan.AskRevert})},
		nil)
}

// purge requests immediate deletion of a random trash entry.
func (s *simulation) purge() { s.purgeAmong(s.newestRecord().Trash.All()) }

func (s *simulation) purgeAmong(entries iter.Seq2[string, *state.Trash]) {
	m, c := s.pickController()
	if c == nil {
		return
	}
	var all []*state.Trash
	st := s.newestRecord()
	for _, trash := range entries {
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

// restoreFromTrash copies replaced disks into their own guest, or into a guest or a lone volume that was made later. It
// prefers those that a dead host has left.
func (s *simulation) restoreFromTrash() {
	st := s.newestRecord()
	sources := st.TrashAsSnapshots()
	fits := func(t *state.Trash) bool { return sources[t.Name()] != nil && t.Instance.Tenant() != clientStack }
	trash := pickFrom(s, st.Trash.All(), func(t *state.Trash) bool { return fits(t) && t.Newer })
	if trash == nil {
		trash = pickFrom(s, st.Trash.All(), fits)
	}
	if trash == nil {
		return
	}
	source := sources[trash.Name()]
	ask := plan.Ask{Action: plan.AskRestore, Snapshot: state.TrashPrefix + trash.Name()}
	isLater := func(a spec.Address, at time.Time) bool {
		return a.Tenant() == trash.Instance.Tenant() && at.After(source.At)
	}
	if v := pickFrom(s, st.Volumes.All(), func(v *state.Volume) bool {
		return v.Instance == "" && isLater(v.Address, v.CreatedAt)
	}); v != nil && s.random.IntN(2) == 0 {
		ask.Instance, ask.Disk = v.Address, pick(s, source.Parts).Of.Name
		s.ask(ask)
		return
	}
	s.askOfAny(ask, func(in *state.Instance) bool { return in.UUID == source.UUID || isLater(in.Address, in.CreatedAt) })
}
