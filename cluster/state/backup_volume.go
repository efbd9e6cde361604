package state

import (
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// A volume is backed up like an instance that has only this disk: Backup.Instance and Backup.UUID are the volume's. The
// operation has Operation.Volume, and gets its Instance as one of the kind OfDisks does.

// AsInstance returns an instance without a domain that stands for the volume.
func (v *Volume) AsInstance() *Instance {
	return &Instance{
		Address: v.Address, Name: v.Serial, UUID: v.UUID, Host: v.Host, Pool: v.Pool, CreatedAt: v.CreatedAt,
		Disks: []Disk{v.DiskFor(nil)}, RestoredIn: v.RestoredIn,
	}
}

// BackupSubject returns the instance at an address, or the volume there as one.
func (st State) BackupSubject(a spec.Address) (*Instance, bool) {
	if v, ok := st.Volumes.Get(string(a)); ok && !v.Making {
		return v.AsInstance(), true
	}
	return st.Instances.Get(string(a))
}

// WithoutVolumes returns a copy of the instance that lacks the volumes with these UUIDs.
func (in *Instance) WithoutVolumes(uuids []string) *Instance {
	c := *in
	c.Disks = slices.DeleteFunc(slices.Clone(in.Disks), func(d Disk) bool {
		return d.IsVolume() && slices.Contains(uuids, d.Volume.UUID)
	})
	return &c
}
