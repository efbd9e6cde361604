package state

import (
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// NamedDisk is a disk of an instance with the name that it has in backups.
type NamedDisk struct {
	Name  string
	Index int // in Instance.Disks
	Disk
}

// BackedUpDisks returns the disks that hold the guest's data. They are called root, ephemeral, data1, data2 and so on,
// or by the address of their volume.
func (in *Instance) BackedUpDisks() (all []NamedDisk) {
	data := 0
	for i, d := range in.Disks {
		switch {
		case d.CDROM, d.Borrowed:
		case d.IsVolume():
			all = append(all, NamedDisk{string(d.Volume.Address.Local()), i, d})
		case d.Role == DiskData:
			data++
			all = append(all, NamedDisk{DiskData + strconv.Itoa(data), i, d})
		case d.Role == "root", d.Role == "ephemeral":
			all = append(all, NamedDisk{d.Role, i, d})
		}
	}
	return all
}

// UncopiedDevices names the guest's disks and folders of its host, which no snapshot or backup holds. It may return "".
func (in *Instance) UncopiedDevices() string {
	var names []string
	for _, d := range in.Setup.OrNone().Devices {
		if d.USB == "" {
			names = append(names, d.String())
		}
	}
	return strings.Join(names, " and ")
}

// AsBackup returns the snapshot as a backup. It is in no store.
func (s *DiskSnapshot) AsBackup() *Backup {
	b := &Backup{ID: string(s.Address), Instance: s.Instance, UUID: s.UUID, At: s.At}
	for _, p := range s.AllParts() {
		b.Disks = append(b.Disks, p.Of)
		if p.Image != nil && (p.Boot || p.Of.Name == "root") {
			b.Guest.Properties = p.Image.Properties
		}
	}
	if s.Guest != nil {
		b.Guest = *s.Guest
	}
	return b
}

// trashRestoredOver moves the disks that a restore or its revert has replaced to the trash. Each gets an entry of its
// own, because their pools may differ. A revert knows them by their IDs; see Trash.Revertible.
func (t *transition) trashRestoredOver(op *Operation, in *Instance, old []Disk) {
	parts := 0
	if t.Level >= levelIdentity {
		parts = len(old)
	}
	for i, d := range old {
		id := in.UUID + "-" + op.ID
		if d.Role != "root" {
			id += "-" + strconv.Itoa(i)
		}
		t.Trash = t.Trash.With(id, &Trash{
			ID: id, Instance: in.Address, UUID: in.UUID, Host: in.Host, Pool: in.PoolOf(d), Disks: []Disk{d},
			Operation: op.ID, At: t.Time, Expires: t.Time.Add(max(in.TrashRetention, t.volumeRetention(d))),
			Parts: parts, PoolLost: op.Recovery.Relocates(d),
			Newer: t.Level >= levelFailover && op.Kind == RestoreElsewhere,
		})
	}
}

// leavesRevertibleDisks reports whether an operation gives a guest other disks than those on its dead host, in a way
// that a revert can undo.
func (t *transition) leavesRevertibleDisks(op *Operation) bool {
	return op.Kind == RestoreElsewhere || op.Kind == RebuildElsewhere && t.Level >= levelFailover
}

// trashRestoredElsewhere moves to the trash the disks that an instance no longer uses after a restore or a rebuild on
// another host. The disks with its data can be reverted to, should their host come back.
func (t *transition) trashRestoredElsewhere(op *Operation, built *Instance) {
	in, ok := t.Instances.Get(string(op.Instance))
	if !ok || built == nil || !t.leavesRevertibleDisks(op) {
		return
	}
	rest, data := *in, []Disk(nil)
	rest.Disks = nil
	for _, d := range in.Disks {
		switch {
		case slices.ContainsFunc(built.Disks, func(now Disk) bool { return now.Path == d.Path }):
		case slices.ContainsFunc(in.BackedUpDisks(), func(named NamedDisk) bool { return named.Disk == d }):
			data = append(data, d)
		default:
			rest.Disks = append(rest.Disks, d)
		}
	}
	t.trashRestoredOver(op, in, data)
	if len(rest.Files()) > 0 {
		t.trashLeftDisks(op, &rest)
	}
}

// AwaitsHost reports whether an entry outlasts its retention, because a revert can't fetch it from its fenced host.
// Only entries of levelIdentity do, and all that a Resolve has discarded unseen. A replica that was given up outlasts
// it while its guest's own disks may be lost.
func (st State) AwaitsHost(trash *Trash) bool {
	if trash.Purged == nil && st.mayBeOnlyCopy(trash) {
		return true
	}
	if trash.Parts == 0 && !trash.IsFromResolve() || trash.Pool.Shared || trash.Purged != nil || st.Desired == nil {
		return false
	}
	in, exists := st.Instances.Get(string(trash.Instance))
	return st.isAway(trash.Host) && exists && in.UUID == trash.UUID
}

// isAway reports whether a host is fenced. From levelDrift on it also is until it has returned to the fleet, and until
// a takeover has read it, because an outdated record drops the proof of a fence.
func (st State) isAway(host spec.Address) bool {
	mode := st.HostMode(host)
	if mode == "" || mode == spec.ModeFenced || st.Level < levelDrift {
		return mode == spec.ModeFenced
	}
	h, known := st.Hosts.Get(string(host))
	return known && h.Unread || st.HostFencing(host).Switched
}

// renewAwaitingTrash starts the retention anew for the entries whose host is no longer fenced, and again when their
// wait is over.
func (t *transition) renewAwaitingTrash(before State) {
	for id, old := range before.Trash.All() {
		if !before.AwaitsHost(old) {
			continue
		}
		trash, ok := t.Trash.Get(id)
		if !ok || t.Desired.host(trash.Host) == nil {
			continue
		}
		in, _ := before.Instances.Get(string(old.Instance))
		wasOnlySuspect := old.IsReplica() && !before.isAway(in.Host) && before.HostFencing(in.Host).Stage != HostUp
		isUnfenced := before.HostMode(old.Host) == spec.ModeFenced && t.HostMode(trash.Host) != spec.ModeFenced
		if wasOnlySuspect || t.AwaitsHost(trash) && !isUnfenced {
			continue
		}
		retention := max(in.TrashRetention, t.volumeRetention(trash.Disks[0]))
		if trash.IsFromResolve() {
			retention = max(retention, spec.DefaultTrashRetention)
		}
		t.extendRetention(new(*trash), retention)
	}
}

// recordRestore gives restored volumes their new files.
func (t *transition) recordRestore(op *Operation) {
	if in, ok := t.Instances.Get(string(op.Instance)); ok && (op.Kind == Restore || op.Recovery.LeavesPool()) {
		t.recordAttachedVolumes(in)
	}
}
