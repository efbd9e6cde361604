package planner

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attribute"
	"github.com/novaplan/novaplan/planner/internal/refs"
	"github.com/novaplan/novaplan/spec"
)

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
		if was := appliedBlock(st, in.Address, proposed.Moved); was != nil {
			attribute.KeepIgnored(in, was, declared)
		}
	}
	return &with
}

// appliedBlock returns the block of an existing instance in the applied spec, following moves backwards. It returns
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
