package sim

import (
	"bufio"
	"bytes"
	"io"
	"sync"

	"github.com/klauspost/compress/flate"
)

// headSize is the length of a qcow2 header with room for a path.
const headSize = 1200

// skipBeyond is the size in bytes above which an upload's content is skipped without testing how well it compresses.
const skipBeyond = 1 << 20

// streamChunk is how many bytes of a whole device go through a pipe at once.
const streamChunk = 256 << 10

// newContentReader reads a file of that size from the result of uploadBuffer.Finish, followed by zeros.
func newContentReader(deflated []byte, size int64) io.Reader {
	if deflated == nil {
		return io.LimitReader(zeros{}, size)
	}
	return io.LimitReader(io.MultiReader(flate.NewReader(bytes.NewReader(deflated)), zeros{}), size)
}

// zeros reads as an endless empty disk.
type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

// uploadBuffer reads an upload and keeps it, deflated, as long as it is small.
type uploadBuffer struct {
	r     io.Reader
	limit int    // limit of the compressed size
	size  int64  // expected size of the upload
	head  []byte // see Head

	compressor *compressor
	zeros      int64 // trailing zeros, deflated only if other data follows
	overflowed bool  // the content is too large to keep
}

// newUploadBuffer returns a buffer for size bytes of r. limit is how many compressed bytes it keeps.
func newUploadBuffer(r io.Reader, size int64, limit int) *uploadBuffer {
	if _, seeks := r.(io.Seeker); !seeks && size > 64*streamChunk {
		r = bufio.NewReaderSize(io.LimitReader(r, size), streamChunk)
	}
	return &uploadBuffer{r: r, limit: limit, size: size}
}

// Head returns the first headSize bytes that were consumed, also of content that isn't kept.
func (in *uploadBuffer) Head() []byte { return in.head }

// compressor is a deflater with its input and output buffers.
type compressor struct {
	*flate.Writer
	block    [uploadBlockSize]byte
	deflated bytes.Buffer
}

// compressors are reused, because creating one clears more memory than most uploads contain.
var compressors = sync.Pool{New: func() any {
	w, _ := flate.NewWriter(nil, flate.BestSpeed) // a valid level never fails
	return &compressor{Writer: w}
}}

// Consume reads n more bytes.
func (in *uploadBuffer) Consume(n int64) error {
	if in.compressor == nil {
		in.compressor = compressors.Get().(*compressor)
		in.compressor.deflated.Reset()
		in.compressor.Reset(&in.compressor.deflated)
	}
	if missing := headSize - int64(len(in.head)); missing > 0 {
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
	for ; n > 0; n -= uploadBlockSize {
		block := in.compressor.block[:min(n, uploadBlockSize)]
		if _, err := io.ReadFull(in.r, block); err != nil {
			return unexpectedEOF(err)
		}
		if err := in.add(block); err != nil {
			return err
		}
	}
	return nil
}

// uploadBlockSize is how many bytes of an upload are processed at once.
const uploadBlockSize = 4 << 10

// add keeps a block. The zeros at the end of a file, which are most of a config drive, cost nothing.
func (in *uploadBuffer) add(block []byte) error {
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
func (in *uploadBuffer) Write(p []byte) (int, error) {
	if in.overflowed {
		return len(p), nil
	}
	if in.compressor.deflated.Len() > in.limit {
		in.overflowed = true
		return len(p), nil
	}
	return in.compressor.Write(p)
}

// Finish ends the upload and returns the deflated content, or nil if it was too large.
func (in *uploadBuffer) Finish() []byte {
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
