package simulation

import (
	"context"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/spec"
)

// followReturnAdvice does what novaplan advises for the blocks that are back, and that an apply has left in the trash.
func (s *simulation) followReturnAdvice() {
	for _, part := range s.workload.parts() {
		if waiting := findUnreturned(s.newestRecord(), part); len(waiting) > 0 {
			s.helpToReturn(part, waiting)
		}
	}
}

// findUnreturned returns the trash entries of the instances and volumes of a spec that exist nowhere else.
func findUnreturned(st state.State, part *spec.Spec) (waiting []*state.Trash) {
	index := spec.NewIndex(part)
	for _, trash := range st.Trash.All() {
		a := trash.Instance
		_, isInstance := st.Instances.Get(string(a))
		_, isVolume := st.Volumes.Get(string(a))
		isWanted := index.Instances[a] != nil || index.Volumes[a] != nil
		if trash.ID == trash.UUID && !isInstance && !isVolume && isWanted {
			waiting = append(waiting, trash)
		}
	}
	return waiting
}

// helpToReturn makes room if the plan says that this helps. It asks for an empty guest or volume only if there is no
// room even so, or if the operator has given it up and its files are gone. Any other refusal stays a finding.
func (s *simulation) helpToReturn(part *spec.Spec, waiting []*state.Trash) {
	_, c := s.pickController()
	if c == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	opts := planner.Options{AllowPartial: true}
	plan, _, err := c.Plan(ctx, part, opts)
	if err != nil {
		return
	}
	for _, trash := range waiting {
		a := trash.Instance
		switch {
		case slices.Contains(s.givenUp, a) && s.lacksFiles(trash):
			s.log("the operator asks for an empty %s, whose files are gone", a)
			opts.Fresh = append(opts.Fresh, a)
		case findUnplaced(plan, a) == nil || !hasMessage(plan.Errors, planner.CodeReturned, a):
		case slices.ContainsFunc(waiting, func(other *state.Trash) bool {
			return hasMessage(plan.Warnings, planner.CodeMakeRoom, other.Instance) // One warning stands for all.
		}):
			s.noteRemedy(remedy{trash.UUID, string(a), "its host has no room for its return", "-make-room"})
			opts.MakeRoom = true
		default:
			s.noteRemedy(remedy{trash.UUID, string(a), "no room can be made for its return", "-fresh"})
			opts.Fresh = append(opts.Fresh, a)
		}
	}
	if opts.MakeRoom || len(opts.Fresh) > 0 {
		ids, _ := s.applyParts(ctx, []*spec.Spec{part}, opts)
		s.awaitOperations(ids)
	}
}

// lacksAnyRoom reports whether an error is about a guest that can't return, and for which no host would have room
// even if it were new. The checks allow that, as for any new guest.
func (s *simulation) lacksAnyRoom(c *reconcile.Controller, part *spec.Spec, m planner.Message) bool {
	if m.Code != planner.CodeReturned {
		return false
	}
	for _, fresh := range [][]spec.Address{nil, {m.Address}} {
		plan, _, err := c.Plan(context.Background(), part, planner.Options{Fresh: fresh})
		if err != nil || findUnplaced(plan, m.Address) == nil {
			return false
		}
		s.log("%s has no host with -fresh %v: %s", m.Address, fresh, findUnplaced(plan, m.Address).Reason.Message)
	}
	return true
}

// findUnplaced returns why no host has room for an instance, or nil.
func findUnplaced(plan *planner.Plan, a spec.Address) *planner.Unplaced {
	for i := range plan.Unplaced {
		if u := &plan.Unplaced[i]; u.Address == a && u.Reason.Code == planner.CodeNoValidHost {
			return u
		}
	}
	return nil
}

func hasMessage(all []planner.Message, code string, a spec.Address) bool {
	return slices.ContainsFunc(all, func(m planner.Message) bool { return m.Code == code && m.Address == a })
}

// lacksFiles reports whether a disk of a trash entry is not where the record says.
func (s *simulation) lacksFiles(trash *state.Trash) bool {
	return slices.ContainsFunc(trash.Disks, func(d state.Disk) bool {
		_, err := s.world.ReadFile(trash.Host.Short(), d.Path)
		return err != nil && d.Role != "config"
	})
}
