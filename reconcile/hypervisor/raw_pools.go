package hypervisor

import (
	"context"
	"path"

	"github.com/novaplan/novaplan/spec"
)

// Type returns the pool's type, which its path tells.
func (p Pool) Type() spec.PoolType { return spec.PoolTypeAt(p.Path) }

// TypeOf returns the type of the pool that holds the volume with a path.
func TypeOf(volume string) spec.PoolType { return spec.PoolTypeAt(path.Dir(volume)) }

// CephLogin is a spec.Ceph with its key in plain text.
type CephLogin struct {
	Monitors []string
	User     string
	Key      string // in base64
}

// RawPools has the calls that pools without files need. All other calls take the paths of their volumes as they take
// those of files, with these differences:
//
//   - Every volume is raw, whatever its guest has written, and has no BackingPath. Its FileBytes are its Bytes.
//   - In a Ceph pool, CreateVolume with a BackingPath in that pool makes a clone, and then grows it. After ErrUnknown
//     the clone may still have the size of its parent. DeleteVolume returns ErrState while clones or snapshots need the
//     volume. All attempts to clone onto one name must go through one host: a late one through another host would
//     delete the volume. While Ceph is slow, a listing may lack a volume that the host has never seen, so only
//     GetVolume proves that one is absent.
//   - In a volume group, CreateVolume rounds the size up to whole extents and leaves whatever these held before, so
//     CopyVolume or a complete copy must follow. It takes no BackingPath. ResizeVolume returns ErrUnsupported unless
//     the volume is large enough.
//   - CopyDisk and MirrorDisk write to them in raw format, zeros included. BackUpDisks reads them, but
//     sets no mark and writes only to files.
//   - StatFiles gives them no Modified, and as Changed a number that identifies the volume on every host.
type RawPools interface {
	// CopyVolume gives an existing volume the content of another on this host, which nothing writes to. It works in
	// every type of pool. The copy ends with its caller's connection, or with Domains.EndCopy or CopyVolume for the same
	// uuid, so none takes effect late. progress may be nil.
	CopyVolume(ctx context.Context, uuid string, c VolumeCopy, progress func(SendProgress)) error
	// StartMark returns a text that changes whenever the domain with a name is started on this host, and seldom
	// otherwise while it is off. It outlasts the domain's definition.
	StartMark(ctx context.Context, name string) (string, error)
}

// VolumeCopy describes a call of CopyVolume.
type VolumeCopy struct {
	// From is merged with the backing files that its header names. The zero Content stands for zeros.
	From Content
	// Below, if set, are the paths of the backing files of an incremental backup, the nearest first. They and From are
	// qcow2 files, and the caller has seen that their headers name no other file. There may be any number of them.
	Below []string
	// To may be larger than From. Its rest is zeroed.
	To Content
	// Bytes is the size of From's disk. Unless it is 0, that much of the copy is compared with From afterwards.
	Bytes int64
	// Onto, unless it is empty, lays the qcow2 files over what To has, and compares only this range. The call may be
	// repeated.
	Onto Range
	// MayWrite, unless it is nil, is asked once the host has To open, and before it writes.
	MayWrite func() error
	// Compress makes To the compressed twin of From. Both are qcow2 files, and To lacks the blocks that From lacks.
	Compress bool
	// Full says that a file to compress is a full copy, in which a missing block and one of zeros mean the same.
	Full bool
	// BytesPerSecond limits the reads of a compression and of the comparison. 0 means no limit.
	BytesPerSecond int64
}

// Content is a volume and the format in which it is to be read or written.
type Content struct{ Path, Format string }
