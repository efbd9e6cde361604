package journal

import (
	"cmp"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
)

// MovedPart is a part of a snapshot, and the copy that an attempt to move it makes.
type MovedPart struct {
	state.SnapshotPart
	Position  int // among the snapshot's parts
	To        disk.Ref
	StaysBase bool // the copy gets a seal, so that a disk can go back to it instantly
}

// Copy describes the copy in the form that the record takes.
func (p MovedPart) Copy() state.Disk {
	d := p.Disk
	d.Path, d.Format = p.To.Path(), disk.TraitsOf(p.To.Pool).Format
	return d
}

// MovedParts returns the parts that a move of a snapshot copies, with the names of an attempt.
func (j Journal) MovedParts(token string) (all []MovedPart) {
	s := j.Op.Move.Snapshot
	for _, n := range j.Op.Move.Moving(j.Op.To) {
		p, pool := MovedPart{SnapshotPart: s.AllParts()[n], Position: n}, j.Op.Move.Pools[n]
		owner, format := p.Disk.OwnerUUID(), pool.Traits().Format
		name := disk.WithFormat(disk.PartName(cmp.Or(s.UUID, owner), token, n), format)
		p.StaysBase = p.IsBase() && pool.Traits().Overlays
		switch {
		case p.StaysBase:
			name = disk.OverlayName(p.Disk, n, 0, token)
		case s.IsImage():
			name = disk.WithFormat(disk.SnapshotName(owner, token), format)
		}
		p.To = disk.Named(j.Op.To, disk.HostPool(pool), name)
		all = append(all, p)
	}
	return all
}

func (j Journal) movedPartFiles(token string, stage Stage) (files []File) {
	for _, p := range j.MovedParts(token) {
		if p.StaysBase {
			files = append(files, sealFile(p.To, p.Seal))
		}
		files = append(files, newFile(p.To, p.Copy(), stage, Labelled))
	}
	return files
}

func sealFile(base disk.Ref, token string) File {
	return newFile(base.Seal(token), state.Disk{Role: "scratch", Format: disk.FileFormat}, Intended, 0)
}
