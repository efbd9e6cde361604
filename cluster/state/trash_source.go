package state

import (
	"cmp"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// TrashPrefix and the Trash.Name of replaced disks can take the place of a snapshot's name in a restore, which then
// copies those disks.
const TrashPrefix = "trash."

// isRestorable reports whether a restore can copy the disks of an entry.
func (st State) isRestorable(trash *Trash) bool {
	return (trash.Newer || trash.Revertible()) && !trash.Doubted &&
		(!trash.Over(st.Time) || st.AwaitsHost(trash))
}

// TrashAsSnapshots describes the disks in the trash that a restore can copy as snapshots, by their Trash.Name.
func (st State) TrashAsSnapshots() map[string]*DiskSnapshot {
	var names []string
	entries, all := map[string][]*Trash{}, map[string]*DiskSnapshot{}
	for _, trash := range st.Trash.All() {
		if name := trash.Name(); st.isRestorable(trash) && len(trash.dataDisks()) > 0 {
			if entries[name] == nil {
				names = append(names, name)
			}
			entries[name] = append(entries[name], trash)
		}
	}
	for _, name := range names {
		all[name] = st.snapshotOfTrash(name, entries[name])
	}
	return all
}

func (st State) snapshotOfTrash(name string, entries []*Trash) *DiskSnapshot {
	slices.SortStableFunc(entries, func(a, b *Trash) int { return a.restoredPosition() - b.restoredPosition() })
	first, left, pools := entries[0], &Instance{}, []Pool(nil)
	for _, trash := range entries {
		for _, d := range trash.dataDisks() {
			left.Disks, pools = append(left.Disks, d), append(pools, trash.PoolOf(d))
		}
	}
	s := &DiskSnapshot{
		Address: spec.Address(TrashPrefix + name).In(first.Instance.Tenant()), Instance: first.Instance, Trash: name,
		UUID: first.UUID, Host: first.Host, Pool: pools[0], Disk: left.Disks[0], At: first.At, AllDisks: true,
	}
	for _, d := range left.BackedUpDisks() {
		s.Parts = append(s.Parts, SnapshotPart{Pool: pools[d.Index], Disk: d.Disk, Boot: d.Volume.Boot, Of: BackupDisk{
			Name: d.Name, Path: d.Path, FirstPath: d.FirstPath, Volume: d.Volume.UUID, Serial: d.Volume.Serial,
			Bytes: d.Bytes,
		}})
	}
	guest := st.GuestOf(first)
	if guest != nil {
		s.Instance = guest.Address
	} else if terminated, ok := st.Trash.Get(first.UUID); ok {
		guest = terminated.Was
	}
	if was := cmp.Or(first.Was, guest); was != nil {
		s.Guest = st.describeTwin(was)
		machine := *was // An entry's guest is kept without its disks.
		machine.Disks = slices.Concat(left.Disks,
			slices.DeleteFunc(slices.Clone(cmp.Or(guest, was).Disks), func(d Disk) bool { return !d.Borrowed }))
		*s.Guest = st.Shaped(*s.Guest, &machine, cmp.Or(was.Found, &Found{}).Document)
	}
	return s
}

// describeTwin returns what it takes to declare a second guest for the disks of was. It has none of the first one's
// addresses, because that may run or come back.
func (st State) describeTwin(was *Instance) *BackupGuest {
	g := &BackupGuest{
		Name: was.Name, Size: was.Nominal(), NICs: slices.Clone(was.NICs), Adopted: was.Found != nil,
		Root: st.RootImageOf(was), Properties: was.PropertiesWith(st.WantedImage(was.Image)),
		Keys: st.KeysOf(was),
	}
	for i, n := range g.NICs {
		g.NICs[i] = NIC{Name: n.Name, Network: n.Network, Model: n.Model, VLAN: n.VLAN, Slot: n.Slot}
	}
	if was.Found != nil && st.UsesUEFI(was) {
		g.Properties = spec.MergeProperties(g.Properties, map[string]string{"hw_firmware_type": "uefi"})
	}
	for device, address := range was.PCI { // The names of the NICs stand in for their MACs.
		for _, n := range was.NICs {
			device = strings.Replace(device, strings.ToLower(n.MAC), n.Name, 1)
		}
		if g.PCI == nil {
			g.PCI = map[string]string{}
		}
		g.PCI[device] = address
	}
	return g
}

// TrashOfPart returns the entry with a disk of a result of TrashAsSnapshot, or nil if that has left the trash.
func (st State) TrashOfPart(s *DiskSnapshot, p SnapshotPart) *Trash {
	for _, trash := range st.Trash.Prefix(s.UUID) {
		if trash.Name() == s.Trash && hasFile(trash.Disks, p.Disk.Path) {
			return trash
		}
	}
	return nil
}

// IsInTrash reports whether the name of a snapshot to restore stands for disks in the trash.
func IsInTrash(snapshot string) bool { return strings.HasPrefix(snapshot, TrashPrefix) }

// releaseCopied ends the hold on the entries whose disks a restore has copied, because their data is in use again.
func (t *transition) releaseCopied(op *Operation) {
	s := op.SourceSnapshot()
	if s == nil || s.Trash == "" {
		return
	}
	chosen := ParseDiskChoices(op.Backup.Disk)
	isCopied := func(d Disk) bool {
		return slices.ContainsFunc(s.Parts, func(p SnapshotPart) bool {
			return p.Disk.Path == d.Path &&
				(chosen == nil || slices.ContainsFunc(chosen, func(c DiskChoice) bool { return c.From == p.Of.Name }))
		})
	}
	for _, p := range s.Parts {
		old := t.TrashOfPart(s, p)
		if old == nil || !old.Newer || len(slices.DeleteFunc(old.dataDisks(), isCopied)) > 0 {
			continue
		}
		trash, retention := *old, spec.DefaultTrashRetention
		if in := t.GuestOf(old); in != nil {
			retention = max(retention, t.retentionOf(in, p.Disk))
		}
		trash.Newer = false
		t.extendRetention(&trash, retention)
	}
}
