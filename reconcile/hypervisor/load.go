package hypervisor

import (
	"context"
	"io"
)

// Loads fills volumes from files that only the controller can read.
type Loads interface {
	// LoadCopies fills a new volume in any type of pool, and verifies what it writes. It takes no other room on the
	// host. The rest of a larger volume is zeroed. It ends like RawPools.CopyVolume, and wraps the errors of the copies.
	// Without access to the volume, it returns ErrUnsupported and has written nothing. progress, which may
	// be nil, is told of the zeroing; the caller sees the rest as its copies are read.
	LoadCopies(ctx context.Context, uuid string, load LoadRequest, progress func(JobProgress)) error
}

// LoadRequest describes a call of LoadCopies.
type LoadRequest struct {
	Copies []StoredCopy // incremental ones, the newest first, and then a full one
	To     Content
	// Room, unless 0, has the data measured first. More bytes than that are refused with ErrNoSpace.
	Room int64
	// Used says that the volume isn't blank, because a copy into it has failed.
	Used bool
}

// StoredCopy passes a qcow2 file to use, and fails afterwards if that was damaged. It can be called several times.
type StoredCopy func(ctx context.Context, use func(io.Reader) error) error
