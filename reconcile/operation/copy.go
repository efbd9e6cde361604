package operation

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// prepareBacking makes the root disk's backing image available in the destination's pool.
func (r *Runner) prepareBacking(ctx context.Context) error {
	roots := r.journal().Disks(hypervisor.DiskRoot)
	if len(roots) == 0 || r.inst.Found != nil || !r.journal().IsCopied(roots[0]) { // A found disk is copied flat.
		return nil
	}
	at := r.journal().HomeRef(r.op.From, roots[0])
	if !disk.TraitsOf(at.Pool).Overlays {
		return nil
	}
	source, err := r.storageHost(ctx, r.op.From)
	if err != nil {
		return err
	}
	root, err := at.Get(ctx, source)
	if err != nil || root.BackingPath == "" {
		return err
	}
	base, err := at.Sibling(disk.NameOf(root.BackingPath)).Get(ctx, source)
	if err != nil {
		return fmt.Errorf("backing file of %s: %w", root.Name, err)
	}
	got, err := r.ensureSameImage(ctx, base)
	if err != nil {
		return err
	}
	r.backing = got
	return nil
}

// ensureSameImage returns an image at the destination with the same content as base, the source's backing file. It
// tries the destination's cache, then the controller's copy of the image, then a copy from the source's pool.
func (r *Runner) ensureSameImage(ctx context.Context, base hypervisor.Volume) (Image, error) {
	dest, err := r.storageHost(ctx, r.op.To)
	if err != nil {
		return Image{}, err
	}
	if got, err := r.findSameImage(ctx, dest, base); !errors.Is(err, hypervisor.ErrNotFound) {
		return got, err
	}
	return r.copyBase(ctx, dest, base, r.inst.Image)
}

// findSameImage is ensureSameImage without the copy. It returns ErrNotFound if it would take one.
func (r *Runner) findSameImage(ctx context.Context, dest hypervisor.Host, base hypervisor.Volume) (Image, error) {
	if digest := r.inst.ImageDigest; digest != "" {
		got, err := r.env.Images.Find(ctx, dest, r.pool(), spec.CacheKey(r.inst.Image, digest), base.Format)
		if !errors.Is(err, hypervisor.ErrNotFound) {
			return got, err
		}
	}
	if image := r.wantedImage(r.inst.Image); image != nil && r.mayMatchImage(image) {
		got, err := r.env.Images.EnsureImage(withoutDownloads(ctx), dest, r.pool(), *image,
			r.transferProgress("image "+image.Name))
		if err == nil && got.Digest == r.inst.ImageDigest && got.Format == base.Format {
			return got, nil
		}
		if err != nil && !errors.Is(err, ErrImage) {
			return Image{}, err
		}
	}
	return Image{}, hypervisor.ErrNotFound
}

// mayMatchImage reports whether an image of the spec may have the content that the guest's disk was built from. Only
// then is it worth fetching.
func (r *Runner) mayMatchImage(image *spec.Image) bool {
	if r.inst.ImageDigest == "" || image.Location == spec.SnapshotLocation {
		return false // There is no digest to compare with, or the image exists only on hosts.
	}
	return r.env.Record.State().Compare(r.inst, image) == state.SameImage
}

// copyBase copies a backing file from the source's pool. It reads the file twice, because the copy's name depends on
// the content.
func (r *Runner) copyBase(
	ctx context.Context, dest hypervisor.Host, base hypervisor.Volume, of spec.Address,
) (Image, error) {
	source, err := r.storageHost(ctx, r.op.From)
	if err != nil {
		return Image{}, err
	}
	from := disk.Named(r.op.From, r.cachePool(), base.Name)
	sum, size, err := r.hashVolume(ctx, source, from, "reading "+base.Name)
	if err != nil {
		return Image{}, err
	}
	base.FileBytes = size
	return r.sendBase(ctx, dest, source, from, base, sum, of)
}

// sendBase copies a file with a known checksum into the destination's image cache, as a copy of the image of.
func (r *Runner) sendBase(
	ctx context.Context, dest, source hypervisor.Host, from disk.Ref, base hypervisor.Volume, sum []byte,
	of spec.Address,
) (Image, error) {
	file := streamBase(source, from, base, sum)
	file.Of = of
	return r.env.Images.EnsureFile(ctx, dest, r.cachePool(), file, r.transferProgress("copying "+base.Name))
}

// streamBase returns a file with a known checksum as the source of an upload.
func streamBase(source hypervisor.Host, from disk.Ref, base hypervisor.Volume, sum []byte) disk.File {
	sent := sha256.New()
	open := func(ctx context.Context) (io.ReadCloser, error) {
		sent.Reset()
		d := startDownload(ctx, source, from)
		return struct {
			io.Reader
			io.Closer
		}{io.TeeReader(d, sent), d}, nil
	}
	check := func() error { return compareChecksums(base.Name, sent.Sum(nil), sum) }
	return disk.NewStreamedFile(base.Format, base.FileBytes, base.Bytes, fmt.Sprintf("sha256:%x", sum), open, check)
}

// compareChecksums fails if the checksum of a copy differs from the original's.
func compareChecksums(name string, got, want []byte) error {
	if bytes.Equal(got, want) {
		return nil
	}
	return fmt.Errorf("the copy of %s differs: sha256 %x, not %x", name, got, want)
}

// copyDisk copies disk i from the migration's source to a new file at its destination, and verifies the copy.
func (r *Runner) copyDisk(ctx context.Context, i int, to disk.Ref) error {
	d := r.inst.Disks[i]
	from := r.refOf(r.op.From, d)
	v, err := r.describeDisk(ctx, from, d)
	if err != nil {
		return err
	}
	if r.inst.Found != nil && v.BackingPath != "" {
		return r.copyFlattened(ctx, i, to, v)
	}
	if err := r.createCopy(ctx, i, to, v); err != nil {
		return err
	}
	return r.fillCopy(ctx, i, from, to, v)
}

// hashVolume reads a whole volume and returns its SHA-256 and its length in bytes.
func (r *Runner) hashVolume(
	ctx context.Context, h hypervisor.Host, at disk.Ref, activity string,
) ([]byte, int64, error) {
	v, err := at.Get(ctx, h)
	if err != nil {
		return nil, 0, err
	}
	sum := sha256.New()
	count := &countingWriter{Writer: sum}
	progress := r.transferProgress(activity)
	if err := at.Download(ctx, h, count, func(n int64) { progress(n, v.FileBytes) }); err != nil {
		return nil, 0, err
	}
	return sum.Sum(nil), count.n, nil
}

type countingWriter struct {
	io.Writer
	n int64
}

func (c *countingWriter) Write(p []byte) (int, error) {
	n, err := c.Writer.Write(p)
	c.n += int64(n)
	return n, err
}

// download streams the content of a volume. The reader must call Close.
type download struct {
	*io.PipeReader
	cancel context.CancelFunc
	done   chan struct{}
	err    error // valid once done is closed
}

func startDownload(ctx context.Context, h hypervisor.Host, at disk.Ref) *download {
	ctx, cancel := context.WithCancel(ctx)
	reader, writer := io.Pipe()
	d := &download{PipeReader: reader, cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(d.done)
		d.err = at.Download(ctx, h, writer, nil)
		writer.CloseWithError(d.err)
	}()
	return d
}

// Close cancels the download and waits for it to end.
func (d *download) Close() error {
	_ = d.PipeReader.CloseWithError(io.ErrClosedPipe)
	d.cancel()
	<-d.done
	return nil
}

// failure returns the error that ended the download, or nil if it is still running.
func (d *download) failure() error {
	select {
	case <-d.done:
		return d.err
	default:
		return nil
	}
}
