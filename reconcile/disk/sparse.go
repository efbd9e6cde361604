package disk

import (
	"bytes"
	"context"
	"errors"
	"io"
	"path"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// An upload through libvirt writes the zeros of a raw disk too. One that is largely empty is therefore sent as qcow2 if
// the controller can convert it. Pools may so hold one digest in either format, and the disk is the same in both.

// minSparse is the size in bytes from which a raw disk is worth converting.
const minSparse = 64 * mib

// isLargelyEmpty reports whether a quarter of some samples of a large file are zeros.
func isLargelyEmpty(r io.ReaderAt, size int64) bool {
	const samples = 128
	empty, sample := 0, make([]byte, holeSize)
	for i := int64(0); size >= minSparse && i < samples; i++ {
		if _, err := r.ReadAt(sample, size/samples*i); err == nil && bytes.Count(sample, []byte{0}) == len(sample) {
			empty++
		}
	}
	return empty >= samples/4
}

// orAsItIs returns a function for File.convert that settles for the file itself if it can't be converted.
func orAsItIs(file File, convert converter) converter {
	return func(ctx context.Context, progress Progress) (File, error) {
		if converted, err := convert(ctx, progress); err == nil || ctx.Err() != nil {
			return converted, err
		}
		return file, nil
	}
}

// checkNoTwin returns ErrExists if the slot has a volume in the other format too. The two share a marker, so the end of
// one upload would declare the other complete. Each uploader looks after it has created its own volume.
func (s slot) checkNoTwin(ctx context.Context, file File) error {
	if file.Format != "raw" && !file.wasRaw || !TraitsOf(s.pool).Files {
		return nil
	}
	other := map[string]string{"raw": ".qcow2", "qcow2": ".raw"}[file.Format]
	switch _, err := s.host.GetVolume(ctx, s.pool, strings.TrimSuffix(s.volume, path.Ext(s.volume))+other); {
	case err == nil:
		return hypervisor.ErrExists
	case !errors.Is(err, hypervisor.ErrNotFound):
		return err
	}
	return nil
}
