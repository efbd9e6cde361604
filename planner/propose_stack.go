package planner

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/stack"
)

// checkProposed returns the reasons why a spec can't stand for the stack that the options name. A destroy takes only
// protections from the spec, but must not end the host stack's guests from a folder that is meant for a tenant.
func checkProposed(st state.State, proposed *spec.Spec, o plan.Options) []stack.Conflict {
	switch whole := st.Whole(); {
	case o.Destroy && o.Tenant != "":
		return stack.CheckPart(&spec.Spec{Stack: o.Tenant, Tenant: true})
	case o.Destroy && len(st.Tenants()) > 0 && proposed != nil &&
		(proposed.Stack != whole.Stack || len(proposed.Hosts) == 0 && len(whole.Hosts) > 0):
		return []stack.Conflict{{
			Summary: fmt.Sprintf("this is not the folder of stack %s, which has the hosts", whole.Stack),
			Advice:  "A tenant's folder needs `novaplan { stack = \"NAME\" }`, and no hosts.",
		}}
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
// there when the host stack adds a second pool. An adopted guest doesn't rely on it: its disks are wherever they were
// found, and naming a pool would move them.
func withNamedPool(st state.State, part *spec.Spec) *spec.Spec {
	pools := st.Whole().Pools
	if !part.Tenant || len(pools) != 1 {
		return part
	}
	// Disks from before there was a pool are in the default directory, and may have a new address in this spec.
	inPool, allInPool := map[spec.Address]bool{}, true
	note := func(a spec.Address, have state.Pool) {
		if a.Tenant() == part.Stack {
			inPool[a] = have.Dir() == pools[0].Path
			allInPool = allInPool && inPool[a]
		}
	}
	for _, in := range st.Instances.All() {
		if in.Found == nil {
			note(in.Address, in.Pool)
		}
	}
	for _, s := range st.Shelved.All() {
		note(s.Instance.Address, s.Instance.Pool)
	}
	for _, v := range st.Volumes.All() {
		note(v.Address, v.Pool)
	}
	s := *part
	s.Instances, s.Volumes = slices.Clone(s.Instances), slices.Clone(s.Volumes)
	for i := range s.Instances {
		if in := &s.Instances[i]; in.Pool == "" && in.Adopt == nil && (allInPool || inPool[in.Address]) {
			in.Pool = pools[0].Address
		}
	}
	for i := range s.Volumes {
		if v := &s.Volumes[i]; v.Pool == "" && (allInPool || inPool[v.Address]) {
			v.Pool = pools[0].Address
		}
	}
	return &s
}
