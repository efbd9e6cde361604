package cloud

import (
	"cmp"
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// VolumeSnapshot is a snapshot of a volume as clients see it. It outlives that volume.
type VolumeSnapshot struct {
	Item[spec.Snapshot]
	Have     *state.DiskSnapshot // nil until it is taken
	VolumeID string
	GiB      int64
	Status   VolumeStatus // creating, available or error
	Fault    *state.Fault
}

// VolumeSnapshots returns the snapshots of the project's volumes, the newest first.
func (v *View) VolumeSnapshots() []*VolumeSnapshot {
	return v.volumeSnapshots(func(a spec.Address) bool { return a.Tenant() == v.Tenant })
}

// AllVolumeSnapshots is like VolumeSnapshots, for all projects that the caller may see.
func (v *View) AllVolumeSnapshots() []*VolumeSnapshot { return v.volumeSnapshots(v.Reaches) }

// VolumeSnapshot returns the snapshot with an id, if it is within the caller's reach.
func (v *View) VolumeSnapshot(id string) (*VolumeSnapshot, error) {
	found := v.volumeSnapshots(func(a spec.Address) bool { return v.Reaches(a) && v.IDOf(a) == id })
	if len(found) == 0 {
		return nil, Missing("Snapshot", id)
	}
	return found[0], nil
}

func (v *View) volumeSnapshots(selects func(spec.Address) bool) (all []*VolumeSnapshot) {
	blocks := map[spec.Address]*spec.Snapshot{}
	for _, s := range v.State.Snapshots.All() {
		if !s.Temporary {
			blocks[s.Address] = &spec.Snapshot{Address: s.Address, Name: s.Address.Short(), Volume: s.Volume}
		}
	}
	for i, b := range v.Spec().Snapshots {
		blocks[b.Address] = &v.Spec().Snapshots[i]
	}
	for _, tenant := range v.Tenants() {
		for o := range v.State.ObjectsOf(tenant, "snapshot") {
			if o.Deleted {
				delete(blocks, o.Address)
			} else if o.Block.Snapshot != nil {
				blocks[o.Address] = o.Block.Snapshot
			}
		}
	}
	for a, b := range blocks {
		if b.Volume != "" && selects(a) {
			all = append(all, v.volumeSnapshotOf(b))
		}
	}
	slices.SortFunc(all, func(a, b *VolumeSnapshot) int {
		return cmp.Or(b.Created.Compare(a.Created), cmp.Compare(b.ID, a.ID))
	})
	return all
}

func (v *View) volumeSnapshotOf(b *spec.Snapshot) *VolumeSnapshot {
	s := &VolumeSnapshot{Item: ItemOf(v, b), Status: VolumeCreating}
	s.VolumeID = cmp.Or(s.Attribute(AttrSourceVolume), v.IDOf(b.Volume))
	if of, ok := v.State.Volumes.Get(string(b.Volume)); ok {
		s.GiB = gibOf(of.Bytes)
	}
	if have, taken := v.State.Snapshots.Get(string(b.Address)); taken {
		s.Have, s.Status, s.GiB = have, VolumeAvailable, gibOf(have.AllParts()[0].Of.Bytes)
		if s.Object == nil {
			s.VolumeID, s.Created, s.Updated = have.UUID, have.At, have.At
		}
	} else if s.Object != nil && s.Object.Dormant {
		s.Status, s.Fault = VolumeError, v.redacted(s.Object.Fault)
	}
	return s
}

// NewVolumeSnapshot is a request for a snapshot of a volume.
type NewVolumeSnapshot struct {
	Volume     string // an id
	Name       string
	Force      bool // the volume may be in use
	Attributes map[string]string
}

// CreateVolumeSnapshot commits a new snapshot and returns it. It is taken afterwards.
func (v *View) CreateVolumeSnapshot(ctx context.Context, n NewVolumeSnapshot) (*VolumeSnapshot, error) {
	var p state.Put
	if err := v.editInTurn(ctx, n.Volume, func() ([]state.Put, error) {
		vol, err := v.Volume(n.Volume)
		if err != nil {
			return nil, err
		}
		var source state.Put
		p, source, err = v.putsOfVolumeSnapshot(vol, n)
		return []state.Put{p, source}, err
	}); err != nil {
		return nil, err
	}
	return v.VolumeSnapshot(p.ID)
}

// putsOfVolumeSnapshot returns a new snapshot, and a Put of its volume, whose version keeps another request from
// deleting that meanwhile.
func (v *View) putsOfVolumeSnapshot(vol *Volume, n NewVolumeSnapshot) (p, source state.Put, err error) {
	allowed := []VolumeStatus{VolumeAvailable}
	if n.Force {
		allowed = append(allowed, VolumeInUse)
	}
	source, err = v.putOfVolume(vol)
	if err = cmp.Or(err, vol.checkStatus("snapshot", allowed...)); err != nil {
		return p, source, err
	}
	if vol.Have == nil {
		return p, source, Errorf(Invalid, "Invalid volume: volume %s is in a local pool, and has no content before "+
			"its first server.", vol.ID).Because(WrongState)
	}
	p = v.NewObjectIn(vol.Address.Tenant(), "snapshot", cmp.Or(n.Name, "snapshot"))
	p.Name, p.Attributes, p.Task = n.Name, n.Attributes, string(TaskSnapshot)
	p.Block.Snapshot = &spec.Snapshot{Address: p.Address, Name: p.Address.Label(), Volume: vol.Address}
	SetAttribute(&p, AttrSourceVolume, vol.ID)
	SetAttribute(&p, AttrBootable, vol.Attribute(AttrBootable))
	SetAttribute(&p, AttrImageMetadata, vol.Attribute(AttrImageMetadata))
	return p, source, nil
}

// UpdateVolumeSnapshot edits the name and the attributes of the snapshot with an id.
func (v *View) UpdateVolumeSnapshot(
	ctx context.Context, id string, edit func(*VolumeSnapshot, *state.Put) error,
) error {
	return v.Edit(ctx, func() ([]state.Put, error) {
		s, err := v.VolumeSnapshot(id)
		if err != nil {
			return nil, err
		}
		if err := v.RequireAPIOwner(s.Address, s.Block.Source); err != nil {
			return nil, err
		}
		p := state.Put{Address: s.Address, ID: s.ID, Name: s.Name}
		if s.Object != nil {
			p = s.Object.Edit()
		}
		err = edit(s, &p)
		return []state.Put{p}, err
	})
}

// DeleteVolumeSnapshot deletes a snapshot. It goes to the trash once the volumes that it is filling are complete.
func (v *View) DeleteVolumeSnapshot(ctx context.Context, id string) error {
	s, err := v.VolumeSnapshot(id)
	if err != nil {
		return err
	}
	if s.Have != nil && v.State.Desired.Index.Images[s.Address] == nil { // No block keeps it.
		return v.Command(ctx, plan.Ask{Action: plan.AskDiscard, Instance: s.Address})
	}
	return v.UpdateVolumeSnapshot(ctx, id, func(_ *VolumeSnapshot, p *state.Put) error {
		p.Delete, p.Action = true, "delete"
		return nil
	})
}
