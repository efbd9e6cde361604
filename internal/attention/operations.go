package attention

import (
	"fmt"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/observed"
)

// addStalls lists the operations that get no further, unless a freeze or a silent host is listed as the cause.
func (f *finder) addStalls() {
	for _, id := range slices.SortedFunc(maps.Keys(f.Stalls), state.CompareIDs) {
		op, _ := f.State.Operations.Get(id)
		if f.byKey[keyOf(Frozen, op.Instance, "")] != nil ||
			f.byKey[keyOf(HostSilent, op.From, "")] != nil || f.byKey[keyOf(HostSilent, op.To, "")] != nil {
			continue
		}
		remedy := "it goes on once the cause is gone; " + advise.Command("cancel %s", id) + " withdraws it"
		if op.CancelReason != "" {
			remedy = "it is cancelled, and ends once the cause is gone"
		}
		f.add(keyOf(Stalled, op.WithGuest().Subject(), id),
			fmt.Sprintf("its %s has stalled: %s", op.Action, f.Stalls[id]), remedy)
	}
}

// addUnattended lists the operations that a command has left behind: each that has begun, and the others together.
func (f *finder) addUnattended() {
	if !f.IsUnattended {
		return
	}
	for _, op := range f.State.Running() {
		if f.byKey[keyOf(Frozen, op.Instance, "")] == nil {
			f.addInterrupted(op)
		}
	}
	waiting := map[string]bool{}
	for op := range f.State.Open() {
		if op.Phase == state.Pending && f.byKey[keyOf(Frozen, op.Instance, "")] == nil {
			waiting[string(op.Subject())] = true
		}
	}
	if len(waiting) > 0 {
		f.add(keyOf(Stalled, "fleet", ""),
			"no command is carrying out the approved work on "+listSome(slices.Sorted(maps.Keys(waiting))),
			"`novaplan apply` goes on with it; `novaplan cancel` withdraws it")
	}
}

func (f *finder) addInterrupted(op *state.Operation) {
	item := f.add(keyOf(Stalled, op.WithGuest().Subject(), op.ID),
		fmt.Sprintf("operation %s (%s) is unfinished, and no command is carrying it out", op.ID, op.Intent()),
		"`novaplan apply` goes on with it; "+advise.Command("cancel %s", op.ID)+" undoes it, if that is still possible")
	if op.CancelReason != "" || op.Phase == state.Revoking {
		item.Remedy = advise.Command("cancel %s", op.ID) + " brings it to an end"
	}
	in, ok := f.State.Instances.Get(string(op.Instance))
	if !ok {
		return
	}
	domains := f.active[in.UUID]
	if len(domains) > 0 {
		item.Problem += "; the guest is " + describeActive(domains)
	} else {
		item.Problem += "; the guest isn't seen to run"
	}
	if op.Action != state.Create && f.shouldRun(in.Address) &&
		!slices.ContainsFunc(domains, func(d activeDomain) bool { return d.Power == observed.PowerRunning }) {
		item.Severity = critical
	}
}
