package state

import (
	"cmp"
	"slices"
)

// chainPath identifies a disk in all backups of its chain. No two disks of a backup have the same.
func (d BackupDisk) chainPath() string { return cmp.Or(d.BasePath, d.Path) }

// BaseOf returns the disk of parent, which may be nil, to which the n-th disk of b can add its changes.
//
// That is the disk with the same path. A disk that was moved, restored or rebuilt has a new one, and takes the disk of
// its volume or name. Only a comparison of their content can tell the changes then.
func (b *Backup) BaseOf(n int, parent *Backup) (base BackupDisk, ok bool) {
	if parent == nil {
		return base, false
	}
	d := b.Disks[n]
	isOfOther := func(path string) bool {
		return path != d.Path && slices.ContainsFunc(b.Disks, func(other BackupDisk) bool { return other.Path == path })
	}
	at := slices.IndexFunc(parent.Disks, func(was BackupDisk) bool { return was.Path == d.Path })
	if at < 0 && !parent.Pinned { // People must be able to delete the backups of a lost disk.
		at = slices.IndexFunc(parent.Disks, func(was BackupDisk) bool {
			return was.Volume == d.Volume && (d.Volume != "" || was.Name == d.Name) && !isOfOther(was.Path)
		})
	}
	if at < 0 || parent.Disks[at].Bytes != d.Bytes || isOfOther(parent.Disks[at].chainPath()) {
		return base, false
	}
	return parent.Disks[at], true
}

// SharesMarksWith reports whether a bitmap that began with base, a result of BaseOf for the n-th disk, has all that
// differs from that. A file takes its bitmaps along when it is moved, and a restored or rebuilt one has none. But the
// data disks of an adopted guest are named by their order, and may have changed places.
func (b *Backup) SharesMarksWith(n int, base BackupDisk) bool {
	d := b.Disks[n]
	return d.Path == base.Path || d.Volume != "" || !b.Guest.Adopted ||
		cmp.Or(d.FirstPath, d.Path) == cmp.Or(base.FirstPath, base.Path)
}

// AddTo notes that the n-th disk of b has only its changes since its BaseOf in parent.
func (b *Backup) AddTo(n int, parent *Backup) {
	base, _ := b.BaseOf(n, parent)
	d := &b.Disks[n]
	b.Parent, d.Incremental = parent.ID, true
	if base.chainPath() != d.Path {
		d.BasePath = base.chainPath()
	}
}

// HasMovedDisk reports whether a disk has a BasePath.
func (b *Backup) HasMovedDisk() bool {
	return slices.ContainsFunc(b.Disks, func(d BackupDisk) bool { return d.BasePath != "" })
}

// dropSums removes what a record below levelDrift can't keep of comparisons. A scan may find that in a manifest.
func (b *Backup) dropSums() {
	b.Disks = slices.Clone(b.Disks)
	for n := range b.Disks {
		b.Disks[n].Sums, b.Disks[n].Compared = "", false
	}
}
