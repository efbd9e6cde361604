package libvirt

import (
	"bufio"
	"bytes"
	"context"
	"io"
)

// holeBytes is the size of the blocks of zeros that a compared upload leaves out. Each run of data between them
// costs a stream, after which libvirt flushes the file and scans the pool.
const holeBytes = 1 << 20

// sendSparsely is sendPart without the blocks of zeros, which libvirt would allocate. The part is still read back in
// full. It writes everything where a new volume may hold something else: in a logical volume, and at the beginning of
// a file, which has the tables of an empty qcow2 disk.
func (u *comparedUpload) sendSparsely(ctx context.Context, s *session, p uploadPart, content io.Reader) error {
	if u.isPadded || p.offset < maxPartSize {
		return u.sendPart(ctx, s, p, content)
	}
	if p.offset == maxPartSize { // The file gets its length first, so that a hole at the end of a part can be read.
		last := uploadPart{offset: u.source.size - 1, size: 1}
		if err := u.sendPart(ctx, s, last, bytes.NewReader([]byte{0})); err != nil {
			return err
		}
	}
	r := &extentReader{blocks: bufio.NewReaderSize(content, holeBytes)}
	for r.skipHole() {
		if err := u.sendPart(ctx, s, uploadPart{offset: p.offset + r.offset, size: p.size - r.offset}, r); err != nil {
			return err
		}
	}
	return u.source.failure()
}

// extentReader reads a stream up to its next block of zeros. It takes an error for the end of the stream, because the
// streamReader beneath it keeps that.
type extentReader struct {
	blocks *bufio.Reader
	offset int64 // of the next byte
}

// peekHole returns the length of the next block if it has only zeros, and whether there is a next block.
func (r *extentReader) peekHole() (length int, more bool) {
	block, _ := r.blocks.Peek(holeBytes)
	if bytes.Count(block, []byte{0}) < len(block) {
		return 0, true
	}
	return len(block), len(block) > 0
}

// skipHole advances to the next block with data, and reports whether there is one.
func (r *extentReader) skipHole() bool {
	for {
		length, more := r.peekHole()
		if length == 0 {
			return more
		}
		_, _ = r.blocks.Discard(length) // The block is in the buffer.
		r.offset += int64(length)
	}
}

// Read implements io.Reader.
func (r *extentReader) Read(p []byte) (int, error) {
	if length, more := r.peekHole(); length > 0 || !more {
		return 0, io.EOF
	}
	n, err := r.blocks.Read(p)
	r.offset += int64(n)
	return n, err
}
