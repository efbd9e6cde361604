package disk

import (
	"context"
	"io"
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Host is the part of a hypervisor.Host that makes, copies and deletes volumes. The Gate reads its domains to learn
// which files are in use.
type Host interface {
	hypervisor.Storage
	hypervisor.RawPools
	hypervisor.Files
	EndCopy(ctx context.Context, uuid string) error
	DeleteSnapshot(ctx context.Context, snapshot string) error
	ListDomains(ctx context.Context) ([]hypervisor.Domain, error)
	BackingFiles(ctx context.Context, uuid string) ([]string, error)
}

// Backend makes and transfers the volumes of one type of pool. Callers reach it through a Ref. It can't delete, which
// only the Gate does, and hosts list and describe the volumes of all types alike.
type Backend interface {
	// Traits returns the traits of the backend's type. They are declared in package spec, where the planner reads them.
	Traits() spec.PoolTraits
	// Create makes a volume, which needs Complete or a whole copy before a guest gets it.
	// Its errors are those of hypervisor.Storage.CreateVolume.
	Create(ctx context.Context, h hypervisor.Storage, pool hypervisor.Pool, v Volume) (hypervisor.Volume, error)
	// Complete makes got, which a Create has left, blank or a clone of want.Backing. In a pool that isn't Thin it
	// overwrites the volume. It returns hypervisor.ErrExists if got can't become what is wanted.
	Complete(ctx context.Context, h Host, at Ref, want Volume, got hypervisor.Volume) error
	// Grow enlarges a volume that no running domain uses.
	Grow(ctx context.Context, h hypervisor.Storage, at Ref, bytes int64) error
	// Upload fills a volume with size bytes in the volume's format, and verifies them. progress may be nil.
	Upload(ctx context.Context, h hypervisor.Storage, at Ref, r io.Reader, size int64, progress func(int64)) error
	// Download writes the content of a volume to w, in the volume's format. progress may be nil.
	Download(ctx context.Context, h hypervisor.Storage, at Ref, w io.Writer, progress func(int64)) error
}

// backends has the backend of each hypervisor.Pool.Type.
var backends = map[spec.PoolType]Backend{spec.PoolDir: directory{}, spec.PoolRBD: rbd{}, spec.PoolLogical: logical{}}

func backendOf(pool hypervisor.Pool) Backend { return backends[pool.Type()] }

// TraitsOf returns the traits of a pool's backend.
func TraitsOf(pool hypervisor.Pool) spec.PoolTraits { return backendOf(pool).Traits() }

// AreFiles reports whether all of these pools hold files. A disk goes from one to another without being converted.
func AreFiles(pools ...hypervisor.Pool) bool {
	return !slices.ContainsFunc(pools, func(p hypervisor.Pool) bool { return !TraitsOf(p).Files })
}
