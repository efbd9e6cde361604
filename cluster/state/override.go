package state

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// Admins can disable hosts, make aggregates and set quotas with OpenStack's clients. Those belong to the host stack,
// whose spec is a folder's. So they are objects without a tenant and never part of a spec, where an apply would drop
// them or a revision adopt them. Decisions read them through Disabled, Aggregates and Quotas.

// The kinds of the objects that have an Override. No block has them, so their addresses are never a folder's.
const (
	KindService   = "api_service"   // a disabled host
	KindAggregate = "api_aggregate" // named by Object.Name
	KindQuota     = "api_quota"     // of the stack that Object.Name names, or of spec.AllTenants
)

// Override is a setting that an admin has made outside the host stack's folder.
type Override struct {
	By       string                  `json:"by,omitempty"`       // who has changed it last; Apply sets it
	Hosts    []HostRef               `json:"hosts,omitempty"`    // the disabled host, or an aggregate's members
	Reason   string                  `json:"reason,omitempty"`   // why the host is disabled
	Metadata map[string]string       `json:"metadata,omitempty"` // of an aggregate
	Limits   map[spec.Resource]int64 `json:"limits,omitempty"`   // of a quota
}

// The resources that only a client's quota limits. They count only in stacks that the API owns.
const (
	QuotaKeypairs     spec.Resource = "key_pairs"
	QuotaGroups       spec.Resource = "server_groups"
	QuotaGroupMembers spec.Resource = "server_group_members" // of one group
	QuotaMetadata     spec.Resource = "metadata_items"       // of one instance
)

// HostRef names a machine in a way that lasts when the folder gives it a new address, name or URI.
type HostRef struct {
	Name string `json:"name"`
	URI  string `json:"uri"`
}

// RefTo returns the reference to a host.
func RefTo(h *spec.Host) HostRef { return HostRef{Name: h.Name, URI: h.URI} }

// HostsOf returns the hosts of the spec that references stand for: the one with the URI, or else with the name. The
// names in a list don't count, because they may follow its indexes.
func (st State) HostsOf(refs []HostRef) (found []*spec.Host) {
	if len(refs) == 0 {
		return nil
	}
	hosts := st.Whole().Hosts
	byURI, byName := make(map[string]*spec.Host, len(hosts)), make(map[string]*spec.Host, len(hosts))
	for i := range hosts {
		byURI[hosts[i].URI], byName[hosts[i].Name] = &hosts[i], &hosts[i]
	}
	for _, ref := range refs {
		h := byURI[ref.URI]
		if named := byName[ref.Name]; named != nil {
			if _, listed := countIndex(named.Address); named.URI == ref.URI || h == nil && !listed {
				h = named
			}
		}
		if h != nil {
			found = append(found, h)
		}
	}
	return found
}

// Overrides yields the objects of one of the kinds that have an Override, in order of address.
func (st State) Overrides(kind string) iter.Seq[*Object] {
	return func(yield func(*Object) bool) {
		for _, o := range st.Objects.Prefix(kind + ".") {
			if !yield(o) {
				return
			}
		}
	}
}

// Disabled returns the object that disables a host, or nil. Such a host takes no instances, as if it were cordoned.
func (st State) Disabled(host spec.Address) *Object {
	h := st.Desired.host(host)
	if h == nil {
		return nil
	}
	for o := range st.Overrides(KindService) {
		if ref := o.Override.Hosts[0]; ref == RefTo(h) ||
			(ref.URI == h.URI || ref.Name == h.Name) && slices.Contains(st.HostsOf(o.Override.Hosts), h) {
			return o
		}
	}
	return nil
}

// Aggregates returns the folder's aggregates, and then those that clients have made.
func (st State) Aggregates() []spec.Aggregate {
	all := slices.Clip(st.Whole().Aggregates)
	for o := range st.Overrides(KindAggregate) {
		a := spec.Aggregate{Address: o.Address, Name: o.Name, Metadata: o.Override.Metadata}
		for _, h := range st.HostsOf(o.Override.Hosts) {
			a.Hosts = append(a.Hosts, h.Address)
		}
		all = append(all, a)
	}
	return all
}

// ClientQuota returns the object with the limits that clients have set for a stack, or nil.
func (st State) ClientQuota(stack string) *Object {
	for o := range st.Overrides(KindQuota) {
		if o.Name == stack {
			return o
		}
	}
	return nil
}

// ClientLimits returns the limits that clients have set for a stack, over those of the default quota class.
func (st State) ClientLimits(stack string) *spec.Quota {
	return st.ownClientLimits(stack).Over(st.ownClientLimits(spec.AllTenants))
}

func (st State) ownClientLimits(stack string) *spec.Quota {
	if o := st.ClientQuota(stack); o != nil {
		return &spec.Quota{Stack: stack, Limits: o.Override.Limits}
	}
	return nil
}

// Quotas returns the quotas that name a stack: the folder's, or else the ones set through the API.
func (st State) Quotas() []spec.Quota {
	all := slices.DeleteFunc(slices.Clone(st.Whole().Quotas), func(q spec.Quota) bool {
		return q.Stack == spec.AllTenants
	})
	for o := range st.Overrides(KindQuota) {
		if o.Name != spec.AllTenants && st.Whole().QuotaOf(o.Name) == nil {
			all = append(all, spec.Quota{Stack: o.Name, Limits: o.Override.Limits})
		}
	}
	return all
}

// HasQuotas reports whether any stack has a quota in force.
func (st State) HasQuotas() bool {
	return len(st.Quotas()) > 0 || st.Level >= levelTeams && len(st.Tenants()) > 0
}

// QuotaOf returns the quota in force for the stack with that name, or nil. From levelTeams on every tenant has one.
func (st State) QuotaOf(stack string) *spec.Quota {
	whole := st.Whole()
	q := whole.QuotaOf(stack)
	if q == nil {
		q = st.ownClientLimits(stack)
	}
	switch {
	case st.Level >= levelTeams && stack != "" && stack != cmp.Or(whole.Stack, spec.DefaultStack):
		q = q.Over(whole.QuotaOf(spec.AllTenants)).Over(st.ownClientLimits(spec.AllTenants)).WithDefaults()
	case q == nil:
		return nil
	default:
		q = q.Over(nil)
	}
	q.Stack = stack
	maps.DeleteFunc(q.Limits, func(_ spec.Resource, n int64) bool { return n == spec.Unlimited })
	return q
}

// maxOverrides bounds the objects of each kind that have an Override.
const maxOverrides = 5000

// override is putObjects for the objects without a tenant.
func (t *transition) override(c *PutObjects) *Refusal {
	if len(c.Puts) != 1 {
		return refuse(Invalid, "%d objects without a stack", len(c.Puts))
	}
	p := c.Puts[0]
	if refused := t.checkOverride(p); refused != nil {
		return refused
	}
	o := Object{Address: p.Address, ID: p.ID, User: p.User, Created: t.Time}
	if old, ok := t.Objects.Get(string(p.Address)); ok {
		o = *old
	} else if len(slices.Collect(t.Overrides(p.Address.Kind()))) >= maxOverrides {
		return refuse(LimitReached, "a fleet has %d of kind %s at most", maxOverrides, p.Address.Kind())
	}
	if o.Version != p.Version {
		return refuse(Stale, "%s was changed meanwhile", p.Address)
	}
	set := *p.Override
	set.By = c.By
	o.Name, o.Override, o.Updated, o.Version = p.Name, &set, t.Time, t.Index
	t.Objects = t.Objects.With(string(o.Address), &o)
	if p.Delete {
		t.Objects = t.Objects.Without(string(o.Address))
	}
	event := Event{Kind: EventWant, Address: o.Address, Message: p.Action, By: c.By, Request: c.Request, From: c.From}
	if hosts := t.HostsOf(set.Hosts); o.Address.Kind() == KindService && len(hosts) > 0 {
		event.Kind, event.Address = "host", hosts[0].Address
		if !p.Delete {
			t.withdrawCreatesOn(event.Address)
		}
	}
	t.addEvent(event)
	return nil
}

func (t *transition) checkOverride(p Put) *Refusal {
	isBad := func(n int64) bool { return n < 0 && (n != spec.Unlimited || t.Level < levelTeams) }
	kind := p.Address.Kind()
	if !slices.Contains([]string{KindService, KindAggregate, KindQuota}, kind) || p.Override == nil ||
		p.Block != (Block{}) || p.Task != "" || kind == KindService && len(p.Override.Hosts) != 1 ||
		slices.ContainsFunc(slices.Collect(maps.Values(p.Override.Limits)), isBad) {
		return refuse(Invalid, "%s is not a setting of the fleet", p.Address)
	}
	return checkPut("", p)
}

// withdrawCreatesOn has the servers of clients placed anew that were to be built on a host. Start would refuse them,
// and they would end in error.
func (t *transition) withdrawCreatesOn(host spec.Address) {
	for _, op := range slices.Collect(t.Open()) {
		if op.Action == Create && op.To == host && t.OwnedByAPI(op.Owner()) {
			t.withdrawOperation(op.ID, NoLongerPlanned)
		}
	}
}

// isPlacedTooEarly reports whether an operation builds a client's server on a host that was disabled after the plan.
func (t *transition) isPlacedTooEarly(op *Operation, planned uint64) bool {
	if op.Action != Create {
		return false
	}
	o := t.Disabled(op.To)
	return o != nil && o.Version > planned && t.OwnedByAPI(op.Owner())
}

// CountObjects returns how many objects of a kind a tenant has that are not deleted.
func (st State) CountObjects(tenant, kind string) (n int) {
	for o := range st.ObjectsOf(tenant, kind) {
		if !o.Deleted {
			n++
		}
	}
	return n
}

// checkClientQuota refuses a PutObjects that takes its stack beyond a limit which only clients set.
func (t *transition) checkClientQuota(c *PutObjects, before State) *Refusal {
	quota := t.ClientLimits(c.Stack)
	if len(quota.Limits) == 0 {
		return nil
	}
	for _, p := range c.Puts {
		wanted := map[spec.Resource]int{}
		switch in := p.Block.Instance; {
		case p.Delete:
		case p.Block.Keypair != nil && p.Version == 0:
			wanted[QuotaKeypairs] = t.CountObjects(c.Stack, p.Address.Kind())
		case p.Block.Group != nil && p.Version == 0:
			wanted[QuotaGroups] = t.CountObjects(c.Stack, p.Address.Kind())
		case in != nil:
			if was := before.Desired.Index.Instances[in.Address]; was == nil || len(in.Metadata) > len(was.Metadata) {
				wanted[QuotaMetadata] = len(in.Metadata)
			}
			for _, member := range t.Desired.Members(in.Group) {
				if p.Version == 0 && member.Tenant() == c.Stack {
					wanted[QuotaGroupMembers]++
				}
			}
		}
		for _, r := range slices.Sorted(maps.Keys(wanted)) {
			if limit, limited := quota.Limit(r); limited && int64(wanted[r]) > limit {
				return refuse(OverQuota, "stack %s would use %d of %s, and its quota is %d",
					c.Stack, wanted[r], r, limit)
			}
		}
	}
	return nil
}
