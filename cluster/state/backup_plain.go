package state

import (
	"slices"
	"strings"
)

// PieceDigestPrefix begins a checksum that a host can compute by itself, from the SHA-256 of each piece of a file.
const PieceDigestPrefix = "sha256-pieces:"

// IsPlain reports whether the disk is stored as a qcow2 file that its host has written, and can open and check.
func (d BackupDisk) IsPlain() bool { return strings.HasPrefix(d.Digest, PieceDigestPrefix) }

// IsPlain reports whether the backup has plain files; see BackupDisk.IsPlain.
func (b *Backup) IsPlain() bool { return slices.ContainsFunc(b.Disks, BackupDisk.IsPlain) }
