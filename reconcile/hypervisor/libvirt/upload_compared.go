package libvirt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"path"
	"sync/atomic"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// UploadCompared sends a volume in parts. Each part is as large as all earlier parts together, within these limits in
// bytes. Small parts cost round trips, and a large last part is read back with no sending to overlap it.
const (
	minPartSize = 4 << 20
	maxPartSize = 64 << 20
)

// uploadPart is a piece of a volume that was written.
type uploadPart struct {
	offset, size int64
	sum          uint64
	last         bool
}

// These failures of UploadCompared are definite. They wrap none of the port's sentinels, because the host did answer
// and a retry wouldn't help.
var (
	errReadBackDiffers = errors.New("the data read back differs from the data written")
	errSourceTooLong   = errors.New("the source is longer than announced")
)

// UploadCompared implements hypervisor.Storage. Each part is read back over a second connection while the next one is
// sent. A large file keeps its holes.
func (h *host) UploadCompared(
	ctx context.Context, pool hypervisor.Pool, name string, r io.Reader, size int64, progress func(int64),
) error {
	action := "upload volume " + path.Join(pool.Path, name)
	if isCeph(pool) {
		return h.uploadToCephCompared(ctx, action, pool, name, r, size, progress)
	}
	defer h.holdSubfolder(pool)()
	ref, err := h.findFile(ctx, pool, name)
	if err != nil {
		return h.failRead(action, err)
	}
	u := newComparedUpload(h, ref, r, size, progress)
	u.isPadded = isLogical(pool)
	err = u.run(ctx)
	if localErr := u.source.failure(); localErr != nil {
		return fmt.Errorf("host %s: %s: %w", h.name, action, localErr)
	}
	return h.failUpload(ctx, action, pool, err)
}

// comparedUpload is one run of UploadCompared.
type comparedUpload struct {
	h         *host
	ref       golibvirt.StorageVol
	source    *streamReader
	unlimited io.Reader       // the reader beneath source, without its size limit
	bytesRead atomic.Int64    // bytes read back
	parts     chan uploadPart // parts to read back; never closed, as an abandoned goroutine may still use it
	seed      maphash.Seed
	isPadded  bool // the volume has whole extents
}

func newComparedUpload(
	h *host, ref golibvirt.StorageVol, r io.Reader, size int64, progress func(int64),
) *comparedUpload {
	source := newStreamReader(r, size, progress)
	return &comparedUpload{
		h: h, ref: ref, source: source, unlimited: r, parts: make(chan uploadPart), seed: maphash.MakeSeed(),
	}
}

// run sends and reads back concurrently until both finish. If one fails, the other is cancelled.
func (u *comparedUpload) run(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	ended := make(chan error, 2)
	for _, half := range []func(context.Context, *session) error{u.send, u.readBack} {
		go func() {
			ended <- u.h.transfer(ctx, u.bytesMoved, func(s *session) error { return half(ctx, s) })
		}()
	}
	first := <-ended
	if first != nil {
		cancel(first)
	}
	return cmp.Or(first, <-ended)
}

// bytesMoved counts the bytes of both directions, because either may be waiting for the other.
func (u *comparedUpload) bytesMoved() int64 { return u.source.transferred() + u.bytesRead.Load() }

func (u *comparedUpload) send(ctx context.Context, s *session) error {
	for p := (uploadPart{}); !p.last; p.offset += p.size {
		p.size = min(max(minPartSize, min(p.offset, maxPartSize)), u.source.size-p.offset)
		p.last = p.offset+p.size == u.source.size
		// A fast non-cryptographic hash is enough, because the author of the content doesn't know the seed.
		var sum maphash.Hash
		sum.SetSeed(u.seed)
		if err := u.sendSparsely(ctx, s, p, io.TeeReader(io.LimitReader(u.source, p.size), &sum)); err != nil {
			return err
		}
		p.sum = sum.Sum64()
		select {
		case u.parts <- p:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return u.checkSourceEnded()
}

// checkSourceEnded fails if the source has more data, since the volume would then hold only a prefix of it.
func (u *comparedUpload) checkSourceEnded() error {
	n, err := io.CopyN(io.Discard, u.unlimited, 1)
	switch {
	case n > 0:
		err = fmt.Errorf("%w: %d bytes", errSourceTooLong, u.source.size)
	case errors.Is(err, io.EOF):
		return nil
	}
	u.source.fail(err)
	return err
}

// sendPart writes one part. It retries because libvirt refuses an upload, before consuming any data, while it is
// opening the previous part for reading.
func (u *comparedUpload) sendPart(ctx context.Context, s *session, p uploadPart, content io.Reader) error {
	for began := time.Now(); ; {
		err := s.stream(func(rpc *golibvirt.Libvirt) error {
			return rpc.StorageVolUpload(u.ref, content, uint64(p.offset), uint64(p.size), 0)
		})
		if !reply.HasCode(err, golibvirt.ErrOperationInvalid) || time.Since(began) > busyTimeout {
			return cmp.Or(err, u.source.failure())
		}
		if err := loop.Sleep(ctx, busyRetryInterval/10); err != nil {
			return err
		}
	}
}

// readBack reads each part back after it was sent and compares it.
func (u *comparedUpload) readBack(ctx context.Context, s *session) error {
	for p := (uploadPart{}); !p.last; {
		select {
		case p = <-u.parts:
		case <-ctx.Done():
			return ctx.Err()
		}
		if err := u.comparePart(s, p); err != nil {
			return err
		}
	}
	return nil
}

// comparePart reads a part back and checks its size and hash. The last part is read up to the end of the volume, to
// detect trailing data.
func (u *comparedUpload) comparePart(s *session, p uploadPart) error {
	stored, before, length := countingHash{n: &u.bytesRead}, u.bytesRead.Load(), p.size
	stored.SetSeed(u.seed)
	if p.last && !u.isPadded {
		length = 0
	}
	err := s.stream(func(rpc *golibvirt.Libvirt) error {
		return rpc.StorageVolDownload(u.ref, &stored, uint64(p.offset), uint64(length), 0)
	})
	if err != nil {
		return err
	}
	if n := u.bytesRead.Load() - before; n != p.size {
		return fmt.Errorf("%w: at %d are %d bytes, and %d were sent", errReadBackDiffers, p.offset, n, p.size)
	}
	if stored.Sum64() != p.sum {
		return fmt.Errorf("%w: somewhere in the %d bytes at %d", errReadBackDiffers, p.size, p.offset)
	}
	return nil
}

// countingHash is a hash that counts the bytes written to it.
type countingHash struct {
	maphash.Hash
	n *atomic.Int64
}

func (c *countingHash) Write(p []byte) (int, error) {
	c.n.Add(int64(len(p)))
	return c.Hash.Write(p)
}
