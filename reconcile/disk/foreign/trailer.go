package foreign

import (
	"bufio"
	"bytes"
	"compress/bzip2"
	"errors"
	"io"

	"github.com/klauspost/compress/gzip"
)

// gunzip and bunzip2 ignore what follows the compressed data, such as padding or OpenWrt's signature. xz allows only
// padding there and zstd nothing, and their libraries agree.

const (
	gzipStart  = "\x1f\x8b\x08"
	bzip2Block = "1AY&SY"
	// maxTrailer is the most bytes other than zeros that are taken for a signature or metadata.
	maxTrailer = 1 << 20
)

var errDamagedMember = errors.New("the file is damaged where one compressed part ends and another begins")

// skipTrailer reads what follows the compressed data, and returns io.EOF unless that looks like more such data.
func skipTrailer(r io.Reader, signature string) error {
	var kept []byte
	for buf := make([]byte, 32<<10); ; {
		n, err := r.Read(buf)
		kept = append(kept, bytes.ReplaceAll(buf[:n], []byte{0}, nil)...)
		if len(kept) > maxTrailer || err == io.EOF && bytes.Contains(kept, []byte(signature)) {
			return errDamagedMember
		}
		if err != nil {
			return err
		}
	}
}

// gzipMembers reads all members of a gzip file, and skips its trailer.
type gzipMembers struct {
	member *gzip.Reader
	packed *bufio.Reader
	end    error
}

func newGzipMembers(packed *bufio.Reader) (*gzipMembers, error) {
	g := &gzipMembers{member: new(gzip.Reader), packed: packed}
	return g, g.open()
}

func (g *gzipMembers) open() error {
	err := g.member.Reset(g.packed)
	g.member.Multistream(false)
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

// Read implements io.Reader.
func (g *gzipMembers) Read(p []byte) (n int, err error) {
	for n == 0 && g.end == nil && len(p) > 0 {
		n, g.end = g.member.Read(p)
		if g.end == io.EOF {
			g.end = g.next()
		}
	}
	return n, g.end
}

// next opens the next member, or returns io.EOF. One whose first bytes are cut off or have a flaw is no trailer.
func (g *gzipMembers) next() error {
	head, err := g.packed.Peek(len(gzipStart))
	if err != nil && (err != io.EOF || len(head) == 0) {
		return err
	}
	matches := 0
	for i := range head {
		if head[i] == gzipStart[i] {
			matches++
		}
	}
	if matches >= min(2, len(head)) {
		return g.open()
	}
	return skipTrailer(g.packed, gzipStart)
}

// errNoStream is how package bzip2 ends at bytes that begin no stream, once it has verified the last one.
const errNoStream = bzip2.StructuralError("bad magic value in continuation file")

// bzip2Streams skips the trailer of a bzip2 file.
type bzip2Streams struct {
	content, packed io.Reader
	end             error
}

// Read implements io.Reader.
func (b *bzip2Streams) Read(p []byte) (n int, err error) {
	if b.end != nil {
		return 0, b.end
	}
	n, b.end = b.content.Read(p)
	if errors.Is(b.end, errNoStream) {
		b.end = skipTrailer(b.packed, bzip2Block)
	}
	return n, b.end
}
