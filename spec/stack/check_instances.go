package stack

import (
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// CheckInstances is CheckChange for an edit that only adds or changes the instances of part, a tenant's. Its cost
// depends on their number rather than on the fleet's size, unless one of them sets a MAC address. index is of before.
func CheckInstances(before *spec.Spec, index *spec.Index, part *spec.Spec) []Conflict {
	after := *before
	after.Instances, after.Volumes, after.Snapshots = nil, nil, nil
	edited := after
	setsMAC := false
	for i := range part.Instances {
		in := &part.Instances[i]
		setsMAC = setsMAC || slices.ContainsFunc(in.NICs, func(n spec.NIC) bool { return n.MAC != "" })
		if was := index.Instances[in.Address]; was != nil {
			edited.Instances = append(edited.Instances, *was)
		}
	}
	ch := change{
		tenant: part.Stack, part: &spec.Spec{Instances: part.Instances}, before: &edited, after: &after,
		shared: map[spec.Address]bool{},
	}
	for a, sharing := range Sharings(&after) {
		ch.shared[a] = sharing.Shares(a)
	}
	if len(after.Hosts) == 0 && len(part.Instances) > 0 {
		ch.add("", spec.Source{}, "Apply the folder that has the hosts first.", "the fleet has no hosts")
	}
	ch.checkReferences()
	ch.checkDiskSizes()
	if setsMAC {
		ch.after = before
		ch.checkMACs()
	}
	return ch.conflicts
}
