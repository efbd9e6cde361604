package volume

import (
	"fmt"
	"iter"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Withhold adds to withheld the volumes that the plan detaches, and the instances that it terminates, although the
// guest that is to have a volume next doesn't get it. The jobs must be in order. See input.Given.Withheld.
func (l *Ledger) Withhold(withheld map[spec.Address]plan.Message) {
	orphans := l.findOrphans()
	if len(orphans) == 0 || l.given.Options.Destroy {
		return
	}
	for in, v := range l.heirs(l.given.Spec, orphans) {
		j := orphans[v]
		delete(orphans, v)
		key, outcome := v, "keeps "+string(v)
		if j.Op.Action == state.Terminate {
			key, outcome = j.Op.Instance, "is not terminated"
		}
		m := plan.Message{Code: plan.CodeVolume, Address: j.Op.Instance, Summary: fmt.Sprintf(
			"%s %s: %s can't take %s over in this plan", j.Op.Instance, outcome, in.Address, v)}
		m.Detail = append(l.listCauses(in.Address), fmt.Sprintf("Nobody would have the volume. Apply again once %s "+
			"can have it, or remove its attach block.", in.Address))
		withheld[key] = m
	}
	for in, v := range l.heirs(l.given.Desired.Unselected, orphans) {
		from := orphans[v].Op.Instance
		l.draft.Warn(plan.Message{Code: plan.CodeVolume, Address: from,
			Summary: fmt.Sprintf("nobody will have %s: %s gives it up, and %s doesn't get it in this plan",
				v, from, in.Address),
			Detail: []string{fmt.Sprintf("Apply the edits of %s and %s together.", from, in.Address)}})
	}
}

// listCauses returns the errors about an instance. The next run may only say that its volume is attached.
func (l *Ledger) listCauses(a spec.Address) (lines []string) {
	for _, m := range l.draft.Errors {
		if m.Address == a {
			lines = append(lines, m.Summary+".")
		}
	}
	return lines
}

// findOrphans returns the new jobs that take a volume from its guest, by the volumes that no job gives to another.
// A client of the API asks for each half on its own.
func (l *Ledger) findOrphans() map[spec.Address]*draft.Job {
	orphans := map[spec.Address]*draft.Job{}
	for _, j := range l.draft.Jobs {
		switch op := &j.Op; {
		case j.Dropped:
		case op.Action == state.Attach:
			delete(orphans, op.Volume.Address)
		case op.Action == state.Create && op.Build != nil:
			for _, d := range op.Build.AttachedVolumes() {
				delete(orphans, d.Volume.Address)
			}
		case j.Approved || op.Action != state.Detach && op.Action != state.Terminate:
		case l.isClients(op.Instance):
		case op.Action == state.Detach:
			orphans[op.Volume.Address] = j
		default:
			in, _ := l.given.State.Instances.Get(string(op.Instance))
			for _, d := range in.AttachedVolumes() {
				orphans[d.Volume.Address] = j
			}
		}
	}
	return orphans
}

func (l *Ledger) isClients(a spec.Address) bool {
	_, ok := l.given.State.Objects.Get(string(a))
	return ok
}

// heirs yields the instances of s that are to have one of the volumes now, each with that volume. s may be nil.
func (l *Ledger) heirs(s *spec.Spec, orphans map[spec.Address]*draft.Job) iter.Seq2[*spec.Instance, spec.Address] {
	return func(yield func(*spec.Instance, spec.Address) bool) {
		for i := 0; s != nil && i < len(s.Instances); i++ {
			in := &s.Instances[i]
			have, exists := l.given.State.Instances.Get(string(in.Address))
			for _, at := range in.Attach {
				if exists && have.HasVolume(at.Volume) { // After a takeover, a guest that is gone may have it too.
					continue
				}
				j := orphans[at.Volume]
				if j != nil && j.Op.Instance != in.Address && in.State != spec.Shelved && !in.Ignores("attach") &&
					!yield(in, at.Volume) {
					return
				}
			}
		}
	}
}
