package state

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/stack"
)

// HandOver gives a stack that no folder owns to one, without an operation. The objects whose blocks the folder has
// stay, so that clients still find their ids and names.
type HandOver struct {
	// Manifest is the folder's spec, whose chunks were put before. Its moved blocks rename the objects.
	Manifest Revision `json:"manifest"`
	// Base and Objects are the stack's revision and number of objects in the record that the spec was written from, and
	// Read is that record's log index. A later edit makes the command stale.
	Base    uint64 `json:"base,omitempty"`
	Objects int    `json:"objects,omitempty"`
	Read    uint64 `json:"read"`
	Request string `json:"request,omitempty"`
	From    string `json:"from,omitempty"`
}

// CheckExport returns the reason why a tenant can't be given to a folder now, or nil.
func (st State) CheckExport(tenant string) *Refusal {
	switch {
	case tenant == "" || st.Head(tenant) != 0 && !st.OwnedByAPI(tenant):
		return refuse(WrongOwner, "the stack belongs to a folder already")
	case st.Head("") == 0:
		return refuse(NotReady, "the fleet has no hosts: apply the folder that has them first")
	case st.IsVacant(tenant):
		return refuse(Unknown, "stack %s has nothing to export", tenant)
	}
	for o := range st.ObjectsOf(tenant, "") {
		if o.Change != nil {
			return refuse(NotReady, "%s is %s: export the stack when that has ended", o.Address, o.Change.Task)
		}
	}
	for _, op := range st.Operations.All() {
		if !op.Phase.Final() && op.Subject().Tenant() == tenant {
			return refuse(NotReady, "%s of %s is %s: export the stack when that has ended",
				op.Action, op.Subject(), op.Phase)
		}
	}
	return nil
}

// handOver leaves unused chunks to the next approval, because one may be about to refer to them.
func (t *transition) handOver(c *HandOver) *Refusal {
	wanted, refused := t.checkHandOver(c)
	if refused != nil {
		return refused
	}
	before, tenant := t.State, wanted.Stack
	t.releaseObjects(wanted)
	found := slices.Concat(stack.CheckPart(wanted), t.checkOwnDevices(wanted), t.conflictsWithOthers(wanted))
	if len(found) > 0 {
		return refuse(Invalid, "%s", found[0].Summary)
	}
	rev := c.Manifest
	rev.Number, rev.Base, rev.At, rev.API = t.Revision+1, c.Base, t.Time, false
	t.Revision, t.Revisions = rev.Number, t.Revisions.With(revisionKey(rev.Number), &rev)
	t.pruneRevisions(tenant)
	t.supersedePlans(tenant, fmt.Sprintf("revision %d", rev.Number))
	t.adoptRenamed(wanted)
	if a := t.undeclared(tenant); a != "" {
		return refuse(Stale, "the folder lacks %s", a)
	}
	t.addEvent(Event{Kind: "revision", By: rev.By, Request: c.Request, From: c.From, Tenant: tenant,
		Message: fmt.Sprintf("revision %d, exported: a folder owns the stack", rev.Number)})
	return t.checkQuotas(before)
}

// checkHandOver returns the folder's spec if the stack is still as it was when that was written.
func (t *transition) checkHandOver(c *HandOver) (*spec.Spec, *Refusal) {
	tenant := c.Manifest.TenantName()
	if refused := t.requireLevel(levelClients); refused != nil {
		return nil, refused
	}
	if refused := t.CheckExport(tenant); refused != nil {
		return nil, refused
	}
	count, edited := 0, false
	for o := range t.ObjectsOf(tenant, "") {
		count, edited = count+1, edited || o.Version > c.Read
	}
	if edited || count != c.Objects || c.Base != t.Head(tenant) {
		return nil, refuse(Stale, "stack %s was changed after it was exported", tenant)
	}
	chunks, refused := t.findChunks(c.Manifest.Chunks)
	if refused != nil {
		return nil, refused
	}
	wanted, err := DecodeSpec(chunks...)
	if err != nil || wanted.TenantName() != tenant {
		return nil, refuse(Invalid, "the folder of stack %s: %v", tenant, err)
	}
	return wanted, nil
}

// releaseObjects takes the blocks from a stack's objects. It drops the objects whose block the folder leaves out.
func (t *transition) releaseObjects(wanted *spec.Spec) {
	kept := declaredBlocks(wanted)
	for _, m := range wanted.Moved {
		kept[m.From] = true
	}
	for old := range t.ObjectsOf(wanted.Stack, "") {
		if kept[old.Address] {
			o := *old
			o.Block, o.Exported, o.Fault, o.Dormant, o.Version = Block{}, true, nil, false, t.Index
			t.Objects = t.Objects.With(string(o.Address), &o)
		} else if old.Block != (Block{}) {
			t.Objects = t.Objects.Without(string(old.Address))
		}
	}
	for id, old := range t.Trash.All() {
		if old.Object != nil && old.Instance.Tenant() == wanted.Stack {
			trash := *old
			trash.Object = nil
			t.Trash = t.Trash.With(id, &trash)
		}
	}
}

// adoptRenamed puts an applied spec in which every instance and volume may be renamed. It renames those all at once,
// because each moved block would rewrite the whole record.
func (t *transition) adoptRenamed(wanted *spec.Spec) {
	instances, volumes := map[spec.Address]spec.Address{}, map[spec.Address]spec.Address{}
	rest := *wanted
	rest.Moved = slices.DeleteFunc(slices.Clone(wanted.Moved), func(m spec.Moved) bool {
		names := map[string]map[spec.Address]spec.Address{"instance": instances, "volume": volumes}[m.From.Kind()]
		if names != nil && !t.Exists(m.To) {
			names[m.From] = m.To
		}
		return names != nil
	})
	t.renameElements(instances)
	t.renameVolumes(volumes)
	t.State = t.Propose(&rest)
	t.Desired = NewDesired(stack.Replace(t.Whole(), wanted))
}

// undeclared returns an instance or volume of a tenant that the applied spec lacks, or "".
func (st State) undeclared(tenant string) spec.Address {
	for _, in := range st.Instances.Prefix(tenant + "/") {
		if st.Desired.Index.Instances[in.Address] == nil {
			return in.Address
		}
	}
	for _, s := range st.Shelved.Prefix(tenant + "/") {
		if st.Desired.Index.Instances[s.Instance.Address] == nil {
			return s.Instance.Address
		}
	}
	for _, v := range st.Volumes.Prefix(tenant + "/") {
		if st.Desired.Index.Volumes[v.Address] == nil {
			return v.Address
		}
	}
	return ""
}

// followBlocks gives each exported object the address that its block has in a folder's new spec, and drops it if the
// block has left. Instances and volumes must have their new addresses already.
func (t *transition) followBlocks(sp *spec.Spec) {
	var exported []*Object
	for o := range t.ObjectsOf(sp.Stack, "") {
		if o.Exported {
			exported = append(exported, o)
		}
	}
	if len(exported) == 0 {
		return
	}
	declared, byID := declaredBlocks(sp), t.addressesByUUID(sp.Stack)
	var moved []*Object
	for _, old := range exported {
		now, exists := byID[old.ID]
		if !exists {
			now = old.Address
			for i := 0; i < len(sp.Moved) && !declared[now]; i++ {
				now = sp.Moved[i].Now(now)
			}
		}
		if now != old.Address || !declared[now] {
			t.Objects = t.Objects.Without(string(old.Address))
		}
		if o := *old; now != old.Address && declared[now] {
			o.Address, moved = now, append(moved, &o)
		}
	}
	for _, o := range moved {
		if _, taken := t.Objects.Get(string(o.Address)); !taken {
			t.Objects = t.Objects.With(string(o.Address), o)
		}
	}
}

// addressesByUUID returns the addresses of a tenant's instances and volumes. A UUID is also the object's id.
func (st State) addressesByUUID(tenant string) map[string]spec.Address {
	all := map[string]spec.Address{}
	for _, in := range st.Instances.Prefix(tenant + "/") {
		all[in.UUID] = in.Address
	}
	for _, s := range st.Shelved.Prefix(tenant + "/") {
		all[s.Instance.UUID] = s.Instance.Address
	}
	for _, v := range st.Volumes.Prefix(tenant + "/") {
		all[v.UUID] = v.Address
	}
	return all
}

func declaredBlocks(s *spec.Spec) map[spec.Address]bool {
	declared := map[spec.Address]bool{}
	for head := range s.Heads() {
		declared[head.Address] = true
	}
	return declared
}
