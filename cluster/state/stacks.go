package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/stack"
)

// Revisions are numbered across the fleet, and each belongs to one stack. Functions take a stack as its tenant name,
// which is "" for the host stack.

// maxTenants bounds the number of tenant stacks.
const maxTenants = 1000

// TenantName returns the tenant that the revision belongs to, or "".
func (r *Revision) TenantName() string { return tenantName(r.Stack, r.Tenant) }

// TenantName returns the tenant that approves, or "".
func (c *Approve) TenantName() string { return tenantName(c.Stack, c.Tenant) }

func tenantName(stack string, isTenant bool) string {
	if !isTenant {
		return ""
	}
	return stack
}

// Owner returns the tenant that an event concerns, or "" for the host stack and the fleet.
func (e *Event) Owner() string { return cmp.Or(e.Tenant, e.Address.Tenant()) }

// Owner returns the tenant whose instance, volume or image an operation works on, or "".
func (o *Operation) Owner() string { return cmp.Or(o.Subject().Tenant(), o.Image.Tenant()) }

// Head returns the number of a stack's revision in force, or 0 if it has none.
func (st State) Head(tenant string) uint64 {
	if newest, ok := st.RevisionByNumber(st.Revision); !ok && tenant == "" || ok && newest.TenantName() == tenant {
		return st.Revision
	}
	return st.Heads()[tenant]
}

// Heads returns Head for every stack that has a revision.
func (st State) Heads() map[string]uint64 {
	heads := map[string]uint64{}
	for _, rev := range st.Revisions.All() {
		heads[rev.TenantName()] = rev.Number
	}
	return heads
}

// Tenants returns the sorted names of the tenants that have a revision.
func (st State) Tenants() []string {
	heads := st.Heads()
	delete(heads, "")
	return slices.Sorted(maps.Keys(heads))
}

// Whole returns the blocks of all stacks that are in force, or an empty spec.
func (st State) Whole() *spec.Spec {
	if st.Desired == nil {
		return &spec.Spec{}
	}
	return st.Desired.Spec
}

// Part returns the spec that is in force for one stack.
func (st State) Part(tenant string) *spec.Spec { return stack.Part(st.Whole(), tenant) }

// decodeHeads decodes the revisions in force and merges them.
func (st State) decodeHeads() (whole *spec.Spec, err error) {
	heads := st.Heads()
	var parts []*spec.Spec
	for _, tenant := range slices.Sorted(maps.Keys(heads)) {
		rev, _ := st.RevisionByNumber(heads[tenant])
		part, err := st.SpecOf(rev)
		if err != nil {
			return nil, err
		}
		parts = append(parts, part)
	}
	return stack.Merge(parts), nil
}

// Conflicts returns the reasons why a folder's spec can't be put in force: its stack belongs to the API, or it would
// harm other stacks.
func (st State) Conflicts(part *spec.Spec) []stack.Conflict {
	if tenant := part.TenantName(); st.OwnedByAPI(tenant) && !st.IsVacant(tenant) {
		return []stack.Conflict{{
			Summary: fmt.Sprintf("stack %s belongs to OpenStack and EC2 clients, not to a folder", tenant),
			Advice: fmt.Sprintf("Make the change with those clients, or hand the stack to a new folder with "+
				"`novaplan export %s`.", tenant),
		}}
	}
	return slices.Concat(stack.CheckUploads(st.Whole(), part), st.checkOwnDevices(part), st.conflictsWithOthers(part),
		st.transferConflicts(part))
}

// conflictsWithOthers returns the reasons why a stack's spec can't stand beside the others; see stack.CheckChange.
func (st State) conflictsWithOthers(part *spec.Spec) []stack.Conflict {
	var existing []spec.Instance
	note := func(have *Instance) {
		if have.Address.Tenant() == part.TenantName() || st.hasNetworksOfSpec(have) {
			return
		}
		in := spec.Instance{Address: have.Address}
		for _, n := range have.NICs {
			in.NICs = append(in.NICs, spec.NIC{Network: n.Network})
		}
		existing = append(existing, in)
	}
	for address, in := range st.Instances.All() {
		if spec.Address(address).Tenant() != part.TenantName() { // The key is at hand, and the row is not.
			note(in)
		}
	}
	for _, s := range st.Shelved.All() {
		note(&s.Instance)
	}
	return append(stack.CheckChange(st.Whole(), part, existing), st.vlanConflicts(part)...)
}

// hasNetworksOfSpec reports whether the applied spec has an instance, on the networks that it is on.
func (st State) hasNetworksOfSpec(have *Instance) bool {
	if st.Desired == nil {
		return false
	}
	want := st.Desired.Index.Instances[have.Address]
	return want != nil && slices.EqualFunc(have.NICs, want.NICs, func(a NIC, b spec.NIC) bool {
		return a.Network == b.Network
	})
}

// checkStack refuses a spec that is not the approving stack's, or that would harm another stack.
func (t *transition) checkStack(c *Approve, part *spec.Spec) *Refusal {
	if t.Level < levelStacks {
		if stack.UsesStacks(part) {
			return t.requireLevel(levelStacks)
		}
		return nil
	}
	if part.TenantName() != c.TenantName() {
		return refuse(Invalid, "stack %s approves a spec of stack %s", c.Stack, part.Stack)
	}
	for i := range part.Images {
		if part.Tenant && t.Level < levelClients && part.Images[i].IsUpload() {
			return t.requireLevel(levelClients)
		}
	}
	if found := append(stack.CheckPart(part), t.Conflicts(part)...); len(found) > 0 {
		return refuse(Invalid, "%s", found[0].Summary)
	}
	if refused, _ := t.CheckConsent(part); len(refused) > 0 {
		return refuse(OverQuota, "%s", refused[0].Summary)
	}
	if part.Tenant && t.Head(part.Stack) == 0 && len(t.Tenants()) >= maxTenants {
		return refuse(LimitReached, "a fleet has %d stacks at most", maxTenants)
	}
	return nil
}

// pruneRevisions keeps the newest MaxRevisions of a stack, or fewer if they are large.
func (t *transition) pruneRevisions(tenant string) {
	var own []string
	for key, rev := range t.Revisions.All() {
		if rev.TenantName() == tenant {
			own = append(own, key)
		}
	}
	for _, key := range own[:max(0, len(own)-t.revisionsKept(tenant, own))] {
		t.Revisions = t.Revisions.Without(key)
	}
}

// commonOwner returns the tenant that all items belong to, or "" if they belong to several stacks.
func commonOwner[T any](items []T, owner func(T) string) string {
	if len(items) == 0 || slices.ContainsFunc(items, func(item T) bool { return owner(item) != owner(items[0]) }) {
		return ""
	}
	return owner(items[0])
}

// checkTenantCredential refuses a token or session of a tenant that is malformed or could administer the fleet.
func (t *transition) checkTenantCredential(tenant string, role Role) *Refusal {
	if tenant == "" {
		return nil
	}
	if refused := t.requireLevel(levelStacks); refused != nil {
		return refused
	}
	if err := CheckTenantRole(tenant, role); err != nil {
		return refuse(Invalid, "%v", err)
	}
	return nil
}

// CheckTenantRole returns an error unless a credential can be limited to that tenant and have that role.
func CheckTenantRole(tenant string, role Role) error {
	if role == Admin {
		return fmt.Errorf("an admin administers the whole fleet, so its credentials can't be of stack %s", tenant)
	}
	return spec.CheckTenantName(tenant)
}
