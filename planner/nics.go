package planner

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// nicsFor returns the wanted NICs of an instance in the order in which the record has them: the label names one,
// wherever its block stands. Those with no label in common are taken as they come. There must be as many of them.
func nicsFor(in *spec.Instance, have []state.NIC) []spec.NIC {
	inPlace := func(i int) bool { return nicName(in.NICs[i], i) == have[i].Name }
	if len(in.NICs) != len(have) {
		return in.NICs
	}
	first := 0
	for first < len(have) && inPlace(first) {
		first++
	}
	if first == len(have) {
		return in.NICs
	}
	left := slices.Clone(in.NICs)
	for i := range left {
		left[i].Name = nicName(left[i], i)
	}
	ordered, missing := make([]spec.NIC, len(have)), []int(nil)
	for i := range have {
		at := slices.IndexFunc(left, func(n spec.NIC) bool { return n.Name == have[i].Name })
		if at < 0 {
			missing = append(missing, i)
			continue
		}
		ordered[i] = left[at]
		left = slices.Delete(left, at, at+1)
	}
	for n, i := range missing {
		ordered[i] = left[n]
	}
	return ordered
}
