package libvirt

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// countedReader counts the bytes that are read back.
type countedReader struct {
	io.ReaderAt
	bytes int
}

func (r *countedReader) ReadAt(p []byte, at int64) (int, error) {
	r.bytes += len(p)
	return r.ReaderAt.ReadAt(p, at)
}

// TestCheckerFindsEveryWrongByte, whatever the host's checksums are worth, and reads back only what they don't cover.
func TestCheckerFindsEveryWrongByte(t *testing.T) {
	const size, head = 3<<20 + 7, hypervisor.HeadBytes
	want := bytes.Repeat([]byte{7}, size)
	for host, readBack := range map[string]int{"good": head + 7, "wrong": size, "refusing": size} {
		for _, spoilt := range []int{-1, 0, head - 1, head, size - 8, size - 1} {
			stored := bytes.Clone(want)
			if spoilt >= 0 {
				stored[spoilt]++
			}
			volume := &countedReader{ReaderAt: bytes.NewReader(stored)}
			c := checker{volume: volume, hash: func(offset, length int64) (string, error) {
				switch host {
				case "wrong":
					return "0", nil
				case "refusing":
					return "", hypervisor.ErrAborted
				}
				return anyFrames.sum(stored[offset:][:length]), nil
			}}
			err := c.check(want, 0)
			if spoilt < 0 && (err != nil || volume.bytes != readBack) || spoilt >= 0 && !errors.Is(err, errReadBackDiffers) {
				t.Errorf("a %s host, byte %d spoilt: %v, after reading %d bytes", host, spoilt, err, volume.bytes)
			}
		}
	}
}

func TestPiecesCoverTheDataOfBothFiles(t *testing.T) {
	const m = 1 << 20
	at := func(offset, length int64) hypervisor.Range {
		return hypervisor.Range{Offset: offset * m, Length: length * m}
	}
	got := extents{at(1, 1), at(3, 20), at(100, 1), at(1<<20, 2), at(2, 30), at(104, 1), at(1<<20, 1)}.pieces()
	if want := (extents{at(1, 16), at(17, 15), at(100, 1), at(104, 1), at(1<<20, 2)}); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
