package libvirt

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/nbd"
)

// volumeBytes is access to a volume's file or device, whatever its format. Package nbd has the contracts.
type volumeBytes interface {
	io.ReaderAt
	io.WriterAt
	Zero(offset, length int64) error
	Flush() error
}

// way is how a transfer reaches its volume.
type way struct {
	chunkBytes  int64 // the most that one request carries
	parallel    int   // chunks that are under way at once
	hasHoles    bool  // it is a file, whose holes are cheap to find
	hidesErrors bool  // a write may seem to succeed although it has failed
	open        func(fn func(volumeBytes) error) error
	hash        hasher // of what was written; may be nil
	// resize sets the length of a file that isn't open. It is nil where writes extend a file, or nothing can.
	resize func(length int64) error
}

// These failures of an upload are definite. They wrap none of the port's sentinels, because the host did answer and a
// retry wouldn't help.
var (
	errReadBackDiffers = errors.New("the data read back differs from the data written")
	errSourceTooLong   = errors.New("the source is longer than announced")
)

// upload is one run of UploadVolume or UploadCompared.
type upload struct {
	to         transferred
	size       int64 // or hypervisor.UntilEOF
	isCompared bool

	source    *streamReader
	content   io.Reader // source, and what has been read ahead of it
	unlimited io.Reader // the reader beneath source, without its size limit
}

func newUpload(ctx context.Context, r io.Reader, size int64, progress func(int64)) *upload {
	source := newStreamReader(ctx, r, size, progress)
	return &upload{size: size, source: source, content: source, unlimited: r}
}

// An upload of unknown length makes its file twice as long at a time, within these limits in bytes.
const (
	leastGrowth = 64 << 20
	mostGrowth  = 16 << 30
)

func (u *upload) run(by way) error {
	length := u.to.length
	for at := int64(0); ; {
		end := u.size
		if end == hypervisor.UntilEOF {
			end = at + min(max(at, leastGrowth), mostGrowth)
		}
		if by.resize != nil && end > length {
			if err := by.resize(end); err != nil {
				return err
			}
			length = end
		}
		err := by.open(func(to volumeBytes) (err error) {
			if at, err = u.writeChunks(by, to, at, end); err != nil {
				return err
			}
			return to.Flush()
		})
		if err == nil && u.size == hypervisor.UntilEOF && at == end {
			continue
		}
		// After a refusal, another way must find the file as it was.
		needed := max(at, u.to.length)
		if by.resize != nil && length > needed && (err == nil || at == 0 && isRefusal(err)) {
			if shrinkErr := by.resize(needed); shrinkErr != nil {
				return &lostError{errors.New(cmp.Or(err, shrinkErr).Error())}
			}
		}
		return err
	}
}

// flushedBytes is how often an upload is flushed. That keeps the host's cache small, and shows others that the file grows.
const flushedBytes = 64 << 20

// writeChunks writes the content from one offset up to another, or to its end. It returns how far it has come.
func (u *upload) writeChunks(by way, to volumeBytes, at, end int64) (int64, error) {
	group, failed := errgroup.WithContext(context.Background())
	size, parallel, checks := by.chunkBytes, by.parallel, &checker{volume: to, hash: by.hash}
	if by.hash != nil {
		size, parallel = checkedBytes, checkedAtOnce
	}
	buffers := make(chan []byte, parallel)
	for range parallel {
		buffers <- nil
	}
	for isEnded, unflushed := false, int64(0); !isEnded && at < end; {
		at += u.skipHole(at, by.chunkBytes, end)
		buffer, offset, length := <-buffers, at, min(size, end-at)
		if failed.Err() != nil {
			break
		}
		if buffer == nil {
			buffer = make([]byte, wholeSectors(length))
		}
		n, hole, err := u.readPiece(buffer[:length], at, by.chunkBytes, end)
		if u.source.failure() != nil || errors.Is(err, context.Canceled) {
			return at, cmp.Or(group.Wait(), err, u.source.failure())
		}
		if isEnded, at = err != nil, at+int64(n)+hole; n == 0 {
			break
		}
		if !u.to.isFile() && u.to.ref.Name == "" { // Ceph's volumes are read in whole sectors.
			clear(buffer[n:wholeSectors(int64(n))])
			n = int(wholeSectors(int64(n)))
		}
		isFlushed := unflushed >= flushedBytes
		unflushed = unflushed%flushedBytes + int64(n)
		group.Go(func() error {
			defer func() { buffers <- buffer }()
			err := u.writeChecked(by, to, checks, buffer[:n], offset)
			if err == nil && isFlushed {
				return to.Flush()
			}
			return err
		})
	}
	return at, group.Wait()
}

// readPiece fills p with the content at an offset, or stops early after it has passed over a hole of that many bytes.
func (u *upload) readPiece(p []byte, at, chunkBytes, end int64) (n int, hole int64, err error) {
	for chunk := range slices.Chunk(p, int(chunkBytes)) {
		if n > 0 {
			if hole = u.skipHole(at+int64(n), chunkBytes, end); hole > 0 {
				break
			}
		}
		read, err := io.ReadFull(u.content, chunk)
		if n += read; err != nil {
			return n, 0, err
		}
	}
	return n, hole, nil
}

// skipHole passes over a hole of the source at an offset, if that is beyond the former end of a file. It leaves the
// last byte before end.
func (u *upload) skipHole(at, unit, end int64) int64 {
	if !u.isBeyondFormerEnd(at) || u.content != u.source {
		return 0
	}
	return u.source.skipHole(unit, end-at-1)
}

// writeChecked writes some chunks. If that is needed, it verifies them, except for the holes that it has left.
func (u *upload) writeChecked(by way, to volumeBytes, checks *checker, p []byte, offset int64) error {
	isWritten := make([]bool, (int64(len(p))+by.chunkBytes-1)/by.chunkBytes)
	err := eachChunk(p, offset, by.chunkBytes, func(chunk []byte, at int64) error {
		isNewHole, err := u.writeChunk(by, to, chunk, at)
		isWritten[(at-offset)/by.chunkBytes] = !isNewHole
		return err
	})
	if err != nil || !u.isCompared && !by.hidesErrors {
		return err
	}
	for n := 0; n < len(isWritten) && err == nil; n++ {
		begin := int64(n) * by.chunkBytes
		for n < len(isWritten) && isWritten[n] {
			n++
		}
		run, at := p[begin:min(int64(n)*by.chunkBytes, int64(len(p)))], offset+begin
		holes := holeFinder{volume: to, length: at + int64(len(run))}
		if len(run) > 0 && !(by.hasHoles && isZeros(run) && holes.isHole(at, int64(len(run)))) {
			err = checks.check(run, at)
		}
	}
	return err
}

// newTables is more than the tables of an empty qcow2 disk take, which are all that a new file has.
const newTables = 64 << 20

// writeChunk leaves zeros out where the file has them already. The last chunk gives a file its length. It reports
// whether the chunk is a hole beyond the file's former end.
func (u *upload) writeChunk(by way, to volumeBytes, chunk []byte, at int64) (isNewHole bool, err error) {
	length := int64(len(chunk))
	switch {
	case u.size == hypervisor.UntilEOF, at+length >= u.size, !u.isBeyondFormerEnd(at) && !isZeros(chunk):
		_, err = to.WriteAt(chunk, at)
	case u.isBeyondFormerEnd(at):
		data, skipped := trimZeros(chunk)
		if len(data) == 0 {
			return true, nil
		}
		if by.resize == nil { // Only writes extend the file, and the chunk is read back to its end.
			data = chunk[skipped:]
		}
		_, err = to.WriteAt(data, at+skipped)
	case !u.to.isFile() || !u.isCompared || at < newTables:
		err = to.Zero(at, length)
	}
	return false, err
}

// isBeyondFormerEnd reports whether a file had no bytes from an offset on, so that what isn't written there is a hole.
func (u *upload) isBeyondFormerEnd(at int64) bool {
	return u.to.isFile() && u.to.length != unmeasured && at >= u.to.length
}

// trimZeros removes the clusters of zeros at both ends of a chunk, and returns how far the rest is into it.
func trimZeros(chunk []byte) (rest []byte, skipped int64) {
	const cluster = hypervisor.ClusterBytes
	for len(chunk) >= cluster && isZeros(chunk[:cluster]) {
		chunk, skipped = chunk[cluster:], skipped+cluster
	}
	for len(chunk) >= cluster && isZeros(chunk[len(chunk)-cluster:]) {
		chunk = chunk[:len(chunk)-cluster]
	}
	return chunk, skipped
}

func isZeros(p []byte) bool { return len(p) == 0 || p[0] == 0 && bytes.Equal(p[1:], p[:len(p)-1]) }

// checkNothingIsLeft fails if the source or the file goes on beyond the bytes that were sent.
func (u *upload) checkNothingIsLeft() error {
	switch n, err := io.CopyN(io.Discard, u.unlimited, 1); {
	case n > 0:
		u.source.fail(fmt.Errorf("%w: %d bytes", errSourceTooLong, u.size))
	case !errors.Is(err, io.EOF):
		u.source.fail(err)
	case u.to.isFile() && u.to.length > u.source.transferred():
		return fmt.Errorf("%w: it has %d bytes, and %d were sent", errReadBackDiffers, u.to.length, u.source.transferred())
	}
	return u.source.failure()
}

// holeFinder tells the holes of a volume that is read from front to back.
type holeFinder struct {
	volume volumeBytes
	length int64
	data   extents // from the last question up to known
	known  int64
}

// isHole reports whether a copier knows that a range reads as zeros. It is false for a volume that no copier serves.
func (f *holeFinder) isHole(offset, length int64) bool {
	const window = 1 << 30
	c, isServed := f.volume.(*nbd.Client)
	if !isServed || offset+length > f.length {
		return false
	}
	if offset+length > f.known {
		f.data, f.known = nil, min(f.length, offset+window)
		if c.Extents(nbd.Allocation, offset, f.known-offset, f.data.addData) != nil { // The read tells what is wrong.
			f.data = extents{{Offset: offset, Length: f.known - offset}}
		}
	}
	for len(f.data) > 0 && f.data[0].End() <= offset {
		f.data = f.data[1:]
	}
	return len(f.data) == 0 || f.data[0].Offset >= offset+length
}

// download copies the first bytes of a volume. It asks for no more than a few chunks ahead of the target, and for none
// that is a hole.
func download(ctx context.Context, by way, begin, length int64, target *streamWriter) error {
	type chunk struct {
		data []byte
		read chan error
	}
	return by.open(func(from volumeBytes) error {
		if served, ok := from.(interface{ Size() int64 }); ok {
			length = min(length, served.Size())
		}
		holes := holeFinder{volume: from}
		if by.hasHoles {
			holes.length = length
		}
		var queue []chunk
		var unused []byte
		for at := begin; at < length || len(queue) > 0; queue = queue[1:] {
			for ; at < length && len(queue) < by.parallel; at += by.chunkBytes {
				n := min(by.chunkBytes, length-at)
				if unused == nil {
					unused = make([]byte, n)
				}
				c, offset := chunk{unused[:n], make(chan error, 1)}, at
				if holes.isHole(offset, n) {
					clear(c.data)
					c.read <- nil
				} else {
					go func() {
						_, err := from.ReadAt(c.data, offset)
						c.read <- err
					}()
				}
				queue, unused = append(queue, c), nil
			}
			if err := cmp.Or(<-queue[0].read, ctx.Err()); err != nil {
				return err
			}
			if _, _ = target.Write(queue[0].data); target.failure() != nil {
				return target.failure()
			}
			unused = queue[0].data
		}
		return nil
	})
}
