package state

import (
	"cmp"
	"slices"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// Volume is a disk that outlives the instances that it is attached to.
type Volume struct {
	Address        spec.Address  `json:"address"`
	Stack          string        `json:"stack"`
	UUID           string        `json:"uuid"`
	Incarnation    uint32        `json:"incarnation"`
	Serial         string        `json:"serial"` // the serial number in the guest; see VolumeSerial
	Host           spec.Address  `json:"host"`   // where the file is; any host for a shared pool
	Pool           Pool          `json:"pool"`
	Path           string        `json:"path"` // recorded, never derived
	Format         string        `json:"format"`
	Bytes          int64         `json:"bytes"`              // virtual size
	Grows          int64         `json:"grows,omitempty"`    // the target size of a running GrowVolume
	Instance       spec.Address  `json:"instance,omitempty"` // the instance that it is attached to, if any
	Making         bool          `json:"making,omitempty"`   // its file isn't there yet
	CreatedAt      time.Time     `json:"created_at,omitzero"`
	TrashRetention time.Duration `json:"trash_retention"`
	Image          *VolumeImage  `json:"image,omitempty"`       // nil if no image is known to have filled it
	RestoredIn     string        `json:"restored_in,omitempty"` // see Instance.RestoredIn
}

// DiskVolume is the role of a volume among the disks of an instance.
const DiskVolume = "volume"

// Attached identifies the volume behind a disk. It holds enough to rebuild the Volume if the record is lost.
type Attached struct {
	Address        spec.Address  `json:"address"`
	Stack          string        `json:"stack,omitempty"`
	UUID           string        `json:"uuid"`
	Incarnation    uint32        `json:"incarnation"`
	Serial         string        `json:"serial"`
	Slot           int           `json:"slot"` // position in the guest, from 0; decides the device letter
	Pool           Pool          `json:"pool"`
	TrashRetention time.Duration `json:"trash_retention,omitempty"`
	Boot           bool          `json:"boot,omitempty"` // it takes the place of the root disk
	ReadOnly       bool          `json:"read_only,omitempty"`
	RestoredIn     string        `json:"restored_in,omitempty"` // see Instance.RestoredIn
	Bus            string        `json:"bus,omitempty"`         // see spec.Attach.DiskBus
}

// Block returns the attach block that asks for the attachment.
func (a Attached) Block() spec.Attach {
	return spec.Attach{Volume: a.Address, Boot: a.Boot, ReadOnly: a.ReadOnly, DiskBus: a.Bus}
}

// firstSlot is the first slot for the volumes of a guest without new hardware. Lower slots are reserved for its own
// disks. See Instance.FreeSlot.
const firstSlot = 4

// SerialLength is the maximum length of a virtio disk's serial number.
const SerialLength = 20

// VolumeSerial returns the serial number under which a guest finds a volume in /dev/disk/by-id. It is the volume's name
// if that is usable, and otherwise a prefix of the name followed by the first 8 digits of the UUID.
func VolumeSerial(name, uuid string) string {
	plain := make([]byte, 0, len(name))
	for _, r := range name {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '-' || r == '_' {
			plain = append(plain, byte(r))
		}
	}
	if string(plain) == name && len(plain) <= SerialLength && !IsReservedSerial(name) {
		return name
	}
	return distinctSerial(string(plain), uuid)
}

// IsReservedSerial reports whether one of an instance's own disks may have a serial number.
func IsReservedSerial(serial string) bool {
	return slices.Contains([]string{"root", "swap", "config", "ephemeral0", DiskRescue}, serial)
}

func distinctSerial(name, uuid string) string {
	const digits = 8
	return name[:min(len(name), SerialLength-digits-1)] + "-" + uuid[:min(len(uuid), digits)]
}

// MiB is the space that the volume takes or is about to take of its pool.
func (v *Volume) MiB() int64 { return (max(v.Bytes, v.Grows) + 1<<20 - 1) >> 20 }

// DiskFor returns the volume as a disk to add to others, in the first free slot and with a unique serial number. Serial
// numbers can collide, because a renamed volume keeps its own while a new volume takes the old name.
func (v *Volume) DiskFor(others []Disk) Disk {
	slot := firstSlot
	for slices.ContainsFunc(others, func(d Disk) bool { return d.IsVolume() && d.Volume.Slot == slot }) {
		slot++
	}
	serial := v.Serial
	if slices.ContainsFunc(others, func(d Disk) bool { return d.IsVolume() && d.Volume.Serial == serial }) {
		serial = distinctSerial(serial, v.UUID)
	}
	return Disk{Role: DiskVolume, Path: v.Path, Format: v.Format, Bytes: v.Bytes, Volume: Attached{
		Address: v.Address, Stack: v.Stack, UUID: v.UUID, Incarnation: v.Incarnation, Serial: serial,
		Slot: slot, Pool: v.Pool,
		TrashRetention: v.TrashRetention, RestoredIn: v.RestoredIn,
	}}
}

// AttachedDisk returns the disk that an Attach of a volume adds to others.
func (o *Operation) AttachedDisk(v *Volume, others []Disk) Disk {
	d := v.DiskFor(others)
	d.Volume.ReadOnly, d.Volume.Bus = o.ReadOnly, o.Buses[v.UUID]
	return d
}

// WithBuses returns a copy of the instance whose volumes are on the buses of Operation.Buses.
func (in *Instance) WithBuses(buses map[string]string) *Instance {
	next := *in
	next.Disks = slices.Clone(in.Disks)
	for i := range next.Disks {
		if bus, ok := buses[next.Disks[i].Volume.UUID]; ok {
			next.Disks[i].Volume.Bus = bus
		}
	}
	return &next
}

// HasReadOnly reports whether a volume is attached to the instance read-only.
func (in *Instance) HasReadOnly(volume spec.Address) bool {
	return slices.ContainsFunc(in.Disks, func(d Disk) bool { return d.Volume.ReadOnly && d.Volume.Address == volume })
}

// SerialOf returns a volume's serial number in the guest that it is attached to, or else its default one.
func (st State) SerialOf(v *Volume) string {
	if in, ok := st.Instances.Get(string(v.Instance)); ok {
		for _, d := range in.Disks {
			if d.Volume.UUID == v.UUID {
				return d.Volume.Serial
			}
		}
	}
	return v.Serial
}

// IsVolume reports whether the disk is an attached volume rather than one of the instance's own.
func (d *Disk) IsVolume() bool { return d.Role == DiskVolume }

// OwnDisks returns the instance's disks other than volumes.
func (in *Instance) OwnDisks() []Disk {
	return slices.DeleteFunc(slices.Clone(in.Disks), func(d Disk) bool { return d.IsVolume() })
}

// Files returns OwnDisks plus the disks kept by an unconfirmed resize.
func (in *Instance) Files() []Disk {
	if in.Kept == nil {
		return in.OwnDisks()
	}
	return append(in.OwnDisks(), in.Kept.Disks...)
}

// AttachedVolumes returns the instance's disks that are volumes.
func (in *Instance) AttachedVolumes() []Disk {
	return slices.DeleteFunc(slices.Clone(in.Disks), func(d Disk) bool { return !d.IsVolume() })
}

func (t *transition) setVolume(next *Volume) {
	t.dropVolume(next.Address)
	t.Volumes = t.Volumes.With(string(next.Address), next)
	t.indexVolume(next, 1)
}

func (t *transition) dropVolume(address spec.Address) {
	if old, ok := t.Volumes.Get(string(address)); ok {
		t.Volumes = t.Volumes.Without(string(address))
		t.indexVolume(old, -1)
	}
}

// editVolume changes a recorded volume.
func (t *transition) editVolume(address spec.Address, edit func(*Volume)) {
	if old, ok := t.Volumes.Get(string(address)); ok {
		next := *old
		edit(&next)
		t.setVolume(&next)
	}
}

// recordAttachedVolumes records an instance's volumes as attached to it and on its host. A volume that is missing from
// the record is rebuilt from the instance's disk.
func (t *transition) recordAttachedVolumes(in *Instance) {
	for _, d := range in.AttachedVolumes() {
		next := Volume{
			Address: d.Volume.Address, Stack: d.Volume.Stack, UUID: d.Volume.UUID, Incarnation: d.Volume.Incarnation,
			Serial: d.Volume.Serial, Pool: d.Volume.Pool, Format: d.Format, Bytes: d.Bytes, CreatedAt: t.Time,
			TrashRetention: d.Volume.TrashRetention, RestoredIn: d.Volume.RestoredIn,
		}
		if old, ok := t.Volumes.Get(string(next.Address)); ok && old.UUID == next.UUID {
			next = *old
		}
		if t.Level >= levelAdoption && next.Pool.Dir() != d.Volume.Pool.Dir() { // The record has missed a move.
			next.Pool = d.Volume.Pool
		}
		next.Format = cmp.Or(d.Format, next.Format)
		if next.Image == nil && d.Volume.Boot && in.IsVolumeBacked() &&
			(in.BootImage.Address != "" || len(in.BootImage.Properties) > 0) {
			next.Image = in.BootImage
		}
		next.Host, next.Path, next.Instance = in.Host, d.Path, in.Address
		t.setVolume(&next)
		t.Trash = t.Trash.Without(next.UUID) // an outdated record may have the volume in the trash
		if lives, _ := t.Lives.Get(string(next.Address)); lives < next.Incarnation {
			t.Lives = t.Lives.With(string(next.Address), next.Incarnation)
		}
	}
}

// releaseVolumes marks all volumes of an instance as detached.
func (t *transition) releaseVolumes(instance spec.Address) {
	for _, v := range t.volumesOf(instance) {
		t.editVolume(v.Address, func(v *Volume) { v.Instance = "" })
	}
}

func (t *transition) volumesOf(instance spec.Address) []*Volume {
	var list []*Volume
	prefix := string(instance) + keySep
	for key := range t.index.attached.Prefix(prefix) {
		if v, ok := t.Volumes.Get(key[len(prefix):]); ok {
			list = append(list, v)
		}
	}
	return list
}

// hasLocalVolumes reports whether a host has volumes in a pool that is not shared.
func (t *transition) hasLocalVolumes(host spec.Address) bool {
	for _, v := range t.Volumes.All() {
		if v.Host == host && !v.Pool.Shared {
			return true
		}
	}
	return false
}

// syncVolumes is the part of syncWithSpec for volumes.
func (t *transition) syncVolumes() {
	for _, v := range t.Volumes.All() {
		want := t.Desired.Index.Volumes[v.Address]
		if shared := t.isPoolShared(v.Pool); want != nil &&
			(want.TrashRetention != v.TrashRetention || shared != v.Pool.Shared) {
			t.editVolume(v.Address, func(v *Volume) { v.TrashRetention, v.Pool.Shared = want.TrashRetention, shared })
		}
	}
}

// moveVolumes renames volumes whose new address is free.
func (t *transition) moveVolumes(m spec.Moved) {
	names := map[spec.Address]spec.Address{}
	for _, v := range t.Volumes.All() {
		to := m.Now(v.Address)
		if _, taken := t.Volumes.Get(string(to)); to != v.Address && !taken {
			names[v.Address] = to
		}
	}
	t.renameVolumes(names)
}

// renameVolumes renames volumes and the references to them in instances and operations.
func (t *transition) renameVolumes(names map[spec.Address]spec.Address) {
	if len(names) == 0 {
		return
	}
	rename := func(a *spec.Address) {
		if to, ok := names[*a]; ok {
			*a = to
		}
	}
	now := func(a spec.Address) spec.Address { return cmp.Or(names[a], a) }
	t.Volumes = rebuildMap(t.Volumes, func(v *Volume) string { rename(&v.Address); return string(v.Address) })
	t.followInstances()
	t.Snapshots = rebuildMap(t.Snapshots, func(s *DiskSnapshot) string { rename(&s.Volume); return string(s.Address) })
	t.rewriteTables(func(in *Instance) {
		in.Disks, in.Setup = slices.Clone(in.Disks), in.Setup.renamed(now)
		for i := range in.Disks {
			rename(&in.Disks[i].Volume.Address)
		}
	}, func(op *Operation) {
		op.Setup = op.Setup.renamed(now)
		if op.Volume != nil {
			v := *op.Volume
			rename(&v.Address)
			op.Volume = &v
		}
		if op.Backup != nil && op.Backup.Released != nil && op.Backup.Released.Volume != nil {
			was := op.Backup.Released // rewriteTables has copied it.
			was.Volume = new(*was.Volume)
			rename(&was.Volume.Address)
			rename(&was.Guest.Address)
		}
	}, nil)
}
