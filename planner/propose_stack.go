package planner

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/stack"
)

// checkProposed returns the reasons why a spec can't stand for the stack that the options name. A destroy takes only
// protections from the spec, so any will do.
func checkProposed(proposed *spec.Spec, o Options) []stack.Conflict {
	switch {
	case o.Destroy && o.Tenant != "":
		return stack.CheckPart(&spec.Spec{Stack: o.Tenant, Tenant: true})
	case o.Destroy:
		return nil
	case proposed.TenantName() != o.Tenant:
		return []stack.Conflict{{
			Summary: fmt.Sprintf("the spec is of stack %s, not of stack %s", proposed.Stack, o.Tenant),
			Advice:  fmt.Sprintf("Its folder needs `novaplan { stack = %q }`, and no hosts.", o.Tenant),
		}}
	}
	return stack.CheckPart(proposed)
}

// withoutOtherMoves returns st without the moved and removed blocks of other stacks. They took effect when their stack
// was applied, and would be judged again as if they were new.
func withoutOtherMoves(st state.State, tenant string) state.State {
	if whole := stack.WithoutOtherMoves(st.Whole(), tenant); st.Desired != nil && whole != st.Desired.Spec {
		st.Desired = state.NewDesired(whole)
	}
	return st
}

// withNamedPool names the fleet's only pool in a tenant's instances and volumes that rely on it. Their disks then stay
// there when the host stack adds a second pool.
func withNamedPool(st state.State, part *spec.Spec) *spec.Spec {
	pools := st.Whole().Pools
	if !part.Tenant || len(pools) != 1 {
		return part
	}
	only := &pools[0]
	s := *part
	s.Instances, s.Volumes = slices.Clone(s.Instances), slices.Clone(s.Volumes)
	for i := range s.Instances {
		in := &s.Instances[i]
		if have, ok := st.Instances.Get(string(in.Address)); in.Pool == "" && (!ok || have.Pool.Dir() == only.Path) {
			in.Pool = only.Address
		}
	}
	for i := range s.Volumes {
		v := &s.Volumes[i]
		if have, ok := st.Volumes.Get(string(v.Address)); v.Pool == "" && (!ok || have.Pool.Dir() == only.Path) {
			v.Pool = only.Address
		}
	}
	return &s
}
