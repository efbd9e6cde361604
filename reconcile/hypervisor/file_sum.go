package hypervisor

import (
	"crypto/sha256"
	"fmt"
	"hash"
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
