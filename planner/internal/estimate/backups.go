package estimate

import (
	"cmp"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
)

// passesController reports whether the data in a store crosses the controller's link.
func passesController(store state.BackupStore) bool { return !store.InPool() || store.Key != "" }

// backupCargo measures a backup by the earlier ones of its disks, where those tell more than the disks do.
func (m meter) backupCargo(op *state.Operation) (c cargo) {
	var uuid string
	if in, ok := m.st.Instances.Get(string(op.Instance)); op.Volume != nil {
		c.addDisk(m.heldBy(op.Volume))
		uuid = op.Volume.UUID
	} else if ok {
		c, uuid = m.guestCargo(op, in), in.UUID
	}
	desired := m.st.Wanted()
	rules := desired.BackupRules(op.Subject())
	c.isRelayed = passesController(op.Backup.Store)
	c.limit = int64(desired.Spec.Backup.BandwidthOf(op.Subject(), rules)) * mib
	all := m.st.BackupsOf(uuid)
	if len(all) == 0 || rules == nil || !m.hasDisksOf(op, all[0]) {
		return c
	}
	last := all[0]
	chain, flaw := m.st.Chain(last)
	store := op.Backup.Store
	store.Host = cmp.Or(c.host, op.From)
	var changed, virtual, whole int64
	for _, d := range last.Disks {
		changed, virtual, whole = changed+d.FileBytes, virtual+d.Bytes, whole+min(chainBytes(chain, d), d.Bytes)
	}
	switch {
	case flaw != "":
	case len(chain) > 1 && m.st.ChainEnd(chain, rules, m.st.Time) == "" && !op.Backup.Full && last.Store.Same(store):
		c.disks, c.holes = min(c.disks, changed), 0
	case c.disks >= virtual && c.isRelayed: // The disks weren't measured.
		c.disks = whole
	}
	return c
}

// hasDisksOf reports whether an operation backs up the same disks as b did.
func (m meter) hasDisksOf(op *state.Operation, b *state.Backup) bool {
	if op.Volume != nil {
		return len(b.Disks) == 1 && b.Disks[0].Path == op.Volume.Path
	}
	in, ok := m.st.Instances.Get(string(op.Instance))
	return ok && slices.EqualFunc(in.BackedUpDisks(), b.Disks, func(now state.NamedDisk, was state.BackupDisk) bool {
		return now.Path == was.Path && now.Bytes <= was.Bytes
	})
}

// chainBytes adds up the files of a disk, down to its full copy.
func chainBytes(chain []*state.Backup, d state.BackupDisk) (bytes int64) {
	for _, b := range chain {
		n := slices.IndexFunc(b.Disks, d.Continues)
		if n < 0 {
			break
		}
		if bytes += b.Disks[n].FileBytes; !b.Disks[n].Incremental {
			break
		}
	}
	return bytes
}

// restoreCargo measures the files from which the chosen disks of a backup are restored.
func (m meter) restoreCargo(job *state.BackupJob) (c cargo) {
	b, ok := m.st.Backups.Get(job.IDs[0])
	if !ok {
		return c
	}
	chain, _ := m.st.Chain(b)
	isStreamed := func(link *state.Backup) bool { return !link.IsPlain() }
	chosen := state.ParseDiskChoices(job.Disk)
	for _, d := range b.Disks {
		if chosen == nil || slices.ContainsFunc(chosen, func(one state.DiskChoice) bool { return one.From == d.Name }) {
			c.addDisk(chainBytes(chain, d))
			c.isRelayed = slices.ContainsFunc(chain, isStreamed) || passesController(b.StoreNear(job.Store))
		}
	}
	return c
}
