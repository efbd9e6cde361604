package planner

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// What lifecycle.ignore_changes names stays as it was last applied, as in Terraform. Attributes of which the record of
// the instance itself has what was built (its flavor, image, pool, NICs, ...) are compared with that instead, where
// they are used.

// kept are the attributes that a proposal takes from the revision that it replaces.
var kept = []struct {
	name string
	take func(to, from *spec.Instance, there map[spec.Address]bool)
}{
	{"state", func(to, from *spec.Instance, _ map[spec.Address]bool) { to.State = from.State }},
	{"locked", func(to, from *spec.Instance, _ map[spec.Address]bool) { to.Locked = from.Locked }},
	{"host", func(to, from *spec.Instance, there map[spec.Address]bool) { takeRef(&to.Host, from.Host, there) }},
	{"zone", func(to, from *spec.Instance, there map[spec.Address]bool) { takeRef(&to.Zone, from.Zone, there) }},
	{"group", func(to, from *spec.Instance, there map[spec.Address]bool) { takeRef(&to.Group, from.Group, there) }},
	{"same_host", func(to, from *spec.Instance, _ map[spec.Address]bool) { to.SameHost = from.SameHost }},
	{"different_host", func(to, from *spec.Instance, _ map[spec.Address]bool) {
		to.DifferentHost = from.DifferentHost
	}},
	// These can't be named alone.
	{"all", func(to, from *spec.Instance, there map[spec.Address]bool) {
		takeRef(&to.RescueImage, from.RescueImage, there)
		to.DependsOn, to.OnHostLoss, to.OnPoweroff, to.OnCrash, to.OnIOError = from.DependsOn, from.OnHostLoss,
			from.OnPoweroff, from.OnCrash, from.OnIOError
		to.Backup, to.Resize, to.Update = from.Backup, from.Resize, from.Update
	}},
}

// takeRef takes a reference over unless its block has left the spec.
func takeRef(to *spec.Address, from spec.Address, there map[spec.Address]bool) {
	if from == "" || there[from] {
		*to = from
	}
}

// withIgnored returns a proposal in which instances that there are keep what they ignore changes of.
func withIgnored(st state.State, proposed *spec.Spec) *spec.Spec {
	if st.Desired == nil || !slices.ContainsFunc(proposed.Instances, func(in spec.Instance) bool {
		return len(in.Lifecycle.IgnoreChanges) > 0
	}) {
		return proposed
	}
	there := addressesOf(proposed)
	with := *proposed
	with.Instances = slices.Clone(proposed.Instances)
	for i := range with.Instances {
		in := &with.Instances[i]
		if len(in.Lifecycle.IgnoreChanges) == 0 {
			continue
		}
		was := formerly(st, in.Address, proposed.Moved)
		if was == nil {
			continue
		}
		for _, attribute := range kept {
			if in.Ignores(attribute.name) {
				attribute.take(in, was, there)
			}
		}
	}
	return &with
}

// formerly returns what the spec in force says of an instance that there is, perhaps under the address that it had; nil
// when it is new.
func formerly(st state.State, a spec.Address, moved []spec.Moved) *spec.Instance {
	if i := slices.IndexFunc(moved, func(m spec.Moved) bool { return m.Shift == spec.ShiftNow && m.To == a }); i >= 0 {
		a = moved[i].From // all of these are made at once
	}
	for _, m := range slices.Backward(moved) {
		if m.Shift == "" {
			a = m.Was(a)
		}
	}
	_, placed := st.Instances.Get(string(a))
	_, shelved := st.Shelved.Get(string(a))
	if !placed && !shelved {
		return nil
	}
	return st.Desired.Index.Instances[a]
}
