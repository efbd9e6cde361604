package planner

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/refs"
	"github.com/novaplan/novaplan/spec"
)

// ignorable lists the attributes that a proposal takes from the previous revision if lifecycle.ignore_changes names
// them, as in Terraform. Attributes that the recorded instance holds itself (flavor, image, pool, NICs, ...) are not
// listed: the code that compares them checks Ignores.
var ignorable = []struct {
	name string
	take func(to, from *spec.Instance, declared map[spec.Address]bool)
}{
	{"state", func(to, from *spec.Instance, _ map[spec.Address]bool) { to.State = from.State }},
	{"locked", func(to, from *spec.Instance, _ map[spec.Address]bool) { to.Locked = from.Locked }},
	{"display", func(to, from *spec.Instance, _ map[spec.Address]bool) { to.Display = from.Display }},
	{"cdrom", func(to, from *spec.Instance, declared map[spec.Address]bool) {
		if !slices.ContainsFunc(from.CDROMs, func(c spec.CDROM) bool { return c.Image != "" && !declared[c.Image] }) {
			to.CDROMs = from.CDROMs
		}
	}},
	{"boot_order", func(to, from *spec.Instance, _ map[spec.Address]bool) { to.BootOrder = from.BootOrder }},
	{"properties", func(to, from *spec.Instance, _ map[spec.Address]bool) { to.Properties = from.Properties }},
	{"xml_patch", func(to, from *spec.Instance, _ map[spec.Address]bool) { to.XMLPatch = from.XMLPatch }},
	{"host", func(to, from *spec.Instance, declared map[spec.Address]bool) { copyRef(&to.Host, from.Host, declared) }},
	{"zone", func(to, from *spec.Instance, declared map[spec.Address]bool) { copyRef(&to.Zone, from.Zone, declared) }},
	{"group", func(to, from *spec.Instance, declared map[spec.Address]bool) {
		copyRef(&to.Group, from.Group, declared)
	}},
	{"same_host", func(to, from *spec.Instance, _ map[spec.Address]bool) { to.SameHost = from.SameHost }},
	{"different_host", func(to, from *spec.Instance, _ map[spec.Address]bool) {
		to.DifferentHost = from.DifferentHost
	}},
	// These attributes can only be ignored together with all others.
	{"all", func(to, from *spec.Instance, declared map[spec.Address]bool) {
		copyRef(&to.RescueImage, from.RescueImage, declared)
		to.DependsOn, to.OnHostLoss, to.OnPoweroff, to.OnCrash, to.OnIOError = from.DependsOn, from.OnHostLoss,
			from.OnPoweroff, from.OnCrash, from.OnIOError
		to.Resize, to.Update = from.Resize, from.Update
		if from.Backup == nil || from.Backup.Pool == "" || declared[from.Backup.Pool] {
			to.Backup = from.Backup
		}
	}},
}

// copyRef copies a reference unless its block has left the spec.
func copyRef(to *spec.Address, from spec.Address, declared map[spec.Address]bool) {
	if from == "" || declared[from] {
		*to = from
	}
}

// withIgnoredChanges returns a proposal in which existing instances keep the old values of their ignored attributes.
func withIgnoredChanges(st state.State, proposed *spec.Spec) *spec.Spec {
	if st.Desired == nil || !slices.ContainsFunc(proposed.Instances, func(in spec.Instance) bool {
		return len(in.Lifecycle.IgnoreChanges) > 0
	}) {
		return proposed
	}
	declared := refs.Declared(proposed)
	with := *proposed
	with.Instances = slices.Clone(proposed.Instances)
	for i := range with.Instances {
		in := &with.Instances[i]
		if len(in.Lifecycle.IgnoreChanges) == 0 {
			continue
		}
		was := appliedBlock(st, in.Address, proposed.Moved)
		if was == nil {
			continue
		}
		for _, attribute := range ignorable {
			if in.Ignores(attribute.name) {
				attribute.take(in, was, declared)
			}
		}
	}
	return &with
}

// appliedBlock returns the block of an existing instance in the spec in force, following moves backwards. It returns
// nil for a new instance.
func appliedBlock(st state.State, a spec.Address, moved []spec.Moved) *spec.Instance {
	if i := slices.IndexFunc(moved, func(m spec.Moved) bool { return m.Shift == spec.ShiftNow && m.To == a }); i >= 0 {
		a = moved[i].From // Such moves happen all at once, so they do not chain.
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
