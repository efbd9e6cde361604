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

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// What UploadCompared sends before that is read back, in bytes: as much as went before it, within these limits. Each
// part costs a few round trips, and the last one is read when nothing more is sent.
const (
	partMin = 4 << 20
	partMax = 64 << 20
)

// part is a piece of a volume that was written.
type part struct {
	offset, size int64
	sum          uint64
	last         bool
}

// What UploadCompared is certain of. These have no sentinel: the host did answer, and trying the same again is of no
// use.
var (
	errDiffers = errors.New("what was written reads differently")
	errLonger  = errors.New("the source goes on after what was to be sent")
)

// UploadCompared implements hypervisor.Storage. Each part is read back over a second connection while the next one is
// sent.
func (h *host) UploadCompared(
	ctx context.Context, pool hypervisor.Pool, name string, r io.Reader, size int64, progress func(int64),
) error {
	what := "upload volume " + path.Join(pool.Path, name)
	ref, err := h.freshVolume(ctx, pool, name)
	if err != nil {
		return h.fail(what, err, false)
	}
	u := newComparedUpload(h, ref, r, size, progress)
	err = u.run(ctx)
	if own := u.source.failure(); own != nil {
		err = own
	} else if !errors.Is(err, errDiffers) {
		return h.fail(what, err, true)
	}
	return fmt.Errorf("host %s: %s: %w", h.name, what, err)
}

// comparedUpload is one run of UploadCompared.
type comparedUpload struct {
	h      *host
	ref    golibvirt.StorageVol
	source *uploadReader
	rest   io.Reader    // what the source reads from, to its end
	back   atomic.Int64 // bytes read back
	parts  chan part    // sent and not yet read back; never closed, for a half that was given up may still be at it
	seed   maphash.Seed
}

func newComparedUpload(
	h *host, ref golibvirt.StorageVol, r io.Reader, size int64, progress func(int64),
) *comparedUpload {
	source := &uploadReader{r: io.LimitReader(r, size), size: size, meter: meter{progress: progress}}
	return &comparedUpload{h: h, ref: ref, source: source, rest: r, parts: make(chan part), seed: maphash.MakeSeed()}
}

// run sends and reads back until both have come to the end, or one has failed: that ends the other one.
func (u *comparedUpload) run(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	ended := make(chan error, 2)
	for _, half := range []func(context.Context, *session) error{u.send, u.readBack} {
		go func() {
			ended <- u.h.transfer(ctx, u.moved, func(s *session) error { return half(ctx, s) })
		}()
	}
	first := <-ended
	if first != nil {
		cancel(first)
	}
	return cmp.Or(first, <-ended)
}

// moved counts both ways: one waits for the other.
func (u *comparedUpload) moved() int64 { return u.source.done.Load() + u.back.Load() }

func (u *comparedUpload) send(ctx context.Context, s *session) error {
	for p := (part{}); !p.last; p.offset += p.size {
		p.size = min(max(partMin, min(p.offset, partMax)), u.source.size-p.offset)
		p.last = p.offset+p.size == u.source.size
		// It needn't be more than quick: nobody who chooses the content knows the seed.
		var sum maphash.Hash
		sum.SetSeed(u.seed)
		if err := u.sendPart(ctx, s, p, io.TeeReader(io.LimitReader(u.source, p.size), &sum)); err != nil {
			return err
		}
		p.sum = sum.Sum64()
		select {
		case u.parts <- p:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return u.exhausted()
}

// exhausted fails unless the source has ended: a copy of its start is none.
func (u *comparedUpload) exhausted() error {
	n, err := io.CopyN(io.Discard, u.rest, 1)
	switch {
	case n > 0:
		err = fmt.Errorf("%w: %d bytes", errLonger, u.source.size)
	case errors.Is(err, io.EOF):
		return nil
	}
	u.source.keep(err)
	return err
}

// sendPart writes a part. libvirt refuses to, before it takes anything, in the moment in which the part before is
// opened to be read.
func (u *comparedUpload) sendPart(ctx context.Context, s *session, p part, content io.Reader) error {
	for began := time.Now(); ; {
		err := s.stream(func(rpc *golibvirt.Libvirt) error {
			return rpc.StorageVolUpload(u.ref, content, uint64(p.offset), uint64(p.size), 0)
		})
		if !saidWords(err, "still in use") || time.Since(began) > busyMax {
			return cmp.Or(err, u.source.failure())
		}
		select {
		case <-time.After(busyWait / 10):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// readBack compares what the volume holds with what was sent.
func (u *comparedUpload) readBack(ctx context.Context, s *session) error {
	for p := (part{}); !p.last; {
		select {
		case p = <-u.parts:
		case <-ctx.Done():
			return ctx.Err()
		}
		if err := u.compare(s, p); err != nil {
			return err
		}
	}
	return nil
}

// compare reads a part. The last one is read to the volume's end: nothing may follow.
func (u *comparedUpload) compare(s *session, p part) error {
	there, before, length := countedHash{n: &u.back}, u.back.Load(), p.size
	there.SetSeed(u.seed)
	if p.last {
		length = 0
	}
	err := s.stream(func(rpc *golibvirt.Libvirt) error {
		return rpc.StorageVolDownload(u.ref, &there, uint64(p.offset), uint64(length), 0)
	})
	if err != nil {
		return err
	}
	if n := u.back.Load() - before; n != p.size {
		return fmt.Errorf("%w: at %d are %d bytes, and %d were sent", errDiffers, p.offset, n, p.size)
	}
	if there.Sum64() != p.sum {
		return fmt.Errorf("%w: somewhere in the %d bytes at %d", errDiffers, p.size, p.offset)
	}
	return nil
}

// countedHash is a hash that also counts.
type countedHash struct {
	maphash.Hash
	n *atomic.Int64
}

func (c *countedHash) Write(p []byte) (int, error) {
	c.n.Add(int64(len(p)))
	return c.Hash.Write(p)
}
