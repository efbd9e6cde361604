package cloud

import (
	"cmp"
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// VolumeStatus is Cinder's status of a volume.
type VolumeStatus string

// The statuses of volumes. Those of work under way are stored in the record as its task.
const (
	VolumeCreating      VolumeStatus = "creating"
	VolumeAvailable     VolumeStatus = "available"
	VolumeAttaching     VolumeStatus = "attaching"
	VolumeInUse         VolumeStatus = "in-use"
	VolumeDetaching     VolumeStatus = "detaching"
	VolumeExtending     VolumeStatus = "extending"
	VolumeUploading     VolumeStatus = "uploading"
	VolumeDeleting      VolumeStatus = "deleting"
	VolumeError         VolumeStatus = "error"
	VolumeErrorDeleting VolumeStatus = "error_deleting"
)

// AttrZone is the attribute with the zone that a client has named for a volume. Only its pool decides where it is.
const AttrZone = "zone"

// AttrExtendedTo is the attribute with the size in GiB that the last extension of a volume has asked for.
const AttrExtendedTo = "extended_to"

// MaxVolumeGiB is the size of the largest volume. The tables of a qcow2 file reach a little further.
const MaxVolumeGiB = 1 << 20

// Volume is a volume as clients see it. Its Block is nil if only the record has it.
type Volume struct {
	Item[spec.Volume]
	Have                *state.Volume // nil until it has a file, which in a local pool it gets from its first server
	GiB                 int64         // rounded up
	Pool                *spec.Pool    // nil for the hosts' default directory
	Status              VolumeStatus
	Fault               *state.Fault       // why its last change failed, or nil
	Server              *Server            // that it is attached to, or is being attached to or detached from; or nil
	Device              string             // such as /dev/vdb, if it has a server
	DeleteOnTermination bool               // it is deleted with its server
	Image               *state.VolumeImage // that its content came from, or nil
	deleted             bool
}

// Volumes returns the volumes of the project, the newest first.
func (v *View) Volumes() []*Volume {
	return v.volumes(func(a spec.Address) bool { return a.Tenant() == v.Tenant })
}

// AllVolumes returns the volumes of all projects that the caller may see, the newest first.
func (v *View) AllVolumes() []*Volume { return v.volumes(v.Reaches) }

// Volume returns the volume with an id, if it is within the caller's reach.
func (v *View) Volume(id string) (*Volume, error) {
	if found := v.volumes(func(a spec.Address) bool { return v.Reaches(a) && v.IDOf(a) == id }); len(found) > 0 {
		return found[0], nil
	}
	return nil, Missing("Volume", id)
}

func (v *View) volumes(selects func(spec.Address) bool) (all []*Volume) {
	selected := map[spec.Address]bool{}
	note := func(a spec.Address) {
		if !selected[a] && selects(a) {
			selected[a] = true
		}
	}
	for a := range v.State.Desired.Index.Volumes {
		note(a)
	}
	for _, have := range v.State.Volumes.All() {
		note(have.Address)
	}
	for _, o := range v.State.Objects.All() {
		if o.Block.Volume != nil {
			note(o.Address)
		}
	}
	wanters := map[spec.Address]spec.Address{}
	for i := range v.Spec().Instances {
		for _, at := range v.Spec().Instances[i].Attach {
			wanters[at.Volume] = v.Spec().Instances[i].Address
		}
	}
	for a := range selected {
		if volume := v.volumeAt(a, wanters[a]); volume != nil {
			all = append(all, volume)
		}
	}
	slices.SortFunc(all, func(a, b *Volume) int {
		return cmp.Or(b.Created.Compare(a.Created), cmp.Compare(b.ID, a.ID))
	})
	return all
}

// volumeAt returns the volume at an address, or nil. attachedBy is the instance whose block attaches it, if any.
func (v *View) volumeAt(a, attachedBy spec.Address) *Volume {
	vol := &Volume{Item: Item[spec.Volume]{ID: v.IDOf(a), Name: a.Short(), Address: a}}
	vol.Have, _ = v.State.Volumes.Get(string(a))
	vol.Block = v.State.Desired.Index.Volumes[a]
	if vol.Block != nil {
		vol.Item = ItemOf(v, vol.Block)
	} else if o, ok := v.State.Objects.Get(string(a)); ok {
		vol.Object, vol.Block, vol.Name, vol.Created, vol.Updated = o, o.Block.Volume, o.Name, o.Created, o.Updated
	}
	if o := vol.Object; o != nil {
		vol.Fault, vol.deleted = v.redacted(o.Fault), o.Deleted
	}
	if vol.Have == nil && (vol.Block == nil || vol.deleted) {
		return nil
	}
	holder := attachedBy
	if vol.Block != nil {
		vol.GiB, vol.Pool = (int64(vol.Block.Size)+1023)>>10, v.poolAt(vol.Block.Pool)
	}
	if have := vol.Have; have != nil {
		vol.GiB, holder = (have.Bytes+1<<30-1)>>30, cmp.Or(have.Instance, attachedBy)
		if vol.Object == nil {
			vol.Created, vol.Updated = have.CreatedAt, later(vol.Updated, have.CreatedAt)
		}
	}
	if holder != "" {
		vol.Server = v.ServerAt(holder)
	}
	if vol.Server != nil {
		vol.Device, vol.DeleteOnTermination = v.deviceOf(vol.Server, a), vol.Attribute(attrDeleteWith) == vol.Server.ID
	}
	vol.Status, vol.Image = vol.status(attachedBy), v.State.VolumeImage(a)
	if (vol.Status == VolumeAvailable || vol.Status == VolumeInUse) && v.isUploading(vol.Object) {
		vol.Status = VolumeUploading
	}
	return vol
}

// poolAt returns the pool that a block means by an address, which may be empty, or nil.
func (v *View) poolAt(a spec.Address) *spec.Pool {
	if pools := v.Spec().Pools; a == "" && len(pools) == 1 {
		return &pools[0]
	}
	return v.State.Desired.Index.Pools[a]
}

func (vol *Volume) status(attachedBy spec.Address) VolumeStatus {
	o, s := vol.Object, vol.Server
	attached := s != nil && vol.Have != nil && vol.Have.Instance == s.Address // from the start of the attach
	switch {
	case vol.deleted && vol.Fault != nil:
		return VolumeErrorDeleting
	case o != nil && o.Change != nil && o.Change.Task == state.TaskRestore:
		return VolumeCreating
	case o != nil && o.Change != nil:
		return VolumeStatus(o.Change.Task)
	case o != nil && o.Dormant:
		return VolumeError
	case attached && attachedBy != s.Address && s.Want != nil, s == nil && vol.Have != nil && vol.Have.Instance != "":
		return VolumeDetaching
	case attached && s.Power != "" && s.Have != nil && s.Have.HasVolume(vol.Address) || s != nil && s.Shelved:
		return VolumeInUse
	case s != nil, vol.Attribute(attrReserved) != "":
		return VolumeAttaching
	case vol.Have != nil && vol.Have.Making, vol.Have == nil && vol.Pool != nil && vol.Pool.Shared:
		return VolumeCreating
	}
	return VolumeAvailable
}

// checkStatus refuses an action unless the volume has one of the statuses. As in Cinder, that is a bad request.
func (vol *Volume) checkStatus(action string, allowed ...VolumeStatus) error {
	if slices.Contains(allowed, vol.Status) {
		return nil
	}
	reason := WrongState
	if vol.Server != nil {
		reason = InUse
	}
	return Errorf(Invalid, "Invalid volume: the status of volume %s must be %s to %s it, but it is %s.",
		vol.ID, allowed[0], action, vol.Status).Because(reason)
}

// NewVolume is a request for a volume.
type NewVolume struct {
	Name       string
	GiB        int64  // 0 for the size of the snapshot or volume that is copied
	Pool       string // a name; see PoolFor. By default a copy is in the pool of its source.
	Attributes map[string]string
	// At most one of these ids is set. Without any, the volume is empty.
	Image, Snapshot, Source string

	part string // of an Image that has several volumes; "" is the one that boots
}

// CreateVolume commits a new volume and returns it. Its file is made afterwards.
func (v *View) CreateVolume(ctx context.Context, n NewVolume) (*Volume, error) {
	var p state.Put
	if err := v.Edit(ctx, func() (_ []state.Put, err error) {
		p, err = v.putOfNewVolume(n)
		return []state.Put{p}, err
	}); err != nil {
		return nil, err
	}
	if vol := v.volumeAt(p.Address, ""); vol != nil {
		return vol, nil
	}
	return nil, Missing("Volume", p.ID)
}

func (v *View) putOfNewVolume(n NewVolume) (state.Put, error) {
	from, err := v.contentOf(n)
	if err != nil {
		return state.Put{}, err
	}
	n.GiB = cmp.Or(n.GiB, from.gib)
	if n.Pool == "" && from.pool != nil {
		n.Pool = from.pool.Name
	}
	pool, err := v.PoolFor(n.Pool)
	if err = cmp.Or(checkVolumeSize(n.GiB), from.checkFits(n.GiB), err); err != nil {
		return state.Put{}, err
	}
	// The name of the block is the serial number in the guest, where scripts expect the beginning of the id.
	const serialLength = 20
	p := v.NewObject("volume", cmp.Or(n.Name, "volume"))
	p.Name, p.Attributes, p.Block.Volume = n.Name, n.Attributes, &spec.Volume{
		Address: p.Address, Name: p.ID[:serialLength], Size: spec.MiB(n.GiB << 10), Pool: pool,
		TrashRetention: spec.DefaultTrashRetention,
		Image:          from.block.Image, Snapshot: from.block.Snapshot, SourceVolume: from.block.SourceVolume,
		Disk: from.block.Disk,
	}
	SetAttribute(&p, AttrSnapshot, n.Snapshot)
	SetAttribute(&p, AttrSourceVolume, n.Source)
	SetAttribute(&p, AttrBootable, from.marked)
	SetAttribute(&p, AttrImageMetadata, from.metadata)
	// In a local pool, only a copy is made before a server has it.
	if block := v.poolAt(pool); block != nil && block.Shared || from.block.CopyOf() != "" {
		p.Task = string(VolumeCreating)
	}
	return p, nil
}

func checkVolumeSize(gib int64) error {
	if gib < 1 || gib > MaxVolumeGiB {
		return Errorf(Invalid, "Invalid input for field/attribute size: a volume has 1 to %d GiB.", MaxVolumeGiB)
	}
	return nil
}

// putOfVolume returns a Put for a volume of a stack that the API owns, with a copy of its block to edit.
func (v *View) putOfVolume(vol *Volume) (state.Put, error) {
	if err := v.RequireAPIOwner(vol.Address, cmp.Or(vol.Block, &spec.Volume{}).Source); err != nil {
		return state.Put{}, err
	}
	if vol.Object == nil || vol.Object.Block.Volume == nil || vol.deleted {
		return state.Put{}, Errorf(Invalid, "Invalid volume: volume %s can only be deleted.", vol.ID).
			Because(WrongState)
	}
	p, block := vol.Object.Edit(), *vol.Block
	p.Block.Volume = &block
	return p, nil
}

// UpdateVolume edits the volume with an id, such as its name and attributes.
func (v *View) UpdateVolume(ctx context.Context, id string, edit func(*Volume, *state.Put) error) error {
	return v.Edit(ctx, func() ([]state.Put, error) {
		vol, err := v.Volume(id)
		if err != nil {
			return nil, err
		}
		p, err := v.putOfVolume(vol)
		if err == nil {
			err = edit(vol, &p)
		}
		return []state.Put{p}, err
	})
}

// ExtendVolume makes a volume larger, also while a guest has it.
func (v *View) ExtendVolume(ctx context.Context, id string, gib int64) error {
	return v.UpdateVolume(ctx, id, func(vol *Volume, p *state.Put) error {
		if err := cmp.Or(vol.checkStatus("extend", VolumeAvailable, VolumeInUse), checkVolumeSize(gib)); err != nil {
			return err
		}
		if gib <= vol.GiB {
			return Errorf(Invalid, "Invalid input received: New size for extend must be greater than current size. "+
				"(current: %d, extended: %d).", vol.GiB, gib)
		}
		if vol.Server != nil && vol.IsReadOnly() {
			return Errorf(Invalid, "Invalid volume: volume %s is attached read-only. Detach it first.", id).Because(InUse)
		}
		SetAttribute(p, AttrExtendedTo, numberText(gib))
		p.Block.Volume.Size, p.Action = spec.MiB(gib<<10), "extend"
		if vol.Have != nil {
			p.Task = string(VolumeExtending)
		}
		if vol.Server != nil {
			return checkUnlocked(vol.Server)
		}
		return nil
	})
}

// DeleteVolume deletes a volume that no server has. Its file goes to the trash.
func (v *View) DeleteVolume(ctx context.Context, id string) error {
	return v.Edit(ctx, func() ([]state.Put, error) {
		vol, err := v.Volume(id)
		if err != nil {
			return nil, err
		}
		allowed := []VolumeStatus{VolumeAvailable}
		if vol.Server == nil {
			allowed = append(allowed, VolumeCreating, VolumeError, VolumeErrorDeleting)
		}
		return []state.Put{vol.deletion()}, cmp.Or(
			v.RequireAPIOwner(vol.Address, cmp.Or(vol.Block, &spec.Volume{}).Source),
			vol.checkStatus("delete", allowed...),
			v.checkNotBeingCopied(vol),
		)
	})
}

func (vol *Volume) deletion() state.Put {
	p := state.Put{Address: vol.Address, ID: vol.ID, Name: vol.Name}
	if vol.Object != nil {
		p = vol.Object.Edit()
	}
	p.Delete, p.Action, p.Task = true, "delete", string(VolumeDeleting)
	return p
}
