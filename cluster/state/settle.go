package state

import (
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// Settle records how the changes of objects ended.
type Settle struct {
	Stack    string    `json:"stack"`
	Outcomes []Outcome `json:"outcomes,omitempty"`
}

// Outcome is the end of one object's change. It is ignored if the object has been edited since Version.
type Outcome struct {
	Address spec.Address `json:"address"`
	Version uint64       `json:"version"`
	Fault   *Fault       `json:"fault,omitempty"` // nil if the change was made
}

// EventFault is the kind of the event that says why a change failed.
const EventFault = "fault"

func (t *transition) settle(c *Settle) *Refusal {
	if !t.OwnedByAPI(c.Stack) {
		return refuse(WrongOwner, "stack %s doesn't belong to the API", c.Stack)
	}
	changesSpec := false
	for _, end := range c.Outcomes {
		old, ok := t.Objects.Get(string(end.Address))
		if !ok || end.Address.Tenant() != c.Stack || old.Version != end.Version || old.Change == nil {
			continue
		}
		o := *old
		o.Change, o.Updated = nil, t.Time
		if end.Fault != nil {
			t.failChange(&o, *old.Change, *end.Fault)
			changesSpec = true
		}
		if in := o.Block.Instance; in != nil && in.Host != "" { // A client's choice of host must not hold up drains.
			free := *in
			free.Host, o.Block.Instance, o.Version, changesSpec = "", &free, t.Index, true
		}
		t.Objects = t.Objects.With(string(o.Address), &o)
	}
	if t.sweepObjects(c.Stack) || changesSpec {
		whole, _ := t.withObjects(t.Whole(), c.Stack)
		t.Desired = t.Desired.afterClientsEdit(whole)
	}
	t.previousSpec = t.Desired
	for _, end := range c.Outcomes { // A size that was reverted may be asked for again from now on.
		t.syncInstance(end.Address)
	}
	return nil
}

// failChange records a fault and takes the change back, so that no later plan carries it out when nobody expects it.
// A deletion is not taken back: it is tried again.
func (t *transition) failChange(o *Object, change Change, fault Fault) {
	fault.Task, fault.Request, fault.At = change.Task, change.Request, t.Time
	if o.Fault == nil || o.Fault.Message != fault.Message {
		t.addEvent(Event{Kind: EventFault, Address: o.Address, Message: fault.Message, Request: change.Request})
	}
	o.Fault, o.Version = &fault, t.Index
	switch b := &o.Block; {
	case o.Deleted:
		change.Operations = nil
		o.Change = &change
	case b.Instance == nil && b.Volume == nil && b.Snapshot == nil:
	case b.Snapshot != nil && b.Snapshot.Volume == "" && !t.Exists(o.Address):
		// As in Nova it is gone, or clients would wait for it forever.
		o.Dormant, o.Deleted = true, true
	case !t.Exists(o.Address):
		o.Dormant = true
	default:
		*b = t.blockAsItIs(*b, change.Was)
	}
}

// blockAsItIs returns the block of an instance or a volume as the record has that. was is the instance's state.
func (t *transition) blockAsItIs(b Block, was spec.Power) Block {
	if b.Instance != nil {
		b.Instance = t.instanceAsItIs(*b.Instance, was)
	} else if b.Volume != nil {
		if have, ok := t.Volumes.Get(string(b.Volume.Address)); ok {
			b.Volume = withoutSource(*b.Volume)
			b.Volume.Size = spec.MiB(have.Bytes >> 20)
		}
	}
	return b
}

// instanceAsItIs returns a block with the flavor, image, NICs and volumes that its instance has.
func (t *transition) instanceAsItIs(want spec.Instance, was spec.Power) *spec.Instance {
	if was != "" {
		want.State = was
	}
	have, ok := t.Instances.Get(string(want.Address))
	if !ok {
		want.State = spec.Shelved
		return &want
	}
	if t.Desired.Index.Flavors[have.Flavor] != nil {
		want.Flavor = have.Flavor
	}
	if t.WantedImage(have.Image) != nil {
		want.Image = have.Image
	}
	if t.Level >= levelAdoption && !slices.EqualFunc(want.NICs, have.NICs, func(b spec.NIC, n NIC) bool {
		return b.MAC == "" || b.MAC == n.MAC
	}) {
		want.NICs = have.NICBlocks(want.NICs)
	}
	want.Attach = nil
	for _, d := range have.AttachedVolumes() {
		want.Attach = append(want.Attach, d.Volume.Block())
	}
	return &want
}

// clearAsk notes that an operation which has succeeded was the one-off command of a change.
func (t *transition) clearAsk(op *Operation) {
	old, ok := t.Objects.Get(string(op.Subject()))
	if !ok || old.Change == nil || old.Change.Ask == "" || !slices.Contains(old.Change.Operations, op.ID) ||
		old.Change.Ask != string(op.Intent()) && old.Change.Ask != string(op.Kind) {
		return
	}
	o, change := *old, *old.Change
	change.Ask, o.Change = "", &change
	t.Objects = t.Objects.With(string(o.Address), &o)
}

// clearRescue edits the block of a client's server whose rescue a drain has ended. Otherwise the next change of that
// server, or of its security group, would reboot it into the rescue image.
func (t *transition) clearRescue(op *Operation) {
	old, ok := t.Objects.Get(string(op.Instance))
	if !ok || op.Action != Unrescue || !op.Overrules || old.Block.Instance == nil ||
		old.Block.Instance.State != spec.Rescued {
		return
	}
	o := *old
	o.Block.Instance, o.Version, o.Updated = new(*old.Block.Instance), t.Index, t.Time
	o.Block.Instance.State = spec.Running
	t.Objects = t.Objects.With(string(o.Address), &o)
	t.Desired = t.desiredWithObjects(o.Address.Tenant())
}

// clearSource edits the block of a client's volume that has been filled, so that its source can be deleted.
func (t *transition) clearSource(volume spec.Address) {
	old, ok := t.Objects.Get(string(volume))
	if !ok || old.Block.Volume == nil || old.Block.Volume.Image+old.Block.Volume.CopyOf() == "" {
		return
	}
	o := *old
	o.Block.Volume, o.Version = withoutSource(*o.Block.Volume), t.Index
	t.Objects = t.Objects.With(string(volume), &o)
	t.sweepObjects(volume.Tenant())
	t.Desired = t.desiredWithObjects(volume.Tenant())
}

func withoutSource(v spec.Volume) *spec.Volume {
	v.Image, v.Snapshot, v.SourceVolume, v.Disk = "", "", "", ""
	return &v
}

// sweepObjects takes the deleted objects of a stack out of the spec once nothing refers to them, and out of the record
// once they have left the hosts too. It reports whether the spec has changed.
func (t *transition) sweepObjects(tenant string) (changesSpec bool) {
	var deleted []*Object
	for o := range t.ObjectsOf(tenant, "") {
		if o.Deleted && !o.Exported {
			deleted = append(deleted, o)
		}
	}
	if len(deleted) == 0 {
		return false
	}
	var used map[spec.Address]bool
	inWork := t.InWork()
	for _, o := range deleted {
		if !o.Dormant && o.Block != (Block{}) {
			if used == nil {
				used = t.referencedBlocks(tenant)
			}
			if used[o.Address] {
				continue
			}
			changesSpec = true
		}
		if !inWork[o.Address] && !t.Exists(o.Address) || o.Block == (Block{}) && o.Change == nil {
			t.Objects = t.Objects.Without(string(o.Address))
			t.keepInTrash(o)
		} else if !o.Dormant {
			next := *o
			next.Dormant, next.Change, next.Version = true, &Change{Task: "deleting"}, t.Index
			t.Objects = t.Objects.With(string(o.Address), &next)
		}
	}
	return changesSpec
}

// referencedBlocks returns the blocks of a stack that any instance refers to, as it is wanted or as it is, and
// those that are to fill volumes.
func (t *transition) referencedBlocks(tenant string) map[spec.Address]bool {
	used := map[spec.Address]bool{}
	note := func(all ...spec.Address) {
		for _, a := range all {
			if a.Tenant() == tenant {
				used[a] = true
			}
		}
	}
	noteBlock := func(in *spec.Instance) {
		note(in.Flavor, in.Image, in.Group, in.Keypair, in.RescueImage)
		note(in.SecurityGroups...)
		for _, n := range in.NICs {
			note(n.Network)
		}
	}
	for o := range t.ObjectsOf(tenant, "instance") {
		if o.Block.Instance != nil {
			noteBlock(o.Block.Instance)
		}
	}
	for o := range t.ObjectsOf(tenant, "volume") {
		if v := o.Block.Volume; v != nil && !o.Dormant {
			note(v.Image, v.Snapshot)
		}
	}
	for i := range t.Whole().Volumes {
		if v := &t.Whole().Volumes[i]; v.Address.Tenant() != tenant && t.Level >= levelTeams {
			note(v.Image)
		}
	}
	for i := range t.Whole().Instances {
		if in := &t.Whole().Instances[i]; in.Address.Tenant() != tenant {
			noteBlock(in)
		}
	}
	for _, in := range t.Instances.All() {
		if note(in.Flavor, in.Image); in.Kept != nil {
			note(in.Kept.Flavor)
		}
		for _, n := range in.NICs {
			note(n.Network)
		}
	}
	return used
}

// linkOperations refuses an approval if an object that it concerns was edited after the plan was computed. Otherwise
// it notes the operations in the changes that they carry out.
func (t *transition) linkOperations(c *Approve, ops []Operation) *Refusal {
	if t.Level < levelClients || t.Desired == nil {
		return nil
	}
	var order []*Object
	ids := map[spec.Address][]string{}
	concerned := slices.Clone(c.Discard)
	for i := range ops {
		for _, a := range ops[i].Subjects() {
			if o, ok := t.Objects.Get(string(a)); ok && o.Change != nil {
				ids[a] = append(ids[a], ops[i].ID)
				if len(ids[a]) == 1 {
					order = append(order, o)
				}
			}
			if a.Tenant() != "" {
				concerned = append(concerned, a)
			}
		}
		if t.isPlacedTooEarly(&ops[i], c.Planned) {
			return refuse(Stale, "%s was disabled after the plan was made", ops[i].To)
		}
		if a := t.unwanted(&ops[i]); a != "" && t.OwnedByAPI(a.Tenant()) {
			return refuse(Stale, "%s is no longer wanted", a)
		}
	}
	for _, a := range concerned {
		if o, ok := t.Objects.Get(string(a)); ok && o.Version > c.Planned {
			return refuse(Stale, "%s was changed after the plan was made", a)
		}
	}
	for _, old := range order {
		o, change := *old, *old.Change
		change.Operations, o.Change = ids[o.Address], &change
		t.Objects = t.Objects.With(string(o.Address), &o)
	}
	return nil
}

// unwanted returns the address that an operation would create although the spec lacks it, or "". An object that is
// deleted before its first operation leaves no version to compare.
func (t *transition) unwanted(op *Operation) spec.Address {
	switch index := t.Desired.Index; {
	case op.Action == Create && index.Instances[op.Instance] == nil:
		return op.Instance
	case op.Action == CreateVolume && index.Volumes[op.Volume.Address] == nil:
		return op.Volume.Address
	case op.IsSnapshot() && t.Level >= levelRealSize && op.Snapshot.needsBlock() &&
		index.Images[op.Snapshot.Address] == nil:
		return op.Snapshot.Address
	}
	return ""
}
