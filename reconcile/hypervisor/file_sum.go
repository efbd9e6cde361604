package hypervisor

import (
	"crypto/sha256"
	"encoding"
	"fmt"
	"hash"
	"io"
)

// A file's checksum is made from pieces, because QEMU can hash only what it holds in memory. These sizes are part of
// stored checksums, and must never change.
const (
	HeadBytes   = 256 << 10 // the first piece
	PieceBytes  = 16 << 20  // each further one
	PieceSector = 512       // Zeros pad the last piece to a multiple of this.
)

// FileSum describes a file that was read to its end.
type FileSum struct {
	// Sum is the SHA-256, in hex, of a text with these lines: each piece's SHA-256 in hex, and then Bytes.
	Sum    string
	Bytes  int64
	Header []byte // the first PieceSector bytes
}

// Summer computes the FileSum of what is written to it.
type Summer struct {
	file         FileSum
	lines, piece hash.Hash
	filled       int64 // bytes of the current piece
}

// NewSummer returns the Summer of an empty file.
func NewSummer() *Summer { return &Summer{lines: sha256.New(), piece: sha256.New()} }

// Cursor is the state of a Summer between two pieces. The zero value is that of an empty file.
type Cursor struct {
	Offset int64  `json:"offset,omitempty"`
	Lines  []byte `json:"lines,omitempty"`
}

// Cursor returns the state after the last whole piece.
func (s *Summer) Cursor() Cursor {
	lines, _ := s.lines.(encoding.BinaryMarshaler).MarshalBinary() // That of SHA-256 never fails.
	return Cursor{s.file.Bytes, lines}
}

// Summer returns one that goes on with the byte at the cursor. Unless that is the first, its FileSum has no Header.
func (c Cursor) Summer() (*Summer, error) {
	s := NewSummer()
	s.file.Bytes = c.Offset
	if c.Offset == 0 {
		return s, nil
	}
	s.file.Header = make([]byte, PieceSector)
	return s, s.lines.(encoding.BinaryUnmarshaler).UnmarshalBinary(c.Lines)
}

// Write never fails.
func (s *Summer) Write(p []byte) (int, error) {
	s.file.Header = append(s.file.Header, p[:min(len(p), PieceSector-len(s.file.Header))]...)
	for rest := p; len(rest) > 0; {
		room := PieceBytes - s.filled
		if s.file.Bytes == 0 {
			room = HeadBytes - s.filled
		}
		n := min(room, int64(len(rest)))
		s.piece.Write(rest[:n])
		s.filled, rest = s.filled+n, rest[n:]
		if n == room {
			s.endPiece()
		}
	}
	return len(p), nil
}

// Noting returns a writer to s that passes the Cursor to note, unless that is nil, whenever a piece has been added.
func (s *Summer) Noting(note func(Cursor) error) io.Writer { return notingWriter{s, note} }

type notingWriter struct {
	*Summer
	note func(Cursor) error
}

func (w notingWriter) Write(p []byte) (int, error) {
	before := w.file.Bytes
	if _, _ = w.Summer.Write(p); w.note == nil || w.file.Bytes == before {
		return len(p), nil
	}
	return len(p), w.note(w.Cursor())
}

func (s *Summer) endPiece() {
	s.piece.Write(make([]byte, -s.filled&(PieceSector-1)))
	s.AddPiece(fmt.Sprintf("%x", s.piece.Sum(nil)), s.filled)
	s.piece.Reset()
	s.filled = 0
}

// AddPiece stands for writing a whole piece, which a host has hashed.
func (s *Summer) AddPiece(sum string, bytes int64) {
	fmt.Fprintln(s.lines, sum)
	s.file.Bytes += bytes
}

// Finish ends the file. It may be called only once.
func (s *Summer) Finish() FileSum {
	if s.filled > 0 {
		s.endPiece()
	}
	fmt.Fprintln(s.lines, s.file.Bytes)
	s.file.Sum = fmt.Sprintf("%x", s.lines.Sum(nil))
	return s.file
}
