package disk

import (
	"context"
	"fmt"
	"io"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Backend makes and transfers the volumes of one type of pool. Callers reach it through a Ref. It can't delete, which
// only the Gate does, and hosts list and describe the volumes of all types alike.
type Backend interface {
	// Traits returns the traits of the backend's type. They are declared in package spec, where the planner reads them.
	Traits() spec.PoolTraits
	// Create makes a blank volume, or a clone of v.Backing. Its errors are those of hypervisor.Storage.CreateVolume.
	Create(ctx context.Context, h hypervisor.Host, pool hypervisor.Pool, v Volume) (hypervisor.Volume, error)
	// Grow enlarges a volume that no running domain uses.
	Grow(ctx context.Context, h hypervisor.Host, at Ref, bytes int64) error
	// Upload fills a volume with size bytes in the volume's format, and verifies them. progress may be nil.
	Upload(ctx context.Context, h hypervisor.Host, at Ref, r io.Reader, size int64, progress func(int64)) error
	// Download writes the content of a volume to w, in the volume's format. progress may be nil.
	Download(ctx context.Context, h hypervisor.Host, at Ref, w io.Writer, progress func(int64)) error
}

// backends has the backend of each hypervisor.Pool.Type.
var backends = map[spec.PoolType]Backend{spec.PoolDir: directory{}}

// backendOf returns the backend of a pool. An unknown type is never treated as a directory.
func backendOf(pool hypervisor.Pool) Backend {
	if b, ok := backends[pool.Type()]; ok {
		return b
	}
	return unsupported{fmt.Errorf("%w: pool %s has the type %q", hypervisor.ErrUnsupported, pool.Path, pool.Type())}
}

// TraitsOf returns the traits of a pool's backend.
func TraitsOf(pool hypervisor.Pool) spec.PoolTraits { return backendOf(pool).Traits() }

// unsupported is the backend of an unknown type. It refuses every call.
type unsupported struct{ err error }

func (unsupported) Traits() spec.PoolTraits { return spec.PoolTraits{} }

func (u unsupported) Create(context.Context, hypervisor.Host, hypervisor.Pool, Volume) (hypervisor.Volume, error) {
	return hypervisor.Volume{}, u.err
}

func (u unsupported) Grow(context.Context, hypervisor.Host, Ref, int64) error { return u.err }

func (u unsupported) Upload(context.Context, hypervisor.Host, Ref, io.Reader, int64, func(int64)) error {
	return u.err
}

func (u unsupported) Download(context.Context, hypervisor.Host, Ref, io.Writer, func(int64)) error {
	return u.err
}
