package state

import (
	"fmt"
	"slices"
	"strings"
)

// BackupPart is one qcow2 file of a disk in a backup.
type BackupPart struct {
	// Stem is the name of the file without its prefix and its endings. It begins with the ID of the attempt that has
	// written the file, which is that of the backup unless this was interrupted.
	Stem string `json:"stem"`
	// Outside this range of the disk, the file has no clusters but those that a later part hides.
	Offset int64 `json:"offset,omitempty"`
	End    int64 `json:"end"`
	// These are as in a BackupDisk.
	FileBytes   int64  `json:"file_bytes"`
	StoredBytes int64  `json:"stored_bytes"`
	Digest      string `json:"digest"`
	Sums        string `json:"sums,omitempty"`
}

// IsPlain is like BackupDisk.IsPlain.
func (p BackupPart) IsPlain() bool { return strings.HasPrefix(p.Digest, PieceDigestPrefix) }

// DiskStem returns the stem of the only file of the n-th disk of a backup, counted from 0.
func DiskStem(id string, n int) string { return fmt.Sprintf("%s.%d", id, n) }

// NextStem returns the stem of the next of several files that an attempt writes for its n-th disk, given those that it
// has written.
func NextStem(id string, n int, written []string) string {
	for number := 1; ; number++ {
		if stem := fmt.Sprintf("%s-%03d", DiskStem(id, n), number); !slices.Contains(written, stem) {
			return stem
		}
	}
}

// PartsOf returns the files of the n-th disk, the oldest first. The caller must not modify them.
func (b *Backup) PartsOf(n int) []BackupPart {
	d := &b.Disks[n]
	if len(d.Parts) > 0 {
		return d.Parts
	}
	return []BackupPart{{
		Stem: DiskStem(b.ID, n), End: d.Bytes, FileBytes: d.FileBytes, StoredBytes: d.StoredBytes, Digest: d.Digest,
		Sums: d.Sums,
	}}
}

// SetParts is the inverse of PartsOf.
func (b *Backup) SetParts(n int, parts []BackupPart) {
	d := &b.Disks[n]
	d.Parts, d.FileBytes, d.StoredBytes, d.Digest, d.Sums = parts, 0, 0, "", ""
	for _, p := range parts {
		d.FileBytes, d.StoredBytes = d.FileBytes+p.FileBytes, d.StoredBytes+p.StoredBytes
	}
	if len(parts) == 1 && parts[0].Stem == DiskStem(b.ID, n) {
		d.Parts, d.Digest, d.Sums = nil, parts[0].Digest, parts[0].Sums
	}
}

// Stems returns those of the files of all disks.
func (b *Backup) Stems() (all []string) {
	for n := range b.Disks {
		all = append(all, StemsOf(b.PartsOf(n))...)
	}
	return all
}

// StemsOf returns the stem of each part.
func StemsOf(parts []BackupPart) (all []string) {
	for _, p := range parts {
		all = append(all, p.Stem)
	}
	return all
}

// HasParts reports whether a disk has Parts.
func (b *Backup) HasParts() bool {
	return slices.ContainsFunc(b.Disks, func(d BackupDisk) bool { return len(d.Parts) > 0 })
}

// TakesBackupParts reports whether all members know of parts, and of unfinished backups.
func (st State) TakesBackupParts() bool { return !st.isBelow(levelDefaults) }
