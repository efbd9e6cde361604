package disk

import (
	"context"
	"fmt"
	"io"
	"path"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Ref refers to a volume in a pool of a host, which need not exist. It is comparable. The methods that call the host
// take a connection to it, on which the pool must be active.
type Ref struct {
	Host spec.Address
	Pool hypervisor.Pool
	Name string
}

// Named refers to a volume by its name.
func Named(host spec.Address, pool hypervisor.Pool, name string) Ref { return Ref{host, pool, name} }

// At refers to a volume by the pool and the path that the record has for it.
func At(host spec.Address, pool state.Pool, file string) Ref {
	return Ref{host, HostPool(pool), path.Base(file)}
}

// FileAt refers to a file whose pool is not recorded, such as an NVRAM file. Its directory serves as the pool, because
// hosts give access to files only through pools.
func FileAt(host spec.Address, file string) Ref {
	return Ref{host, hypervisor.Pool{Path: path.Dir(file)}, path.Base(file)}
}

// NameOf returns the name of the volume that has a path.
func NameOf(file string) string { return path.Base(file) }

// PoolPathOf returns the path of the pool that holds the volume with a path.
func PoolPathOf(file string) string { return path.Dir(file) }

// HostPool returns a pool of the record in the form that hosts take.
func HostPool(p state.Pool) hypervisor.Pool {
	return hypervisor.Pool{Path: p.Dir(), Shared: p.Shared}
}

// RecordedPool returns the volume's pool in the form that the record takes.
func (at Ref) RecordedPool() state.Pool {
	return state.Pool{Path: at.Pool.Path, Shared: at.Pool.Shared}
}

// Path returns the path by which domains and the record name the volume.
func (at Ref) Path() string { return path.Join(at.Pool.Path, at.Name) }

// Sibling refers to another volume in the same pool.
func (at Ref) Sibling(name string) Ref { return Ref{at.Host, at.Pool, name} }

// Backing refers to the backing file of the volume, which v describes. An adopted disk's may be in any directory.
func (at Ref) Backing(v hypervisor.Volume) Ref {
	if path.Dir(v.BackingPath) == path.Clean(at.Pool.Path) {
		return at.Sibling(path.Base(v.BackingPath))
	}
	return FileAt(at.Host, v.BackingPath)
}

// Get describes the volume, or returns hypervisor.ErrNotFound. For a disk that a guest writes to, see Unmask.
func (at Ref) Get(ctx context.Context, h hypervisor.Storage) (hypervisor.Volume, error) {
	return h.GetVolume(ctx, at.Pool, at.Name)
}

// Create makes the volume for a copy to fill. It is blank only in a Thin pool, and may be larger in any other.
func (at Ref) Create(ctx context.Context, h hypervisor.Storage, format string, bytes int64) (hypervisor.Volume, error) {
	return backendOf(at.Pool).Create(ctx, h, at.Pool, Volume{Name: at.Name, Format: format, Bytes: bytes})
}

// CreateUnique is Create for a name that no file has ever had, which saves a scan of the pool.
func (at Ref) CreateUnique(
	ctx context.Context, h hypervisor.Storage, format string, bytes int64,
) (hypervisor.Volume, error) {
	return backendOf(at.Pool).Create(ctx, h, at.Pool, Volume{Name: at.Name, Format: format, Bytes: bytes, Unique: true})
}

// Clone makes the volume with the content of an image in its pool, or blank for the zero Image; see Backend.
func (at Ref) Clone(
	ctx context.Context, h Host, of Image, format string, bytes int64,
) (hypervisor.Volume, error) {
	want := Volume{Name: at.Name, Format: format, Bytes: bytes, Backing: of}
	got, err := backendOf(at.Pool).Create(ctx, h, at.Pool, want)
	if err == nil && !TraitsOf(at.Pool).Thin {
		err = backendOf(at.Pool).Complete(ctx, h, at, want, got)
	}
	return got, err
}

// Grow enlarges the volume; see Backend.
func (at Ref) Grow(ctx context.Context, h hypervisor.Storage, bytes int64) error {
	return backendOf(at.Pool).Grow(ctx, h, at, bytes)
}

// Upload fills the volume and verifies it; see Backend.
func (at Ref) Upload(ctx context.Context, h hypervisor.Storage, r io.Reader, size int64, progress func(int64)) error {
	return backendOf(at.Pool).Upload(ctx, h, at, r, size, progress)
}

// Download writes the volume's content to w; see Backend.
func (at Ref) Download(ctx context.Context, h hypervisor.Storage, w io.Writer, progress func(int64)) error {
	return backendOf(at.Pool).Download(ctx, h, at, w, progress)
}

// WriteFile overwrites a file whose content can be generated again, such as a config drive. It doesn't verify it.
func (at Ref) WriteFile(ctx context.Context, h hypervisor.Storage, content *io.SectionReader) error {
	if !TraitsOf(at.Pool).Files {
		return fmt.Errorf("%w: pool %s can't hold the file %s", hypervisor.ErrUnsupported, at.Pool.Path, at.Name)
	}
	return h.UploadVolume(ctx, at.Pool, at.Name, content, content.Size(), nil)
}

// Send copies the volume into one on another host, on the way that req describes; see hypervisor.Migration.SendVolume.
func (at Ref) Send(
	ctx context.Context, h hypervisor.Migration, uuid string, to Ref, req hypervisor.SendRequest,
	progress func(hypervisor.SendProgress),
) error {
	if !TraitsOf(at.Pool).Files || !TraitsOf(to.Pool).Files {
		return fmt.Errorf("%w: only files go from host to host", hypervisor.ErrRefused)
	}
	req.FromPool, req.From, req.ToPool, req.To = at.Pool, at.Name, to.Pool, to.Name
	return h.SendVolume(ctx, uuid, req, progress)
}
