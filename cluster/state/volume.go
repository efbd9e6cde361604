package state

import (
	"slices"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// Volume is the record of a disk that outlives the instances that it is attached to.
type Volume struct {
	Address        spec.Address  `json:"address"`
	Stack          string        `json:"stack"`
	UUID           string        `json:"uuid"`
	Incarnation    uint32        `json:"incarnation"`
	Serial         string        `json:"serial"` // what the guest sees; see VolumeSerial
	Host           spec.Address  `json:"host"`   // where the file is; any host for a shared pool
	Pool           Pool          `json:"pool"`
	Path           string        `json:"path"` // recorded, never derived
	Format         string        `json:"format"`
	Bytes          int64         `json:"bytes"`              // virtual size
	Grows          int64         `json:"grows,omitempty"`    // the size that it is about to have
	Instance       spec.Address  `json:"instance,omitempty"` // that has it; "" for none
	Making         bool          `json:"making,omitempty"`   // its file isn't there yet
	CreatedAt      time.Time     `json:"created_at,omitzero"`
	TrashRetention time.Duration `json:"trash_retention"`
}

// DiskVolume is the role of a volume among the disks of an instance.
const DiskVolume = "volume"

// Attached says of a disk which volume it is: all that the volume's record is rebuilt from when it is lost.
type Attached struct {
	Address        spec.Address  `json:"address"`
	Stack          string        `json:"stack,omitempty"`
	UUID           string        `json:"uuid"`
	Incarnation    uint32        `json:"incarnation"`
	Serial         string        `json:"serial"`
	Slot           int           `json:"slot"` // the disk's place in the guest, from 0: its letter
	Pool           Pool          `json:"pool"`
	TrashRetention time.Duration `json:"trash_retention,omitempty"`
}

// firstSlot is the first place that volumes have in a guest. Those before belong to the instance's own disks, so that
// no letter changes when one of these comes or goes.
const firstSlot = 4

// serialLength is what a virtio disk has room for.
const serialLength = 20

// VolumeSerial is what a guest finds a volume by, under /dev/disk/by-id: its name, or when that doesn't do as much of
// it as there is room for with the first 8 digits of its UUID.
func VolumeSerial(name, uuid string) string {
	plain := make([]byte, 0, len(name))
	for _, r := range name {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '-' || r == '_' {
			plain = append(plain, byte(r))
		}
	}
	// by an instance's own disks
	taken := slices.Contains([]string{"root", "swap", "config", "ephemeral0", DiskRescue}, name)
	if string(plain) == name && len(plain) <= serialLength && !taken {
		return name
	}
	return distinctSerial(string(plain), uuid)
}

func distinctSerial(name, uuid string) string {
	const digits = 8
	return name[:min(len(name), serialLength-digits-1)] + "-" + uuid[:min(len(uuid), digits)]
}

// MiB is the space that the volume takes or is about to take of its pool.
func (v *Volume) MiB() int64 { return (max(v.Bytes, v.Grows) + 1<<20 - 1) >> 20 }

// DiskFor returns the volume as a disk of an instance that has these: in the first place that is free, and with a
// serial of its own. A renamed volume keeps the serial that its successor has too.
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
		TrashRetention: v.TrashRetention,
	}}
}

// SerialOf returns what the guest that has a volume finds it by, or the next one will.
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

// IsVolume tells an attached volume from the instance's own disks.
func (d *Disk) IsVolume() bool { return d.Role == DiskVolume }

// OwnDisks are the disks that belong to the instance and end with it.
func (in *Instance) OwnDisks() []Disk {
	return slices.DeleteFunc(slices.Clone(in.Disks), func(d Disk) bool { return d.IsVolume() })
}

// Files are the disks that end with the instance, those included that a resize has kept.
func (in *Instance) Files() []Disk {
	if in.Kept == nil {
		return in.OwnDisks()
	}
	return append(in.OwnDisks(), in.Kept.Disks...)
}

// AttachedVolumes are the disks of the instance that outlive it.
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

// followVolumes records where the volumes of an instance are, and that it has them. One that the record has lost is
// known again by what the instance says of it.
func (t *transition) followVolumes(in *Instance) {
	for _, d := range in.AttachedVolumes() {
		next := Volume{
			Address: d.Volume.Address, Stack: d.Volume.Stack, UUID: d.Volume.UUID, Incarnation: d.Volume.Incarnation,
			Serial: d.Volume.Serial, Pool: d.Volume.Pool, Format: d.Format, Bytes: d.Bytes, CreatedAt: t.Time,
			TrashRetention: d.Volume.TrashRetention,
		}
		if old, ok := t.Volumes.Get(string(next.Address)); ok && old.UUID == next.UUID {
			next = *old
		}
		next.Host, next.Path, next.Instance = in.Host, d.Path, in.Address
		t.setVolume(&next)
		t.Trash = t.Trash.Without(next.UUID) // where an old record has it
		if lives, _ := t.Lives.Get(string(next.Address)); lives < next.Incarnation {
			t.Lives = t.Lives.With(string(next.Address), next.Incarnation)
		}
	}
}

// release lets go of the volumes of an instance that is no more.
func (t *transition) release(instance spec.Address) {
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

// localVolumes reports whether a host has volumes that are nowhere else.
func (t *transition) localVolumes(host spec.Address) bool {
	for _, v := range t.Volumes.All() {
		if v.Host == host && !v.Pool.Shared {
			return true
		}
	}
	return false
}

// settleVolumes takes over what the spec in force says of volumes, as far as nothing has to be done for it.
func (t *transition) settleVolumes() {
	for _, v := range t.Volumes.All() {
		want := t.Desired.Index.Volumes[v.Address]
		if shared := t.sharedNow(v.Pool); want != nil &&
			(want.TrashRetention != v.TrashRetention || shared != v.Pool.Shared) {
			t.editVolume(v.Address, func(v *Volume) { v.TrashRetention, v.Pool.Shared = want.TrashRetention, shared })
		}
	}
}

// moveVolumes renames volumes whose new address is free, also where instances have them.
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

// renameVolumes gives volumes their new addresses, also where instances have them.
func (t *transition) renameVolumes(names map[spec.Address]spec.Address) {
	if len(names) == 0 {
		return
	}
	rename := func(a *spec.Address) {
		if to, ok := names[*a]; ok {
			*a = to
		}
	}
	t.Volumes = rekeyed(t.Volumes, func(v *Volume) string { rename(&v.Address); return string(v.Address) })
	t.rewrite(func(in *Instance) {
		in.Disks = slices.Clone(in.Disks)
		for i := range in.Disks {
			rename(&in.Disks[i].Volume.Address)
		}
	}, func(op *Operation) {
		if op.Volume != nil {
			v := *op.Volume
			rename(&v.Address)
			op.Volume = &v
		}
	}, nil)
}
