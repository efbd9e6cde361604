package sim

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"path"
	"sync"
	"time"

	"github.com/klauspost/compress/flate"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// transferSteps is how often a transfer that takes time reports its progress.
const transferSteps = 20

// skipBeyond is the size in bytes above which an upload's content is skipped without testing how well it compresses.
const skipBeyond = 1 << 20

// UploadVolume fills a volume. Content that exceeds Options.KeepContent isn't kept, and isn't even read if r can seek.
func (c *conn) UploadVolume(
	ctx context.Context, want hypervisor.Pool, name string, r io.Reader, size int64, progress func(int64),
) error {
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
	in := &contentBuffer{r: r, limit: c.world.opts.KeepContent, size: size}
	err = c.transfer(ctx, method, admitted.cut, size, progress, func(n int64) (err error) {
		if err = in.consume(n); err == nil {
			c.world.transact(func(t *txn) { err = into.write(t, n) })
		}
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("volume %s: %w", name, err)
	}
	content := in.finish() // Deflating under the world's lock would hold up all hosts.
	_, err = call(ctx, c.withoutFaults(), method, func(t *txn) (none, error) {
		into.finish(t, size, in.head, content)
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
	return &conn{world: c.world, host: c.host, name: c.name, faultDecided: true, direct: c.direct, closed: c.closed}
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
	host *host
	pool *pool
	name string
	file *volume
	done int64

	before int64 // bytes of the file when it was opened
}

// openVolume opens a volume for an upload: from here on its content is incomplete.
func (t *txn) openVolume(h *host, want hypervisor.Pool, name string, size int64) (*openVolume, error) {
	p, v, err := t.w.findVolume(h, want, name)
	if err != nil {
		return nil, err
	}
	before := v.fileBytes()
	v.Incomplete, v.Content, v.Size = true, nil, 0
	t.logVolume(p, name)
	if grow := size - v.Allocated; grow > t.w.freeBytes(h, p) {
		return nil, fmt.Errorf("volume %s: %w", path.Join(p.path, name), hypervisor.ErrNoSpace)
	}
	return &openVolume{host: h, pool: p, name: name, file: v, before: before}, nil
}

// isLinked reports whether the volume is still in its pool.
func (o *openVolume) isLinked() bool { return o.pool.volumes[o.name] == o.file }

// write accounts for n more bytes. They are journalled only when the upload finishes, so an upload that dies with the
// process leaves an incomplete file of arbitrary size.
func (o *openVolume) write(t *txn, n int64) error {
	o.done += n
	if grow := o.done - o.file.Allocated; o.isLinked() && grow > 0 {
		if grow > t.w.freeBytes(o.host, o.pool) {
			return hypervisor.ErrNoSpace
		}
		o.pool.setAllocated(o.file, o.done)
	}
	return nil
}

// finish marks the content as complete. A qcow2 volume takes its virtual size from its header.
func (o *openVolume) finish(t *txn, size int64, head, content []byte) {
	v := o.file
	v.Incomplete, v.Size, v.Content = false, size, content
	if v.Format == "raw" {
		v.Bytes = max(v.Bytes, size)
	} else {
		v.readHeader(head)
	}
	if o.isLinked() {
		t.logVolume(o.pool, o.name)
	}
}

// DownloadVolume copies a volume's content, if the world has kept it.
func (c *conn) DownloadVolume(
	ctx context.Context, want hypervisor.Pool, name string, w io.Writer, progress func(int64),
) error {
	const method = "DownloadVolume"
	admitted := c.admitTransfer(ctx, method)
	if admitted.err != nil || admitted.dropped || admitted.lost {
		return c.admissionError(method, admitted)
	}
	content, err := call(ctx, c.withoutFaults(), method, func(t *txn) (*volumeReader, error) {
		_, v, err := t.w.findVolume(c.host, want, name)
		if err != nil {
			return nil, err
		}
		return v.reader(name)
	})
	if err != nil {
		return err
	}
	return c.transfer(ctx, method, admitted.cut, content.size, progress, func(n int64) error {
		_, err := io.CopyN(w, content, n)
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
	case v.Content != nil:
		padded := io.MultiReader(flate.NewReader(bytes.NewReader(v.Content)), zeros{})
		return &volumeReader{io.LimitReader(padded, v.Size), v.Size}, nil
	case v.Size > 0:
		return nil, fmt.Errorf("volume %s: %w: the simulation kept none of its %d bytes",
			name, hypervisor.ErrUnsupported, v.Size)
	case v.Format == "raw":
		return &volumeReader{io.LimitReader(zeros{}, v.Bytes), v.Bytes}, nil
	}
	return &volumeReader{bytes.NewReader(qcow2Header(v)), qcow2HeadSize}, nil
}

// fileBytes is the length of the file.
func (v *volume) fileBytes() int64 {
	switch {
	case v.Size > 0:
		return v.Size
	case v.Format == "raw":
		return v.Bytes
	}
	return qcow2HeadSize
}

// zeros reads as an endless empty disk.
type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

// The qcow2 header is big-endian. It has the magic and version, then the offset of the backing file's path at byte 8,
// the path's length at byte 16, and the virtual size at byte 24.
const (
	qcow2Magic    = "QFI\xfb"
	qcow2HeadSize = 1200 // with room for a path
	qcow2PathAt   = 104
)

// readHeader sets the volume's size, backing file and last write from a qcow2 header. It ignores other content.
func (v *volume) readHeader(head []byte) {
	if len(head) < 32 || string(head[:4]) != qcow2Magic {
		return
	}
	v.Bytes = int64(binary.BigEndian.Uint64(head[24:]))
	at, length := binary.BigEndian.Uint64(head[8:]), uint64(binary.BigEndian.Uint32(head[16:]))
	size := uint64(len(head))
	if v.BackingPath = ""; at > 0 && at <= size && length <= size-at {
		v.BackingPath = string(head[at : at+length])
	}
	v.Written = decodeWriteMark(head)
}

// qcow2Header builds the header of a qcow2 file. For a disk that guests write, the header is the only content that is
// simulated.
func qcow2Header(v *volume) []byte {
	head := make([]byte, qcow2HeadSize)
	copy(head, qcow2Magic)
	binary.BigEndian.PutUint32(head[4:], 2)
	binary.BigEndian.PutUint32(head[20:], 16)
	binary.BigEndian.PutUint64(head[24:], uint64(v.Bytes))
	if v.BackingPath != "" {
		binary.BigEndian.PutUint64(head[8:], qcow2PathAt)
		binary.BigEndian.PutUint32(head[16:], uint32(copy(head[qcow2PathAt:], v.BackingPath)))
	}
	v.Written.encode(head)
	return head
}

// contentBuffer reads an upload and keeps it, deflated, as long as it is small.
type contentBuffer struct {
	r     io.Reader
	limit int   // limit of the compressed size
	size  int64 // expected size of the upload
	head  []byte

	compressor *compressor
	zeros      int64 // trailing zeros, deflated only if other data follows
	overflowed bool  // the content is too large to keep
}

// compressor is a deflater with its input and output buffers.
type compressor struct {
	*flate.Writer
	block    [contentBlock]byte
	deflated bytes.Buffer
}

// compressors are reused, because creating one clears more memory than most uploads contain.
var compressors = sync.Pool{New: func() any {
	w, _ := flate.NewWriter(nil, flate.BestSpeed) // a valid level never fails
	return &compressor{Writer: w}
}}

// consume reads n more bytes.
func (in *contentBuffer) consume(n int64) error {
	if in.compressor == nil {
		in.compressor = compressors.Get().(*compressor)
		in.compressor.deflated.Reset()
		in.compressor.Reset(&in.compressor.deflated)
	}
	if missing := qcow2HeadSize - int64(len(in.head)); missing > 0 {
		part := in.compressor.block[:min(missing, n)]
		if _, err := io.ReadFull(in.r, part); err != nil {
			return unexpectedEOF(err)
		}
		in.head = append(in.head, part...)
		if _, err := in.compressor.Write(part); err != nil {
			return err
		}
		n -= int64(len(part))
	}
	if s, ok := in.r.(io.Seeker); ok && in.size > max(int64(in.limit), skipBeyond) {
		in.overflowed = true
		return skip(s, n)
	}
	for ; n > 0; n -= contentBlock {
		block := in.compressor.block[:min(n, contentBlock)]
		if _, err := io.ReadFull(in.r, block); err != nil {
			return unexpectedEOF(err)
		}
		if err := in.add(block); err != nil {
			return err
		}
	}
	return nil
}

// contentBlock is how many bytes of an upload are processed at once.
const contentBlock = 4 << 10

// add keeps a block. The zeros at the end of a file, which are most of a config drive, cost nothing.
func (in *contentBuffer) add(block []byte) error {
	if block[0] == 0 && bytes.Equal(block[1:], block[:len(block)-1]) {
		in.zeros += int64(len(block))
		return nil
	}
	if _, err := io.CopyN(in, zeros{}, in.zeros); err != nil {
		return err
	}
	in.zeros = 0
	_, err := in.Write(block)
	return err
}

// unexpectedEOF turns io.EOF into io.ErrUnexpectedEOF, because the caller announced more data.
func unexpectedEOF(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

// Write compresses p, or discards it once the limit is exceeded.
func (in *contentBuffer) Write(p []byte) (int, error) {
	if in.overflowed {
		return len(p), nil
	}
	if in.compressor.deflated.Len() > in.limit {
		in.overflowed = true
		return len(p), nil
	}
	return in.compressor.Write(p)
}

// finish ends the upload and returns the deflated content, or nil if it was too large.
func (in *contentBuffer) finish() []byte {
	if in.compressor == nil {
		return nil
	}
	p := in.compressor
	in.compressor = nil
	defer compressors.Put(p)
	if err := p.Close(); in.overflowed || err != nil || p.deflated.Len() > in.limit {
		return nil
	}
	return bytes.Clone(p.deflated.Bytes())
}

// skip moves s by n bytes that must exist.
func skip(s io.Seeker, n int64) error {
	at, err := s.Seek(0, io.SeekCurrent)
	if err != nil {
		return err
	}
	end, err := s.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	if end-at < n {
		return io.ErrUnexpectedEOF
	}
	_, err = s.Seek(at+n, io.SeekStart)
	return err
}
