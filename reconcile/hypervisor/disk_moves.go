package hypervisor

import "context"

// DiskMoves gives the disks of a domain other files, and prepares a domain that novaplan didn't make for another host.
type DiskMoves interface {
	// MirrorDisk copies a disk of an active domain, with its backing files, into a volume, and returns once that is in
	// step. The guest's writes then go to both files until PivotDisk or Domains.EndCopy. If that mirror exists, it only
	// waits. It returns ErrState if the domain is off, and ErrAborted if the mirror ends early.
	MirrorDisk(ctx context.Context, uuid string, m Mirror, progress func(JobProgress)) error
	// PivotDisk makes the guest use the copy of a mirror that is in step, and returns once it does. The persistent
	// definition may still name the old file. It returns ErrNotFound if there is neither that mirror nor that disk.
	PivotDisk(ctx context.Context, uuid string, m Mirror) error
	// RepointDisks gives disks other files in the persistent definition, and changes nothing else. It skips those that
	// the definition lacks.
	RepointDisks(ctx context.Context, uuid string, files []DiskRename) error
	// ExportDomain returns the persistent definition as RepointDisks would leave it, without changing it.
	ExportDomain(ctx context.Context, uuid string, files []DiskRename) (Exported, error)
	// SetAutostart sets whether the host starts the domain when it boots.
	SetAutostart(ctx context.Context, uuid string, on bool) error
}

// Mirror is a disk and the volume that is to replace it.
type Mirror struct {
	From, To string // paths; the name of To begins with "np-"
	Format   string // of To
}

// Exported is a definition on its way to another host.
type Exported struct {
	// Document is like Found.Document, but has the passwords of the displays. It must never be stored.
	Document []byte
	TPM      bool // the host keeps the state of an emulated TPM for it
}
