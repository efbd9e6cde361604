package sim

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"path"
	"slices"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// transferSteps is how often a transfer that takes time reports its progress.
const transferSteps = 20

// UploadVolume fills a volume. Content that exceeds Options.KeepContent isn't kept, and isn't even read if r can seek.
func (c *conn) UploadVolume(
	ctx context.Context, want hypervisor.Pool, name string, r io.Reader, size int64, progress func(int64),
) error {
	if size == hypervisor.UntilEOF {
		data, err := io.ReadAll(r) // The files of simulated guests are small.
		if err != nil {
			return fmt.Errorf("volume %s: %w", name, err)
		}
		r, size = bytes.NewReader(data), int64(len(data))
	}
	_, err := c.upload(ctx, want, name, r, size, progress)
	return err
}

// upload implements UploadVolume and returns the previous length of the file.
func (c *conn) upload(
	ctx context.Context, want hypervisor.Pool, name string, r io.Reader, size int64, progress func(int64),
) (int64, error) {
	const method = "UploadVolume"
	admitted := c.admitTransfer(ctx, method)
	if admitted.err != nil || admitted.dropped {
		return 0, c.admissionError(method, admitted)
	}
	into, err := call(ctx, c.withoutFaults(), method, func(t *txn) (*openVolume, error) {
		return t.openVolume(c.host, want, name, size)
	})
	if err != nil {
		return 0, err
	}
	in := newUploadBuffer(r, size, c.world.opts.KeepContent)
	err = c.transfer(ctx, method, admitted.cut, size, progress, func(n int64) (err error) {
		if err = in.Consume(n); err == nil {
			c.world.transact(func(t *txn) { err = into.write(t, n) })
		}
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("volume %s: %w", name, err)
	}
	deflated := in.Finish() // Deflating under the world's lock would hold up all hosts.
	_, err = call(ctx, c.withoutFaults(), method, func(t *txn) (none, error) {
		into.finish(t, size, in.Head(), deflated)
		return none{}, nil
	})
	if err == nil && admitted.lost {
		return 0, c.unknownOutcome(method, "the answer was lost")
	}
	return into.before, err
}

// admission is the outcome of starting a transfer.
type admission struct {
	sendResult
	dropped bool
}

// admitTransfer matches a whole transfer against the faults, once.
func (c *conn) admitTransfer(ctx context.Context, method string) admission {
	var a admission
	a.err = c.passHolds(ctx, method)
	if a.err != nil {
		return a
	}
	var f Fault
	c.world.transact(func(t *txn) { f, a.sendResult = c.admit(ctx, t, method) })
	// A stream can't take effect after its caller has gone, so Late acts like Drop.
	a.dropped = f.Kind == Drop || f.Kind == Late
	if a.err == nil && f.Kind == Delay {
		a.err = c.sleep(ctx, method, a.cut, f.After)
	}
	return a
}

func (c *conn) admissionError(method string, a admission) error {
	if a.err != nil {
		return a.err
	}
	return c.unknownOutcome(method, "the stream broke")
}

// withoutFaults returns the same connection for the follow-up calls of a method that has been admitted.
func (c *conn) withoutFaults() *conn {
	return &conn{
		world: c.world, host: c.host, name: c.name, client: c.client, faultDecided: true, direct: c.direct, closed: c.closed,
	}
}

// transfer moves size bytes at the world's speed, and calls take for each portion.
func (c *conn) transfer(
	ctx context.Context, method string, cut <-chan struct{}, size int64, progress func(int64), take func(int64) error,
) error {
	total := c.world.transferTime(size, c.world.opts.UploadSpeed)
	steps := int64(transferSteps)
	if total == 0 {
		steps = 1
	}
	var done int64
	for i := range steps {
		next := size * (i + 1) / steps
		if err := take(next - done); err != nil {
			return err
		}
		done = next
		if err := c.sleep(ctx, method, cut, total/time.Duration(steps)); err != nil {
			return err
		}
		if progress != nil {
			progress(done)
		}
	}
	return nil
}

// openVolume is a volume that is open for writing. As with an unlinked file, writes continue after the volume is
// deleted, but are lost; a new volume with the same name is unaffected.
type openVolume struct {
	file
	host *host
	done int64

	before   int64 // bytes of the file when it was opened
	wasStale bool  // it had Residue then
}

// openVolume opens a volume for an upload: from here on its content is incomplete.
func (t *txn) openVolume(h *host, want hypervisor.Pool, name string, size int64) (*openVolume, error) {
	f, err := t.w.findVolume(h, want, name)
	if err != nil {
		return nil, err
	}
	before, wasStale := f.fileBytes(), slices.Contains(f.Data, Residue)
	if f.Type == spec.PoolRBD {
		f.Bytes = max(f.Bytes, roundUp(size, sector))
	} else if f.isDevice() && size > f.Bytes {
		return nil, fmt.Errorf("volume %s: %w: it has only %d bytes", name, hypervisor.ErrRefused, f.Bytes)
	}
	f.Incomplete = true
	if f.isDevice() {
		t.overwrite(f, f.layer())
	} else {
		t.overwrite(f, Data{})
	}
	if grow := size - f.Allocated; grow > t.w.freeBytes(h, f.pool) {
		return nil, fmt.Errorf("volume %s: %w", path.Join(f.pool.path, name), hypervisor.ErrNoSpace)
	}
	return &openVolume{file: f, host: h, before: before, wasStale: wasStale}, nil
}

// isLinked reports whether the volume is still in its pool.
func (o *openVolume) isLinked() bool { return o.pool.volumes[o.name] == o.volume }

// write accounts for n more bytes. They are journalled only when the upload finishes, so an upload that dies with the
// process leaves an incomplete file of arbitrary size.
func (o *openVolume) write(t *txn, n int64) error {
	o.done += n
	if grow := o.done - o.Allocated; o.isLinked() && grow > 0 {
		if grow > t.w.freeBytes(o.host, o.pool) {
			return hypervisor.ErrNoSpace
		}
		o.pool.setAllocated(o.volume, o.done)
	}
	return nil
}

// finish marks the content as complete. A qcow2 volume takes its virtual size from its header.
func (o *openVolume) finish(t *txn, size int64, head, deflated []byte) {
	v := o.volume
	v.Incomplete, v.Size, v.Content = false, size, deflated
	if v.isDevice() {
		t.setData(o.file, o.uploadedData(head))
		return
	}
	if v.Format == "raw" {
		v.Bytes = max(v.Bytes, size)
	} else if h, ok := parseQcow2Header(head); ok {
		v.Bytes, v.BackingPath, v.Written = h.Bytes, h.BackingPath, writeMark{h.WrittenBy, h.WrittenRun}
	}
	t.setData(o.file, ParseData(head))
}

// DownloadVolume copies a volume's content, if the world has kept it.
func (c *conn) DownloadVolume(
	ctx context.Context, want hypervisor.Pool, name string, w io.Writer, progress func(int64),
) error {
	return c.download(ctx, want, name, 0, math.MaxInt64, w, progress)
}

// DownloadRange meets the faults of DownloadVolume.
func (c *conn) DownloadRange(
	ctx context.Context, want hypervisor.Pool, name string, offset, length int64, w io.Writer,
) error {
	return c.download(ctx, want, name, offset, length, w, nil)
}

func (c *conn) download(
	ctx context.Context, want hypervisor.Pool, name string, offset, length int64, w io.Writer, progress func(int64),
) error {
	const method = "DownloadVolume"
	admitted := c.admitTransfer(ctx, method)
	if admitted.err != nil || admitted.dropped || admitted.lost {
		return c.admissionError(method, admitted)
	}
	from, err := call(ctx, c.withoutFaults(), method, func(t *txn) (*volumeReader, error) {
		f, err := t.w.findVolume(c.host, want, name)
		if err != nil {
			return nil, err
		}
		return f.reader(name)
	})
	if err != nil {
		return err
	}
	buffer := make([]byte, min(from.size/64+headSize, streamChunk))
	_, _ = io.CopyN(io.Discard, from, offset) // It fails only beyond the end.
	return c.transfer(ctx, method, admitted.cut, max(0, min(length, from.size-offset)), progress, func(n int64) error {
		_, err := io.CopyBuffer(w, io.LimitReader(from, n), buffer)
		return err
	})
}

// volumeReader reads a volume's file.
type volumeReader struct {
	io.Reader
	size int64
}

func (v *volume) reader(name string) (*volumeReader, error) {
	switch {
	case v.Content != nil && v.isDevice():
		return v.deviceReader(), nil
	case v.Content != nil:
		return &volumeReader{newContentReader(v.Content, v.Size), v.Size}, nil
	case v.Size > 0:
		return nil, fmt.Errorf("volume %s: %w: the simulation kept none of its %d bytes",
			name, hypervisor.ErrUnsupported, v.Size)
	case v.Format == "raw":
		head := make([]byte, headSize)
		v.layer().Encode(head)
		return &volumeReader{io.MultiReader(bytes.NewReader(head), newContentReader(nil, v.Bytes)), v.Bytes}, nil
	}
	h := qcow2Header{Bytes: v.Bytes, BackingPath: v.BackingPath, WrittenBy: v.Written.By, WrittenRun: v.Written.Run}
	head := h.Encode()
	v.layer().Encode(head)
	size := v.fileBytes()
	noise := io.LimitReader(rand.NewChaCha8([32]byte{}), v.noise)
	rest := newContentReader(nil, size-headSize-v.noise)
	return &volumeReader{io.MultiReader(bytes.NewReader(head), noise, rest), size}, nil
}

// writtenDisk is the length of a qcow2 file from QEMU after the first write, in bytes.
const writtenDisk = 384 << 10

// fileBytes is the length of the file.
func (v *volume) fileBytes() int64 {
	switch {
	case v.Size > 0 && !v.isDevice():
		return v.Size
	case v.Format == "raw":
		return v.Bytes
	case v.Data != nil:
		return writtenDisk + v.noise
	}
	return headSize
}
