package finish

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"path"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// HasDigest reports whether p, which was computed from st, is the plan that an approval names. The approval may date
// from before the fleet's first tenant.
func HasDigest(st state.State, p *plan.Plan, o *plan.Options, approved string) bool {
	return approved == p.Digest || approved == digestOfEffect(st, p, o)
}

// digestOfEffect identifies what a plan does to each of its subjects. It leaves out explanations, estimates, backups
// and precached images, and the IDs and order of operations, which change with every approval for another guest.
func digestOfEffect(st state.State, p *plan.Plan, o *plan.Options) string {
	w := hasher{sum: sha256.New()}
	decided := decidedOperations(p)
	slices.SortStableFunc(decided, func(a, b *state.Operation) int { return cmp.Compare(a.Subject(), b.Subject()) })
	var latest map[spec.Address]string
	if len(o.Asks) > 0 { // A reboot leaves no other trace, and one approval must not cause two.
		latest = latestOperations(st)
	}
	w.count(len(decided))
	for _, numbered := range decided {
		op := *numbered
		op.ID, op.After = "", nil
		w.operation(&op)
		w.text(op.Trash)
		w.text(latest[op.Subject()])
		w.number(int64(op.Keep))
	}
	w.strings(listHarm(st, p))
	return w.finish(p)
}

// latestOperations returns the ID of the last operation on each subject, apart from backups and migrations.
func latestOperations(st state.State) map[spec.Address]string {
	latest := map[spec.Address]string{}
	for id, op := range st.Operations.All() {
		if a := op.Subject(); !op.Background() && op.Action != state.Migrate && state.CompareIDs(id, latest[a]) > 0 {
			latest[a] = id
		}
	}
	return latest
}

// listHarm lists the guests that a plan interrupts, and the disks of those whose data it gives up. Operations name
// neither, and a guest that was restored after the review holds other data than the reviewer agreed to lose.
func listHarm(st state.State, p *plan.Plan) (harm []string) {
	for i := range p.Changes {
		ch := &p.Changes[i]
		if ch.Interrupts && ch.Action != plan.ActContinue && !ch.Routine() {
			harm = append(harm, "interrupt "+string(ch.Address))
		}
		switch ch.Action {
		case plan.ActTerminate, plan.ActRebuild, plan.ActRebuildElsewhere, plan.ActRevert, plan.ActRevertRebuild,
			plan.ActRestoreBackup:
			if in, ok := st.Instances.Get(string(ch.Address)); ok {
				for _, d := range in.OwnDisks() {
					if d.Role != "config" {
						harm = append(harm, fmt.Sprint("lose ", in.UUID, " ", path.Base(d.Path)))
					}
				}
			}
		}
	}
	slices.Sort(harm)
	return slices.Compact(harm)
}
