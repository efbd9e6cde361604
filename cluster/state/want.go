package state

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/stack"
)

// Limits on objects.
const (
	MaxPuts = 1000 // in one PutObjects
	// MaxObjects is how many instances, volumes and ports a stack may have of each, and MaxSmallObjects how many of
	// every other kind.
	MaxObjects      = 20_000
	MaxSmallObjects = 1000
	MaxObjectText   = 64 << 10 // bytes of an object's name and attributes together
)

// PutObjects makes, edits or deletes objects of one tenant, all or none. Unlike Approve it adds no revision, which
// would encode the whole spec for each request and push all others out of the record.
type PutObjects struct {
	Stack   string `json:"stack"`
	Puts    []Put  `json:"puts"`
	By      string `json:"by,omitempty"`
	Request string `json:"request,omitempty"`
	From    string `json:"from,omitempty"`
	// ByFleet is set if the caller has a credential of the whole fleet; see StopBindsTenant.
	ByFleet bool `json:"by_fleet,omitempty"`
}

// Put is the new content of one object.
type Put struct {
	Address spec.Address `json:"address"`
	// Version is the object version on which the edit is based, or 0 for a new object. Any other makes the PutObjects
	// stale.
	Version    uint64            `json:"version,omitempty"`
	ID         string            `json:"id,omitempty"`   // of a new object
	User       string            `json:"user,omitempty"` // of a new object
	Name       string            `json:"name,omitempty"`
	Block      Block             `json:"block,omitzero"`
	Override   *Override         `json:"override,omitempty"` // only in a PutObjects without a stack
	Attributes map[string]string `json:"attributes,omitempty"`
	// Task names the work on hosts that the edit asks for, if any. It, Was and Ask become the object's Change.
	Task   string     `json:"task,omitempty"`
	Was    spec.Power `json:"was,omitempty"`
	Ask    string     `json:"ask,omitempty"`
	Delete bool       `json:"delete,omitempty"`
	// Action is the edit's entry in the history, such as Nova's "create" or "stop".
	Action string `json:"action,omitempty"`
}

// EventWant is the kind of the events that a PutObjects adds. Their message is Put.Action.
const EventWant = "want"

// Edit returns a Put that leaves the object as it is. Its maps and its block must be copied before they are changed.
func (o *Object) Edit() Put {
	return Put{
		Address: o.Address, Version: o.Version, Name: o.Name, Block: o.Block, Override: o.Override,
		Attributes: o.Attributes,
	}
}

// ShareUserData leaves the sealed text only in the first of several instances with equal user data, so that a
// thousand of them fit into a log entry. Apply gives it to the others.
func (c *PutObjects) ShareUserData() {
	var last []byte
	for i := range c.Puts {
		if in := c.Puts[i].Block.Instance; in != nil && len(last) > 0 && bytes.Equal(in.UserData.HMAC, last) {
			bare := *in
			bare.UserData.Sealed, c.Puts[i].Block.Instance = nil, &bare
		} else if in != nil {
			last = in.UserData.HMAC
		}
	}
}

func (t *transition) putObjects(c *PutObjects) *Refusal {
	if refused := t.requireLevel(levelClients); refused != nil {
		return refused
	}
	if c.Stack == "" {
		return t.override(c)
	}
	if err := spec.CheckTenantName(c.Stack); err != nil || len(c.Puts) == 0 || len(c.Puts) > MaxPuts {
		return refuse(Invalid, "%d objects of stack %q", len(c.Puts), c.Stack)
	}
	before := t.State
	changesSpec := slices.ContainsFunc(c.Puts, func(p Put) bool {
		old, ok := t.Objects.Get(string(p.Address))
		return p.Block != (Block{}) || p.Task != "" || ok && (old.Block != (Block{}) || old.Exported)
	})
	if changesSpec {
		if refused := t.giveToAPI(c); refused != nil {
			return refused
		}
	}
	if refused := t.checkWantedDisks(c); refused != nil {
		return refused
	}
	var userData spec.Secret
	for _, p := range c.Puts {
		if in := p.Block.Instance; in != nil && len(in.UserData.Sealed) > 0 {
			userData = in.UserData
		} else if in != nil && len(in.UserData.HMAC) > 0 && bytes.Equal(in.UserData.HMAC, userData.HMAC) {
			whole := *in
			whole.UserData, p.Block.Instance = userData, &whole
		}
		if refused := t.putObject(c, p); refused != nil {
			return refused
		}
	}
	if refused := cmp.Or(t.checkObjectCounts(c), t.checkObjectBytes(c, before)); refused != nil {
		return refused
	}
	if !t.sweepObjects(c.Stack) && !changesSpec {
		if t.Level >= levelTeams { // A port takes an address.
			return t.checkGrowth(before, c.Stack+"/")
		}
		return nil
	}
	return t.putInForce(c, before)
}

// putInForce makes the objects of a PutObjects part of the spec, unless they break a rule or a quota.
func (t *transition) putInForce(c *PutObjects, before State) *Refusal {
	whole, part := t.withObjects(t.Whole(), c.Stack)
	if refused := t.checkPuts(c, part); refused != nil {
		return refused
	}
	t.previousSpec, t.Desired = t.Desired, t.Desired.afterClientsEdit(whole)
	for _, p := range c.Puts {
		t.syncInstance(p.Address)
	}
	if refused := t.checkClientQuota(c, before); refused != nil || t.QuotaOf(c.Stack) == nil {
		return refused
	}
	if t.Level < levelTeams {
		return t.checkGrowth(before, "")
	}
	return t.checkGrowth(before, c.Stack+"/")
}

// giveToAPI makes the API the owner of a vacant stack. The revision that says so has no blocks.
func (t *transition) giveToAPI(c *PutObjects) *Refusal {
	if t.OwnedByAPI(c.Stack) {
		return nil
	}
	head := t.Head(c.Stack)
	switch {
	case t.Desired == nil || t.Head("") == 0:
		return refuse(NotReady, "the fleet has no hosts: apply the folder that has them first")
	case head == 0 && c.Stack != t.Whole().Stack && !t.IsVacant(c.Stack):
		return refuse(WrongOwner, "the record has the guests of stack %s from a takeover, but not their settings: "+
			"apply its folder, or write one with `novaplan export %[1]s`", c.Stack)
	case c.Stack == t.Whole().Stack || !t.IsVacant(c.Stack):
		return refuse(WrongOwner, "stack %s belongs to a folder: make the change in its files, and apply them", c.Stack)
	case head == 0 && len(t.Tenants()) >= maxTenants:
		return refuse(LimitReached, "a fleet has %d stacks at most", maxTenants)
	}
	t.Revision++
	t.Revisions = t.Revisions.With(revisionKey(t.Revision), &Revision{
		Number: t.Revision, Stack: c.Stack, Tenant: true, API: true, Base: head, At: t.Time, By: c.By,
		Message: "clients of the API own the stack", DefaultGroup: t.Level >= levelTeams,
	})
	t.pruneRevisions(c.Stack)
	t.supersedePlans(c.Stack, fmt.Sprintf("revision %d", t.Revision))
	return nil
}

// putObject stores one object.
func (t *transition) putObject(c *PutObjects, p Put) *Refusal {
	if refused := checkPut(c.Stack, p); refused != nil {
		return refused
	}
	if p.Block.Network != nil && t.Level < levelTeams {
		return t.requireLevel(levelTeams)
	}
	o := Object{Address: p.Address, ID: p.ID, User: p.User, Created: t.Time}
	if old, ok := t.Objects.Get(string(p.Address)); ok {
		o = *old
	}
	if o.Version != p.Version || o.Version == t.Index || o.Deleted && !p.Delete {
		return refuse(Stale, "%s was changed meanwhile", p.Address)
	}
	if p.Task != "" {
		o.Change, o.Fault, o.Dormant = &Change{Task: p.Task, Request: c.Request, Was: p.Was, Ask: p.Ask}, nil, false
	}
	o.Name, o.Block, o.Attributes, o.Updated, o.Version = p.Name, p.Block, p.Attributes, t.Time, t.Index
	if p.Delete { // Nothing can depend on an instance or a volume; sweepObjects decides about the others.
		o.Deleted, o.Dormant = true, o.Dormant || o.Address.Kind() == "instance" || o.Address.Kind() == "volume"
	}
	t.Objects = t.Objects.With(string(o.Address), &o)
	if p.Task == TaskStart {
		if refused := t.liftStopForClient(c, o.Address); refused != nil {
			return refused
		}
	}
	if p.Action != "" {
		t.addEvent(Event{
			Kind: EventWant, Address: o.Address, Message: p.Action, By: c.By, Request: c.Request, From: c.From,
		})
	}
	return nil
}

// checkPut refuses a Put that is malformed or too large.
func checkPut(tenant string, p Put) *Refusal {
	if a := p.Address; a != spec.NewAddress(a.Kind(), a.Label()).In(tenant) || p.Version == 0 && p.ID == "" {
		return refuse(Invalid, "%q with id %q is not an object of stack %s", a, p.ID, tenant)
	}
	var alone spec.Spec
	p.Block.addTo(&alone)
	for head := range alone.Heads() {
		if head.Address != p.Address {
			return refuse(Invalid, "%s has the block of %s", p.Address, head.Address)
		}
	}
	if in := p.Block.Instance; in != nil && !in.UserData.IsZero() && len(in.UserData.Sealed) == 0 {
		return refuse(Invalid, "%s: user data was not sealed", p.Address)
	}
	if in := p.Block.Instance; in != nil && !in.AdminPass.IsZero() && len(in.AdminPass.Sealed) == 0 {
		return refuse(Invalid, "%s: the password was not sealed", p.Address)
	}
	size := len(p.Name)
	for key, value := range p.Attributes {
		size += len(key) + len(value)
	}
	if size > MaxObjectText {
		return refuse(LimitReached, "%s has %d bytes of text, and the most is %d", p.Address, size, MaxObjectText)
	}
	return nil
}

// checkObjectCounts refuses new objects beyond the limit of their kind.
func (t *transition) checkObjectCounts(c *PutObjects) *Refusal {
	counted := map[string]bool{}
	for _, p := range c.Puts {
		kind := p.Address.Kind()
		if p.Version != 0 || p.Delete || counted[kind] {
			continue
		}
		counted[kind] = true
		n, most := 0, MaxSmallObjects
		if kind == "instance" || kind == "volume" || kind == PortKind {
			most = MaxObjects
		}
		for range t.ObjectsOf(c.Stack, kind) {
			n++
		}
		if n > most {
			return refuse(OverQuota, "stack %s can have %d of kind %s at most", c.Stack, most, kind)
		}
	}
	return nil
}

// checkPuts checks the blocks that a PutObjects writes, as part of the stack's new spec.
func (t *transition) checkPuts(c *PutObjects, part *spec.Spec) *Refusal {
	written := *part
	written.Instances = nil
	catalog := false
	for _, p := range c.Puts {
		o, ok := t.Objects.Get(string(p.Address))
		catalog = catalog || p.Address.Kind() != "instance"
		if !ok || o.Dormant || o.Block.Instance == nil {
			continue
		}
		written.Instances = append(written.Instances, *o.Block.Instance)
		for _, to := range o.Block.Instance.References() {
			if to.Tenant() != c.Stack {
				continue
			}
			if used, ok := t.Objects.Get(string(*to)); (!ok || used.Dormant) && !t.Exists(*to) {
				return refuse(Stale, "%s refers to %s, which is gone", p.Address, *to)
			}
		}
	}
	if slices.ContainsFunc(c.Puts, func(p Put) bool { return p.Block.Network != nil }) {
		if taken := t.vlanConflicts(part); len(taken) > 0 { // The proposer then chooses another.
			return refuse(Stale, "%s", taken[0].Summary)
		}
	}
	found := stack.CheckPart(&written)
	if catalog {
		found = append(found, t.conflictsWithOthers(part)...)
	} else { // This is the usual request, which must not cost a comparison of the whole fleet.
		found = append(found, stack.CheckInstances(t.Whole(), t.Desired.Index, &written)...)
	}
	if len(found) > 0 {
		return refuse(Invalid, "%s", found[0].Summary)
	}
	return nil
}
