package disk

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"hash"
	"io"
	"iter"
	"os"

	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/spec"
)

// SHA-256 takes as long for a hole as for data, so a file with large holes gets a sparse digest; see spec.SparseMark.
// That depends only on the content too. Whoever verifies a digest computes the kind that it is.

// These are the holes, in bytes, from which a file gets a sparse digest. An image's limit is higher, because its
// SHA-256 is worth some seconds: clients verify their downloads by it, and a URL's checksum compares with it.
const (
	leastHolesOfSource = 256 * mib
	leastHolesOfImage  = 4 << 30
)

func leastHoles(image spec.Image) int64 {
	if image.IsOfVolume() {
		return leastHolesOfSource
	}
	return leastHolesOfImage
}

// MayBeSparse reports whether an image is one local file, and large enough to have a sparse digest.
func MayBeSparse(image spec.Image) bool {
	if !platform.Rooted(image.Location) || image.IsCompressed() || image.IsAppliance() || isSplit(image) {
		return false
	}
	path, err := dataPath(image)
	if err != nil {
		return false
	}
	size, _ := sizeOfFile(path) // Whoever needs the file reports that.
	return size >= leastHoles(image)
}

// IsSparse reports whether the file of an image has enough holes for a sparse digest, and no checksum that needs them.
func IsSparse(image spec.Image) (isSparse bool) {
	if image.Checksum != "" || !MayBeSparse(image) {
		return false
	}
	path, _ := dataPath(image) // It has just succeeded.
	withFile(path, func(f *os.File, r *io.SectionReader) {
		holes := r.Size()
		for _, length := range dataOf(f, r.Size()) {
			holes -= length
		}
		isSparse = holes >= leastHoles(image)
	})
	return isSparse
}

// dataOf returns the offsets and lengths of the parts of a file that may be no holes. It ignores short holes.
func dataOf(f *os.File, size int64) iter.Seq2[int64, int64] {
	return func(yield func(offset, length int64) bool) {
		for begin, end := platform.NextData(f, 0, size); begin < size; {
			next, nextEnd := platform.NextData(f, end, size)
			if next < size && next-end < sparseBlock {
				end = nextEnd
				continue
			}
			if !yield(begin, end-begin) {
				return
			}
			begin, end = next, nextEnd
		}
	}
}

// hashFile is hashContent for a file whose holes needn't be read.
func hashFile(ctx context.Context, f *os.File, size int64, want checksum, progress Progress) (string, error) {
	hashes, meter := newHasher(want), &meter{ctx: ctx, total: size, progress: progress}
	skipTo := func(offset int64) error {
		if sum, ok := hashes.Writer.(*sparseHash); ok {
			sum.skip(offset - meter.done)
			meter.done = offset
		}
		zeros := io.NewSectionReader(zeroPaddedReader{bytes.NewReader(nil)}, 0, offset-meter.done)
		_, err := io.Copy(io.MultiWriter(hashes, meter), zeros)
		return err
	}
	buffer := make([]byte, 4*sparseBlock)
	for offset, length := range dataOf(f, size) {
		if err := skipTo(offset); err != nil {
			return "", err
		}
		n, err := io.CopyBuffer(io.MultiWriter(hashes, meter), io.NewSectionReader(f, offset, length), buffer)
		if err == nil && n < length {
			err = io.ErrUnexpectedEOF
		}
		if err != nil {
			return "", err
		}
	}
	if err := skipTo(size); err != nil {
		return "", err
	}
	return hashes.verify()
}

// NewDigester returns a hash that computes the same kind of digest as like.
func NewDigester(like string) hash.Hash {
	if spec.IsSparseDigest(like) {
		return &sparseHash{Hash: sha256.New()}
	}
	return sha256.New()
}

// sparseBlock is part of stored digests, and must never change.
const sparseBlock = 64 << 10

// sparseHash computes a sparse digest: the SHA-256 of each block that isn't all zeros, followed by its offset, and then
// of the length. Zeros pad the last block, numbers have 64 bits in big-endian order, and spec.SparseMark replaces the
// last digits.
type sparseHash struct {
	hash.Hash
	block  [sparseBlock]byte // the one that has begun, and zeros after length
	length int64
}

// Write never fails.
func (s *sparseHash) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		n := copy(s.block[s.length%sparseBlock:], rest)
		s.skip(int64(n))
		rest = rest[n:]
	}
	return len(p), nil
}

// skip stands for writing n zeros.
func (s *sparseHash) skip(n int64) {
	if s.length%sparseBlock+n >= sparseBlock {
		s.endBlock()
	}
	s.length += n
}

func (s *sparseHash) endBlock() {
	if bytes.Count(s.block[:], []byte{0}) < sparseBlock {
		s.Hash.Write(s.block[:])
		s.Hash.Write(binary.BigEndian.AppendUint64(nil, uint64(s.length-s.length%sparseBlock)))
		clear(s.block[:])
	}
}

// Sum ends the file. Only Reset may follow.
func (s *sparseHash) Sum(b []byte) []byte {
	s.endBlock()
	s.Hash.Write(binary.BigEndian.AppendUint64(nil, uint64(s.length)))
	mark, _ := hex.DecodeString(spec.SparseMark) // It is a constant.
	return append(append(b, s.Hash.Sum(nil)[:sha256.Size-len(mark)]...), mark...)
}

// Reset implements hash.Hash.
func (s *sparseHash) Reset() { *s = sparseHash{Hash: sha256.New()} }

// holeyFile is a file that is read from front to back. It implements hypervisor.HoleSkipper.
type holeyFile struct {
	*os.File
	size int64
}

// SkipHole implements hypervisor.HoleSkipper.
func (f holeyFile) SkipHole(unit, most int64) (int64, error) {
	at, err := f.Seek(0, io.SeekCurrent)
	if err != nil {
		return 0, err
	}
	data, _ := platform.NextData(f.File, at, f.size)
	n := min(data-at, most) / unit * unit
	_, err = f.Seek(at+n, io.SeekStart)
	return n, err
}
