package volume

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// serialOf returns the serial number that a volume has or will get. That of a new one is "" if it is made distinct.
func (l *Ledger) serialOf(v *entry) string {
	switch {
	case v.have != nil:
		return l.given.State.SerialOf(v.have)
	case v.want != nil && state.VolumeSerial(v.want.Name, "") == v.want.Name:
		return v.want.Name
	}
	return ""
}

// RefuseSerialClashes is refuseSerialClash for the volumes of a new guest.
func (l *Ledger) RefuseSerialClashes(in *spec.Instance) bool {
	return slices.ContainsFunc(in.Attach, func(at spec.Attach) bool {
		return l.refuseSerialClash(in, l.entries[at.Volume])
	})
}

// refuseSerialClash refuses a volume that is new to a guest, and has the serial number of another of its disks. Whoever
// then formats /dev/disk/by-id/virtio-NAME would erase that one.
//
// An existing volume keeps its serial number when it is renamed. So that there is a way out, the rename lets it join
// the other volume, under the distinct serial number that state.Volume.DiskFor gives it.
func (l *Ledger) refuseSerialClash(in *spec.Instance, v *entry) bool {
	if v == nil || v.want == nil || v.busy || l.holds.Has(v.want.Address) || l.given.Options.RestoreAll != nil {
		return false
	}
	serial := l.serialOf(v)
	if serial == "" || v.have != nil && v.have.Instance != "" { // It has the volume already, or can't have it.
		return false
	}
	m := plan.Message{Code: plan.CodeVolume, Address: in.Address, Source: in.Source}
	if at := slices.IndexFunc(in.Devices, func(d spec.Device) bool { return d.Disk != "" && d.Name == serial }); at >= 0 {
		m.Summary = fmt.Sprintf("%s can't have %s: %s has the serial number %s too",
			in.Address, v.want.Address, in.Devices[at], serial)
		m.Detail = []string{"Give the device block another label, or a new volume another name."}
		l.draft.Fail(m)
		v.busy = true
		return true
	}
	if have, ok := l.given.State.Instances.Get(string(in.Address)); ok && slices.Contains(have.FoundSerials(), serial) {
		m.Summary = fmt.Sprintf("%s can't have %s: one of its own disks has the serial number %s too",
			in.Address, v.want.Address, serial)
		m.Detail = []string{"Give a new volume another name. Copy an existing one into a new volume with source_volume."}
		l.draft.Fail(m)
		v.busy = true
		return true
	}
	other := l.namesake(in, v, serial)
	if other == "" {
		return false
	}
	if v.have != nil && state.VolumeSerial(v.want.Name, v.have.UUID) != serial {
		distinct := v.have.DiskFor([]state.Disk{v.have.DiskFor(nil)}).Volume.Serial
		m.Summary = fmt.Sprintf("%s finds %s under the serial number %s, because %s has %s",
			in.Address, v.want.Address, distinct, other, serial)
		l.draft.Warn(m)
		return false
	}
	m.Summary = fmt.Sprintf("%s can't have %s: %s has the serial number %s too",
		in.Address, v.want.Address, other, serial)
	m.Detail = []string{fmt.Sprintf("Write another name into the block of %s, such as name = %q.",
		v.want.Address, serial+"2")}
	l.draft.Fail(m)
	v.busy = true
	return true
}

// renamedLast moves the renamed volumes that share a serial number with another to the end. The first volume to join a
// guest keeps the serial number, and that must be the one that has it as its name.
func (l *Ledger) renamedLast(all []spec.Attach) []spec.Attach {
	var first, last []spec.Attach
	for _, at := range all {
		v := l.entries[at.Volume]
		isRenamed := v != nil && v.have != nil && v.want != nil &&
			state.VolumeSerial(v.want.Name, v.have.UUID) != v.have.Serial
		if isRenamed && !at.Boot && slices.ContainsFunc(all, func(o spec.Attach) bool {
			other := l.entries[o.Volume]
			return other != nil && other != v && l.serialOf(other) == v.have.Serial
		}) {
			last = append(last, at)
		} else {
			first = append(first, at)
		}
	}
	return append(first, last...)
}

// namesake returns the volume that has a serial number in a guest before v joins it, or "". If that one leaves the
// guest in this plan, v waits for it instead.
func (l *Ledger) namesake(in *spec.Instance, v *entry, serial string) spec.Address {
	isBefore := true
	for _, at := range l.renamedLast(bootFirst(in.Attach)) {
		other := l.entries[at.Volume]
		isBefore = isBefore && other != v
		if other != nil && other != v && l.serialOf(other) == serial &&
			(isBefore || other.have != nil && other.have.Instance == in.Address) {
			return at.Volume
		}
	}
	have, ok := l.given.State.Instances.Get(string(in.Address))
	if !ok {
		return ""
	}
	for _, d := range have.AttachedVolumes() {
		other := l.entries[d.Volume.Address]
		switch {
		case d.Volume.Serial != serial || other == nil || other == v || other.have == nil:
		case other.have.Instance == in.Address:
			return d.Volume.Address
		default:
			v.wait = append(v.wait, other.wait...)
		}
	}
	return ""
}
