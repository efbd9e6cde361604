package hypervisor

import (
	"context"
	"slices"
)

// Backups copies disks for backups. A mark is a dirty bitmap of a disk: it tells which blocks were written since
// it was set. A mark may be lost at any time, and never keeps a domain from being moved, resized or undefined. Its name
// begins with MarkPrefix and is never used again. Domains.EndCopy ends an abandoned call.
type Backups interface {
	// BackUpDisks copies disks of a domain as they are at one instant, and sets the mark in those that can hold one. It
	// is otherwise like Domains.CopyDisk. It returns ErrUnsupported if the host can't copy several disks at once.
	BackUpDisks(ctx context.Context, of Owner, disks []DiskCopy, mark string,
		progress func(JobProgress)) (Copied, error)
	// StreamDisks is BackUpDisks without copies on the host. It passes one disk after the other to its Save, whose own
	// errors it returns as they are. An abandoned call goes on filling each To until EndCopy.
	StreamDisks(ctx context.Context, of Owner, disks []DiskStream, mark string) (Copied, error)
	// MeasureCopy returns the bytes that the data of a qcow2 volume, without its backing files, takes in a copy. That
	// is more than Volume.Allocated if the file is compressed. It reads all tables of the file.
	MeasureCopy(ctx context.Context, pool Pool, name string) (int64, error)
	// MeasureChanges returns the bytes that were written since the mark Since, by the paths of the disks. It leaves out
	// the disks that BackUpDisks would copy whole, and those of which the host can't tell. It ignores To. Discards count
	// as writes, and a figure may be too high if a disk has got a layer since the mark.
	MeasureChanges(ctx context.Context, of Owner, disks []DiskCopy) (map[string]int64, error)
	// ListMarks returns the marks in the disks of a domain, sorted. It returns none if the host can't tell.
	ListMarks(ctx context.Context, of Owner) ([]string, error)
	// DropMarks removes marks from the disks of a domain, where they exist.
	DropMarks(ctx context.Context, of Owner, marks []string) error
}

// Owner names whose disks a call of Backups works on.
type Owner struct {
	UUID string
	// Lone, unless it is nil, is a disk that no domain has. The call takes UUID for that of a domain that is off and
	// has only this disk. The caller must keep guests away from the disk.
	Lone *Content
}

// OfDomain returns the Owner that is the domain with a UUID.
func OfDomain(uuid string) Owner { return Owner{UUID: uuid} }

// MarkPrefix begins the name of every mark.
const MarkPrefix = "novaplan-"

// DiskCopy is a disk to back up.
type DiskCopy struct {
	Path string
	To   string // the path of an empty qcow2 volume of the same size, without a backing file
	// Overlays is for SnapshotDisks. It says that To is an empty overlay on the disk, and takes its place as in AddLayers.
	Overlays bool
	// Since asks for the blocks that were written since that mark only. If the mark is missing or can't be trusted, the
	// whole disk is copied.
	Since string
	// MarkInMemory lets a writable raw disk have marks too. They last as long as one QEMU keeps the disk open, and see
	// only what that writes.
	MarkInMemory bool
	// NoQuiesce leaves the guest's file systems unfrozen, if any disk of the call has it.
	NoQuiesce bool
	// BytesPerSecond limits the data that BackUpDisks writes, unless it is 0. The disks of a call share their sum.
	BytesPerSecond int64
}

// Quiesces reports whether a call for these disks freezes the guest's file systems.
func Quiesces(disks []DiskCopy) bool {
	return !slices.ContainsFunc(disks, func(d DiskCopy) bool { return d.NoQuiesce })
}

// Copied is the result of BackUpDisks.
type Copied struct {
	Quiesced    bool
	Incremental []bool // for each disk, whether its Since or its Comparison was used
}
