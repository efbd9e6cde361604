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
//   - CopyDisk, MirrorDisk and MergeCopies write to them in raw format, zeros included. BackUpDisks reads them, but
//     sets no mark and writes only to files.
//   - StatFiles gives them no Modified, and as Changed a number that identifies the volume on every host.
type RawPools interface {
	// CopyVolume gives an existing volume the content of another on this host, which nothing writes to, merged with
	// its backing files. The rest of a larger volume is zeroed, and all of it for the zero Content. It works in every
	// type of pool. The copy ends with its caller's connection, or with Domains.EndCopy or CopyVolume for the same uuid,
	// so none takes effect late. progress may be nil.
	CopyVolume(ctx context.Context, uuid string, from, to Content, progress func(JobProgress)) error
	// StartMark returns a text that changes whenever the domain with a name is started on this host, and seldom
	// otherwise while it is off. It outlasts the domain's definition.
	StartMark(ctx context.Context, name string) (string, error)
}

// Content is a volume and the format in which it is to be read or written.
type Content struct{ Path, Format string }
