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
	// Bookmarks lets the call go on with the volume of an earlier one that had the same copies.
	Bookmarks Bookmarks
}

// Bookmarks lets the merge of stored copies be interrupted. The zero value begins at the start, and tells nothing.
type Bookmarks struct {
	From Bookmark // the data before it is not passed on again
	// Reached, unless it is nil, is called after about each Stride of the files. All data before the bookmark has been
	// passed on by then, and a volume has it durably.
	Stride  int64
	Reached func(Bookmark) error
}

// Bookmark is a point in the merge of stored copies.
type Bookmark struct {
	Copy int   `json:"copy,omitempty"` // so many are done
	Runs int64 `json:"runs,omitempty"` // and so many pieces of the next, as the driver counts them
}

// StoredCopy passes a qcow2 file to use, and fails afterwards if that was damaged. It can be called several times.
// The reader may be a Skipper.
type StoredCopy func(ctx context.Context, use func(io.Reader) error) error

// Skipper is the reader of a file of which a merge that goes on needs only the tables.
type Skipper interface {
	io.Reader
	io.ReaderAt
	// SkipTo makes the first Read begin at an offset, which may be beyond the end.
	SkipTo(offset int64) error
}

// OpenCopy is a qcow2 file that is opened only when a byte in its range of the disk is asked for.
type OpenCopy struct {
	Offset, End int64
	Open        func() (io.ReaderAt, error)
}
