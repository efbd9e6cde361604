package disk

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/novaplan/novaplan/internal/platform"
)

// The parcel of a file with a sparse digest lacks the holes. Each part of the data follows its offset and its length,
// which have 64 bits in big-endian order. The last part is empty, and its offset is the length of the file.

// withoutHoles returns the parcel of a file that has a sparse digest.
func withoutHoles(f *os.File, size int64) *io.SectionReader {
	var parts []*io.SectionReader
	add := func(offset, length int64) {
		head, _ := binary.Append(nil, binary.BigEndian, [2]int64{offset, length}) // It has a fixed size.
		parts = append(parts, io.NewSectionReader(bytes.NewReader(head), 0, int64(len(head))),
			io.NewSectionReader(f, offset, length))
	}
	for offset, length := range dataOf(f, size) {
		add(offset, length)
	}
	add(size, 0)
	return join(parts)
}

var errNoParcel = errors.New("it is no parcel of a sparse file")

// readParts writes the data in such a parcel to w, and calls skip for the holes in between.
func readParts(parcel io.Reader, w io.Writer, skip func(n int64)) error {
	r, buffer := bufio.NewReader(parcel), make([]byte, mib)
	for at := int64(0); ; {
		var part struct{ Offset, Length int64 }
		err := binary.Read(r, binary.BigEndian, &part)
		if err != nil || part.Offset < at || part.Length < 0 || max(part.Offset, part.Length) > DefaultMaxBytes {
			return errors.Join(errNoParcel, err)
		}
		if skip(part.Offset - at); part.Length == 0 {
			if _, err := r.ReadByte(); err != io.EOF {
				return errors.Join(errNoParcel, err)
			}
			return nil
		}
		if _, err := io.CopyBuffer(w, io.LimitReader(r, part.Length), buffer); err != nil {
			return err
		}
		at = part.Offset + part.Length // If the parcel has ended, the next read tells.
	}
}

// hasSparseDigest reports whether a parcel is that of a file with a sparse digest.
func hasSparseDigest(parcel io.Reader, digest string) bool {
	sum, _ := NewDigester(digest).(*sparseHash)
	return readParts(parcel, sum, sum.skip) == nil && fmt.Sprintf("sha256:%x", sum.Sum(nil)) == digest
}

// withHoles returns the path of the file that a parcel with a sparse digest was made of. The store keeps that like a
// conversion. The caller verifies it.
func (s *Store) withHoles(ctx context.Context, parcel, digest string, progress Progress) (string, error) {
	path := filepath.Join(s.dir, convertedPrefix+hashedName(digest)+".image")
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	from, err := os.Open(parcel)
	if err != nil {
		return "", err
	}
	defer from.Close()
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return "", err
	}
	to, err := os.CreateTemp(s.dir, filepath.Base(path)+".*.work") // MakeRoom removes it after a crash.
	if err != nil {
		return "", err
	}
	defer os.Remove(to.Name()) // unless it has got its name
	w := &sparseWriter{ctx: ctx, store: s, file: to}
	err = readParts(io.TeeReader(from, &meter{ctx: ctx, progress: progress}), w, func(n int64) { w.size += n })
	if errors.Is(err, errNoParcel) && ctx.Err() == nil {
		err = damagedUploadError(parcel)
	}
	if err == nil {
		err = cmp.Or(to.Truncate(w.size), to.Sync())
	}
	if err = errors.Join(err, to.Close()); err != nil {
		return "", err
	}
	return path, platform.Rename(to.Name(), path)
}
