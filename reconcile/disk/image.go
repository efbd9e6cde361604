package disk

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

var (
	// ErrImage means that the image itself is unusable or unavailable, so trying another host won't help.
	ErrImage = errors.New("image unusable")
	// ErrChecksum means that the content doesn't match the spec's checksum. It wraps ErrImage.
	ErrChecksum = fmt.Errorf("%w: wrong checksum", ErrImage)
	// ErrFormat means that the content isn't in the declared format, or uses an unsupported one. It wraps ErrImage.
	ErrFormat = fmt.Errorf("%w: wrong format", ErrImage)
	// ErrTooLarge means that an image or user data exceeds a limit. For an image, the error also wraps ErrImage.
	ErrTooLarge = errors.New("too large")
)

// Progress is called with bytes done of total; total is 0 when it isn't known. It must not block.
type Progress func(done, total int64)

// Source fetches images to the controller. Store and Simulated implement it.
type Source interface {
	// Fetch returns the image's verified content. Its errors wrap ErrImage unless ctx ended.
	Fetch(ctx context.Context, image spec.Image, progress Progress) (File, error)
}

// File is the whole, verified content of an image.
type File struct {
	Path        string // "" if the content isn't a local file
	Format      string // as in the spec; a pool takes "qcow2" or "raw"
	Size        int64  // bytes of the content
	VirtualSize int64  // size of the disk as the guest sees it; 0 while that is hidden by compression
	Digest      string // "sha256:<hex>" of the content
	// Of is the image or snapshot whose stack owns the copies in pools.
	Of spec.Address

	poolQuota     *int64 // the bytes that its stack's copies may have in a pool; nil for no limit
	open          func(context.Context) (io.ReadSeekCloser, error)
	verify        func() error // fails if the content may have changed since it was verified
	mayBeLastCopy bool         // the source may be deleted after the copy, so uploads are verified
	// copyInto takes the place of open; see NewCopiedFile.
	copyInto func(ctx context.Context, volume string) error
	// convert returns what pools get in place of this file, under the same Digest. It is nil if they get the file.
	convert converter
	// convertDisk returns the qcow2 converter for one of its disks. It is nil for such a file and an ISO.
	convertDisk func(disk string) converter
	origin      func() Origin // may be nil
	isTemporary bool          // it was converted for one volume; see Discard
	wasRaw      bool          // it is the conversion of a raw disk, which a pool may hold under the same digest
}

type converter func(context.Context, Progress) (File, error)

// NewStreamedFile returns a File that is read once, sequentially, from the reader that open returns. check, if not nil,
// is called afterwards to verify that the data matched the digest. The source is another pool, which may delete the
// image once it is unused there, so every upload of the file is verified. Operations may share an upload,
// so the reader must depend on open's context only.
func NewStreamedFile(
	format string, size, virtual int64, digest string,
	open func(context.Context) (io.ReadCloser, error), check func() error,
) File {
	return File{
		Format: format, Size: size, VirtualSize: virtual, Digest: digest, verify: check, mayBeLastCopy: true,
		open: func(ctx context.Context) (io.ReadSeekCloser, error) {
			r, err := open(ctx)
			if err != nil {
				return nil, err
			}
			return &stream{ReadCloser: r}, nil
		},
	}
}

// NewCopiedFile returns a File for a disk that is on a host. copyInto fills the named volume of the cache's pool.
func NewCopiedFile(
	format string, bytes int64, digest string, copyInto func(ctx context.Context, volume string) error,
) File {
	return File{Format: format, Size: bytes, VirtualSize: bytes, Digest: digest, copyInto: copyInto}
}

// stream adapts a sequential reader to io.ReadSeekCloser.
type stream struct {
	io.ReadCloser
	read bool
}

// Read implements io.Reader.
func (s *stream) Read(p []byte) (int, error) {
	s.read = true
	return s.ReadCloser.Read(p)
}

// Seek succeeds only for the start of the stream, and only before the first Read.
func (s *stream) Seek(offset int64, whence int) (int64, error) {
	if offset != 0 || whence != io.SeekStart || s.read {
		return 0, errors.New("a stream doesn't support seeking")
	}
	return 0, nil
}

// Open returns the content from its beginning.
func (f File) Open(ctx context.Context) (io.ReadSeekCloser, error) {
	if f.open != nil {
		return f.open(ctx)
	}
	file, err := os.Open(f.Path)
	if err != nil {
		return nil, err
	}
	return holeyFile{file, f.Size}, nil
}

// checkUnchanged fails if the file has changed since it was verified.
func (f File) checkUnchanged() error {
	if f.verify == nil {
		return nil
	}
	return f.verify()
}

// Image is an image in the cache of a pool: the backing file of root disks.
type Image struct {
	Path   string
	Format string // "qcow2" or "raw"
	Bytes  int64  // virtual size
	Digest string // "sha256:<hex>" of its content, or of the file that it was converted from
	// Uploaded is set if the pool lacked the image until this call, or one that it waited for.
	Uploaded bool
	// Origin is set if the image had to be fetched.
	Origin *Origin
}

// Images brings images from a source into pools.
type Images struct {
	Source Source
	Cache  *Cache
}

// EnsureImage makes the image available as a backing file in the pool, and fetches and uploads it only if necessary. It
// is idempotent, and concurrent callers share the work. Errors from the source wrap ErrImage; all others come from the
// host.
func (i *Images) EnsureImage(
	ctx context.Context, host hypervisor.Host, pool hypervisor.Pool, image spec.Image, progress Progress,
) (Image, error) {
	if got, err := i.Lookup(ctx, host, pool, image); !errors.Is(err, hypervisor.ErrNotFound) {
		i.Cache.dropEarlierStages(ctx, host, pool, got)
		return got, err
	}
	file, err := i.Prepare(ctx, image, progress)
	if errors.Is(err, ErrImage) {
		if got, ok := i.Cache.findVerified(ctx, host, pool, image); ok {
			return got, nil
		}
	}
	if err != nil {
		return Image{}, fmt.Errorf("image %s: %w", image.Name, err)
	}
	got, err := i.Cache.EnsureImage(ctx, host, pool, file, progress)
	if err != nil {
		return Image{}, fmt.Errorf("image %s: %w", image.Name, err)
	}
	if file.origin != nil {
		got.Origin = new(file.origin())
	}
	return got, nil
}

// Lookup returns the image if the pool has it, or else an error that wraps hypervisor.ErrNotFound.
func (i *Images) Lookup(
	ctx context.Context, host hypervisor.Host, pool hypervisor.Pool, image spec.Image,
) (got Image, err error) {
	if image.Content() == "" {
		return Image{}, hypervisor.ErrNotFound
	}
	if strings.ContainsAny(image.Content(), "_-/") || ShortKey(image.Content()) == image.Content() {
		return Image{}, fmt.Errorf("%w: digest %q", ErrImage, image.Content()) // It could be another's key.
	}
	key := spec.CacheKey(image.Address, image.Content())
	for _, format := range PoolFormats(image) {
		if got, err = i.Cache.Lookup(ctx, host, pool, key, format); !errors.Is(err, hypervisor.ErrNotFound) {
			break
		}
	}
	return got, err
}

// PoolFormats returns the formats in which a pool may hold an image.
func PoolFormats(image spec.Image) []string {
	if image.Format == "raw" && !image.IsConverted() {
		return []string{"raw", "qcow2"} // See sparse.go.
	}
	return []string{poolFormat(image)}
}

// Prepare returns the file that pools get of an image.
func (i *Images) Prepare(ctx context.Context, image spec.Image, progress Progress) (File, error) {
	ctx, cancel := limitWait(ctx, image.Address)
	defer cancel()
	source, err := i.Source.Fetch(ctx, image, progress)
	file := source
	if err == nil && source.convert != nil {
		file, err = source.convert(ctx, progress)
	}
	file.Of, file.origin, file.poolQuota = image.Address, source.origin, source.poolQuota
	return file, orTooSlow(ctx, err)
}

// FetchDisk returns a disk of an image as a qcow2 file: the boot disk, or the appliance disk that disk selects as in
// spec.Volume. Errors wrap ErrImage, and ErrBlank for a disk without content.
func (i *Images) FetchDisk(ctx context.Context, image spec.Image, disk string, progress Progress) (File, error) {
	ctx, cancel := limitWait(ctx, image.Address)
	defer cancel()
	file, err := i.Source.Fetch(ctx, image, progress)
	if err == nil && file.convertDisk != nil {
		file, err = file.convertDisk(disk)(ctx, progress)
	}
	if err == nil && file.Format != "qcow2" {
		err = fmt.Errorf("%w: an ISO is no disk", ErrFormat)
	}
	if err != nil {
		return File{}, fmt.Errorf("%s: %w", Title(image), orTooSlow(ctx, err))
	}
	return file, nil
}

// Fill creates a volume of a new name as a copy of the file that depends on no other, and compares the upload. The
// volume has at least the given size.
func (f File) Fill(
	ctx context.Context, host Host, pool hypervisor.Pool, name string, bytes int64, progress Progress,
) (hypervisor.Volume, error) {
	at, size := Ref{Pool: pool, Name: name}, f.VirtualSize
	if !TraitsOf(pool).Grows {
		size = max(size, bytes)
	}
	made, err := at.Create(ctx, host, formatIn(pool, f.Format), size)
	if err != nil {
		return made, err
	}
	f.mayBeLastCopy = true
	if err := (slot{host: host, pool: pool, volume: name}).fillVolume(ctx, f, progress); err != nil {
		return made, err
	}
	if err := f.checkUnchanged(); err != nil || size >= bytes {
		return made, err
	}
	return made, at.Grow(ctx, host, bytes)
}

// Find returns the image of that key if the pool has it, or else an error that wraps hypervisor.ErrNotFound.
func (i *Images) Find(
	ctx context.Context, host hypervisor.Host, pool hypervisor.Pool, key, format string,
) (Image, error) {
	return i.Cache.Lookup(ctx, host, pool, key, format)
}

// EnsureFile is EnsureImage for content that needn't be fetched.
func (i *Images) EnsureFile(
	ctx context.Context, host hypervisor.Host, pool hypervisor.Pool, file File, progress Progress,
) (Image, error) {
	return i.Cache.EnsureImage(ctx, host, pool, file, progress)
}

// report calls progress unless it is nil.
func (p Progress) report(done, total int64) {
	if p != nil {
		p(done, total)
	}
}
