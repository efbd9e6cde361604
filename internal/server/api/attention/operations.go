package attention

import (
	"fmt"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
)

// addStalls lists the operations that get no further, unless a freeze or a silent host is listed as the cause.
func (f *finder) addStalls() {
	for _, id := range slices.SortedFunc(maps.Keys(f.Stalls), state.CompareIDs) {
		op, _ := f.State.Operations.Get(id)
		if in, ok := f.State.Instances.Get(string(op.Instance)); ok && in.Phase == state.Frozen ||
			f.byKey[keyOf(HostSilent, op.From, "")] != nil || f.byKey[keyOf(HostSilent, op.To, "")] != nil {
			continue
		}
		remedy := "it goes on once the cause is gone; " + advise.Command("cancel %s", id) + " withdraws it"
		if op.CancelReason != "" {
			remedy = "it is cancelled, and ends once the cause is gone"
		}
		f.add(keyOf(Stalled, op.Subject(), id), fmt.Sprintf("its %s has stalled: %s", op.Action, f.Stalls[id]), remedy)
	}
}
