package planner

import (
	"cmp"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// withUnappliedProtection returns base with the locks and prevent_destroy that files have for the instances and volumes
// that next removes. Removals are checked against base, and a protection counts from the moment it is written.
func withUnappliedProtection(base *state.Desired, files *spec.Spec, next *spec.Index) *state.Desired {
	if files == nil {
		return base
	}
	instances := findProtectors(base.Spec.Instances, files.Instances, next.Instances, func(in *spec.Instance) bool {
		return in.Lifecycle.PreventDestroy || in.Locked != ""
	})
	volumes := findProtectors(base.Spec.Volumes, files.Volumes, next.Volumes, func(v *spec.Volume) bool {
		return v.Lifecycle.PreventDestroy
	})
	if len(instances)+len(volumes) == 0 {
		return base
	}
	s := *base.Spec
	s.Instances, s.Volumes = slices.Clone(s.Instances), slices.Clone(s.Volumes)
	for i, from := range instances {
		in := &s.Instances[i]
		in.Lifecycle.PreventDestroy, in.Locked, in.Source = from.Lifecycle.PreventDestroy, from.Locked, from.Source
	}
	for i, from := range volumes {
		s.Volumes[i].Lifecycle.PreventDestroy, s.Volumes[i].Source = true, from.Source
	}
	return state.NewDesired(&s)
}

// findProtectors maps the position of each removed, unprotected element of base to the element of files that protects
// it. That is the one with its address or, if its whole block is newly protected, another of that block.
func findProtectors[T any, B spec.Block[T]](
	base, files []T, kept map[spec.Address]*T, isProtected func(*T) bool,
) map[int]*T {
	address := func(element *T) spec.Address { return B(element).Head().Address }
	byAddress, byBlock := map[spec.Address]*T{}, map[spec.Address]*T{}
	for i := range files {
		if element := &files[i]; isProtected(element) {
			byAddress[address(element)], byBlock[address(element).Block()] = element, element
		}
	}
	if len(byAddress) == 0 {
		return nil
	}
	// A block that protects only some of its elements, now or before, says nothing about the others.
	for i := range files {
		if !isProtected(&files[i]) {
			delete(byBlock, address(&files[i]).Block())
		}
	}
	for i := range base {
		if isProtected(&base[i]) {
			delete(byBlock, address(&base[i]).Block())
		}
	}
	found := map[int]*T{}
	for i := range base {
		a := address(&base[i])
		if from := cmp.Or(byAddress[a], byBlock[a.Block()]); from != nil && kept[a] == nil && !isProtected(&base[i]) {
			found[i] = from
		}
	}
	return found
}
