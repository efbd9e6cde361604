package state

import (
	"cmp"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// SnapshotMove is what a MoveSnapshot works on. It is brought up to date when the operation starts.
type SnapshotMove struct {
	Snapshot *DiskSnapshot `json:"snapshot"`
	Pools    []Pool        `json:"pools"` // where each of its AllParts is to lie, on Operation.To
}

// Moving returns the positions of the parts that a move to a host copies.
func (m *SnapshotMove) Moving(to spec.Address) (positions []int) {
	for n, p := range m.Snapshot.AllParts() {
		if PoolKey(m.Snapshot.Host, p.Pool) != PoolKey(to, m.Pools[n]) {
			positions = append(positions, n)
		}
	}
	return positions
}

// AsItIs returns the move that keeps each part of a snapshot in the pool of the same name.
func (s *DiskSnapshot) AsItIs() *SnapshotMove {
	m := &SnapshotMove{Snapshot: s}
	for _, p := range s.AllParts() {
		m.Pools = append(m.Pools, p.Pool)
	}
	return m
}

// HomeOf returns the host of a snapshot's guest or volume, and the move that brings the snapshot into the pools of its
// disks. The host is "" if that guest or volume is gone.
func (st State) HomeOf(s *DiskSnapshot) (spec.Address, *SnapshotMove) {
	m := s.AsItIs()
	if v, ok := st.Volumes.Get(string(s.Volume)); ok && v.UUID == s.UUID {
		m.Pools[0] = v.Pool
		if in, ok := st.Instances.Get(string(v.Instance)); ok {
			return in.Host, m
		}
		return v.Host, m
	}
	in, ok := st.Instances.Get(string(s.Instance))
	if !ok || s.UUID != in.UUID && (s.UUID != "" || s.At.Before(in.CreatedAt)) {
		return "", m
	}
	disks := in.BackedUpDisks()
	for n, p := range s.AllParts() {
		at := slices.IndexFunc(disks, func(d NamedDisk) bool {
			return d.Volume.UUID == p.Of.Volume && (d.IsVolume() || d.Name == p.Of.Name)
		})
		if at >= 0 {
			m.Pools[n] = in.PoolOf(disks[at].Disk)
		} else if !p.Pool.Shared && in.Host != s.Host { // The local parts of a snapshot are all on one host.
			m.Pools[n] = in.Pool
		}
	}
	return in.Host, m
}

// IsLeftBehind reports whether a snapshot lies elsewhere than the disks of its guest or volume. A template is not meant
// to be with them.
func (st State) IsLeftBehind(s *DiskSnapshot) bool {
	host, m := st.HomeOf(s)
	return host != "" && len(m.Moving(host)) > 0 && !st.IsTemplate(s)
}

// IsTemplate reports whether a snapshot is an image that a block or a cloud client keeps.
func (st State) IsTemplate(s *DiskSnapshot) bool {
	return s.IsImage() && (s.needsBlock() || st.IsOfClient(s))
}

// IsOfClient reports whether a cloud client has asked for a snapshot.
func (st State) IsOfClient(s *DiskSnapshot) bool {
	_, hasObject := st.Objects.Get(string(s.Address))
	return hasObject || st.OwnedByAPI(s.Address.Tenant())
}

// withCurrentHome returns a pending MoveSnapshot with the files that its snapshot has now, and with the host that its
// guest has really reached. It moves nothing if the snapshot is gone.
func (t *transition) withCurrentHome(op *Operation) *Operation {
	if op.Action != MoveSnapshot {
		return op
	}
	op = new(*op)
	s := t.sameSnapshot(op.Move.Snapshot)
	if s == nil {
		op.Move = op.Move.Snapshot.AsItIs()
		op.From, op.To = op.Move.Snapshot.Host, op.Move.Snapshot.Host
		return op
	}
	op.From, op.Move = s.Host, s.AsItIs()
	if !op.Named {
		op.To, op.Move = t.HomeOf(s)
		op.To = cmp.Or(op.To, s.Host)
	}
	return op
}

// sameSnapshot returns the recorded snapshot that an earlier description is of, or nil.
func (st State) sameSnapshot(was *DiskSnapshot) *DiskSnapshot {
	if s, ok := st.Snapshots.Get(string(was.Address)); ok && s.IsSameAs(was) {
		return s
	}
	return nil
}

// checkSnapshotMove lets one snapshot at a time leave a host, so that guests get most of its link.
func (t *transition) checkSnapshotMove(op *Operation) *Refusal {
	if op.Action != MoveSnapshot || len(op.Move.Moving(op.To)) == 0 {
		return nil
	}
	if mode := t.HostMode(op.To); mode == "" || mode == spec.ModeFenced {
		return refuse(WrongPhase, "%s is fenced, or not in the spec", op.To)
	}
	for _, other := range t.Running() {
		if other.Action == MoveSnapshot && other.From == op.From {
			return refuse(LimitReached, "%s is leaving %s", other.Subject(), op.From)
		}
	}
	return nil
}

// recordSnapshotMove gives a snapshot its copies, and the trash the old files. If the snapshot was discarded or renamed
// meanwhile, the trash gets the copies.
func (t *transition) recordSnapshotMove(op *Operation, moved *DiskSnapshot) {
	if op.Action != MoveSnapshot || moved == nil {
		return
	}
	was, host := op.Move.Snapshot, t.currentAddress(moved.Host)
	spent, spentOn := moved.AllParts(), host
	if s := t.sameSnapshot(was); s != nil && s.HasFilesOf(was) {
		next := *s
		next.Host, next.Pool, next.Disk, next.Parts = host, moved.Pool, moved.Disk, moved.Parts
		next.FileBytes, next.Checksum, next.FirstFile = moved.FileBytes, moved.Checksum, moved.FirstFile
		t.Snapshots = t.Snapshots.With(string(s.Address), &next)
		t.keepStopOfSnapshot(s, &next)
		spent, spentOn = s.AllParts(), s.Host
	}
	for _, n := range op.Move.Moving(op.To) {
		t.trashSpentPart(was.Address, spentOn, spent[n])
	}
}

// keepStopOfSnapshot carries a recorded stop, which knows a snapshot by its file, over to the new one.
func (t *transition) keepStopOfSnapshot(was, now *DiskSnapshot) {
	if stop, ok := t.StoppedDisks.Get(was.Disk.Path); ok {
		t.StoppedDisks = t.StoppedDisks.With(now.Disk.Path, stop)
	}
}

// HasFilesOf reports whether two descriptions of a snapshot name the same files.
func (s *DiskSnapshot) HasFilesOf(other *DiskSnapshot) bool {
	return slices.EqualFunc(s.AllParts(), other.AllParts(), func(a, b SnapshotPart) bool { return a.Disk.Path == b.Disk.Path })
}
