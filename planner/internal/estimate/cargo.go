package estimate

import (
	"cmp"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// cargo is what one operation copies, in bytes.
type cargo struct {
	host           spec.Address // where its guest is
	disks, largest int64
	memory         int64
	holes          int64 // that QEMU visits without sending them
	limit          int64 // of a backup, in bytes/s; 0: none
	isRelayed      bool  // it crosses the controller's link

	comparing time.Duration // before anything is copied
	rewriting time.Duration // afterwards
}

func (c *cargo) bytes() int64 { return c.disks + c.memory }

func (c *cargo) addDisk(bytes int64) { c.disks, c.largest = c.disks+bytes, max(c.largest, bytes) }

// meter measures cargo by what disks and memory were seen to hold.
type meter struct {
	st    state.State
	seen  *observed.Fleet
	bases map[string][]state.Base // see state.State.BasesByLineage; without it, only the files of disks count
}

func (m meter) cargoOf(op *state.Operation) (c cargo) {
	switch {
	case op.Action == state.CopyShelvedImages, op.Kind == state.Unshelve:
		if s, shelved := m.st.Shelved.Get(string(op.Instance)); shelved {
			for _, image := range s.Images {
				c.addDisk(cmp.Or(image.FileBytes, image.Disk.Bytes))
			}
		}
	case op.Action == state.MoveSnapshot:
		for _, n := range op.Move.Moving(op.To) {
			part := op.Move.Snapshot.AllParts()[n]
			c.addDisk(cmp.Or(part.UsedBytes(), part.Of.Bytes))
		}
	case op.Backup != nil && op.IsBackup():
		return m.backupCargo(op)
	case op.Backup != nil && op.Action != state.TendBackups && len(op.Backup.IDs) == 1:
		return m.restoreCargo(op.Backup)
	case op.SourceSnapshot() != nil:
		c.addDisk(m.snapshotBytes(op))
	case op.Backup != nil && op.Kind != state.DiscardBackups && op.Kind != state.HoldBackups && op.Kind != state.ReleaseBackups:
		c.addDisk(m.storedBytes(op.Backup))
	case op.Action == state.MoveDisks && op.Volume != nil:
		c.addDisk(m.heldBy(op.Volume))
	case op.Snapshot != nil && op.Snapshot.Volume != "":
		if v, ok := m.st.Volumes.Get(string(op.Snapshot.Volume)); ok && !v.Pool.Traits().InstantSnapshots &&
			op.Snapshot.Overlaid == "" {
			c.addDisk(m.heldBy(v))
		}
	case op.Action != state.Create:
		if in, ok := m.st.Instances.Get(string(op.Instance)); ok {
			return m.guestCargo(op, in)
		}
	}
	return c
}

func (m meter) guestCargo(op *state.Operation, in *state.Instance) cargo {
	c := cargo{host: in.Host}
	if op.Action == state.Migrate && op.Kind == state.Live {
		c.memory = int64(float64(in.Size.MemoryMiB*mib) * memoryFill)
		// Huge pages, which Usage leaves out, never count as resident.
		if resident := m.seen.ResidentMiB[in.UUID]; resident > 0 && in.Size.Usage().MemoryMiB > 0 {
			most := in.Size.MemoryMiB * mib
			if in.VirtType == "qemu" { // An emulator also holds translated code, which can outgrow its guest.
				most = c.memory
			}
			c.memory = min(max(resident-qemuMiB, resident/16)*mib, most)
		}
	}
	if op.OntoReplica && op.Kind == state.Live {
		c.rewriting = Rewrite(m.st, m.seen, in, op.To)
	}
	if op.Compares {
		c.comparing = Comparison(m.st, m.seen, in)
	}
	verdict := cmp.Or(m.seen.Verdicts[in.UUID], &observed.Verdict{})
	virtual, merges := int64(0), false
	for i, d := range in.Disks {
		if d.Borrowed || !copies(op, in, i) {
			continue
		}
		layers := verdict.Allocated[d.Path]
		switch {
		case len(layers) == 0:
			layers = []int64{m.held(in.Hosted(d))}
		case op.Kind == state.Live && slices.Contains(verdict.Preallocated, d.Path):
			layers = []int64{d.Bytes}
		case op.Action == state.Migrate && in.Found == nil && m.bases[in.Hosted(d).Lineage()] == nil: // The destination gets the image by itself.
			layers = layers[:1]
		}
		var bytes int64
		for _, layer := range layers {
			bytes = min(bytes+layer, d.Bytes)
		}
		if op.OntoReplica {
			bytes, layers = m.difference(in, d, bytes), nil
		}
		c.addDisk(bytes)
		virtual, merges = virtual+d.Bytes, merges || len(layers) > 1
		if d.Format == "raw" {
			c.holes += d.Bytes - bytes
		}
	}
	if merges {
		c.holes = virtual - c.disks
	}
	return c
}

// difference returns how many of the bytes that a disk holds are sent by a move onto the guest's replica.
func (m meter) difference(in *state.Instance, d state.Disk, bytes int64) int64 {
	r := m.st.ReplicaOf(in)
	switch {
	case r == nil || r.Copy.DiskOf(d.Path) == nil || r.Copy.Mark == "":
		return bytes
	case in.Stopped:
		return 0
	}
	return min(bytes, max(0, int64(m.seen.At.Sub(r.Copy.At).Seconds()))*changesPerSecond)
}

// copies reports whether an operation copies the disk at a position.
func copies(op *state.Operation, in *state.Instance, i int) bool {
	switch d := in.Disks[i]; {
	case d.Role == "config":
		return false
	case op.Action == state.Migrate:
		return !op.Kind.FromDead() && in.Travels(d) && !(op.Reverts && in.IsKeptByMigration(d))
	case op.Action == state.MoveDisks:
		return slices.Contains(in.DisksOutside(op.Pool), i)
	case op.Action == state.Shelve, op.Kind == state.Revertible:
		return !d.IsVolume()
	case !op.IsSnapshot():
		return op.IsBackup()
	case op.Kind == state.OfDisks:
		return slices.ContainsFunc(in.BackedUpDisks(), func(named state.NamedDisk) bool {
			return named.Index == i && op.Snapshot.Takes(named.Name) && !op.Snapshot.Overlays(named.Name)
		}) && !in.PoolOf(d).Traits().InstantSnapshots
	default:
		return d.Boots()
	}
}

// held returns the bytes that a disk holds. One that wasn't measured counts as full.
func (m meter) held(f state.HostedDisk) int64 {
	written := m.seen.Written
	if h := m.seen.Hosts[f.Host]; h != nil && !f.Pool.Shared {
		written = h.Written
	}
	if writtenMiB, known := written[f.Disk.Path]; known && f.Pool.Traits().Thin {
		for _, base := range m.bases[f.Lineage()] {
			writtenMiB += base.Used / mib
		}
		return min(writtenMiB*mib, f.Disk.Bytes)
	}
	return f.Disk.Bytes
}

func (m meter) heldBy(v *state.Volume) int64 {
	return m.held(state.HostedDisk{Host: v.Host, Pool: v.Pool, Disk: state.Disk{Path: v.Path, Bytes: v.Bytes}})
}

// snapshotBytes returns the bytes that an operation copies from a snapshot.
func (m meter) snapshotBytes(op *state.Operation) (bytes int64) {
	s := op.SourceSnapshot()
	for _, part := range s.AllParts() {
		if !m.st.GoesBackTo(op, part) {
			taken := state.Disk{Path: part.Of.Path, FirstPath: part.Disk.FirstPath, Bytes: part.Of.Bytes}
			bytes += cmp.Or(part.Of.FileBytes, m.held(state.HostedDisk{Host: s.Host, Pool: part.Pool, Disk: taken}))
		}
	}
	return bytes
}

// storedBytes returns the bytes that a restore or a verification of backups reads.
func (m meter) storedBytes(job *state.BackupJob) (bytes int64) {
	counted := map[string]bool{}
	for _, id := range job.IDs {
		for b, ok := m.st.Backups.Get(id); ok && !counted[b.ID]; b, ok = m.st.Backups.Get(b.Parent) {
			counted[b.ID] = true
			for _, d := range b.Disks {
				bytes += d.FileBytes
			}
		}
	}
	return bytes
}
