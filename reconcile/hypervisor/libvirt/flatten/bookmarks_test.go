package flatten

import (
	"bytes"
	"errors"
	"io"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// countedFile counts the bytes that are read from it. It is a hypervisor.Skipper.
type countedFile struct {
	*bytes.Reader
	read *int
}

func (f countedFile) Read(p []byte) (int, error) {
	n, err := f.Reader.Read(p)
	*f.read += n
	return n, err
}

func (f countedFile) ReadAt(p []byte, at int64) (int, error) {
	*f.read += len(p)
	return f.Reader.ReadAt(p, at)
}

func (f countedFile) SkipTo(at int64) error {
	_, err := f.Seek(min(at, f.Size()), io.SeekStart)
	return err
}

func TestMergeGoesOnAtEachBookmark(t *testing.T) {
	const size, stride = 24 << 20, 4 << 20
	older, newer := random(size), random(size)
	clear(older[size-3*MaxWrite:][:MaxWrite]) // The volume's old data must not stay there.
	want := append(newer[:size/2:size/2], older[size/2:]...)
	files := [][]byte{encode(newer[:size/2], 16, func([]int) {}), encode(older, 16, func([]int) {})}
	for _, skips := range []bool{true, false} {
		volume, stopped := bytes.Repeat([]byte{0xee}, size), errors.New("stopped")
		var from hypervisor.Bookmark
		var read, written, runs int
		for err := stopped; err != nil; runs++ {
			d := NewDisk(size, func(p []byte, at int64) error { written += copy(volume[at:], p); return nil })
			zero := func(isComplete bool) {
				for at, length := range d.Zeros(isComplete) {
					clear(volume[at:][:length])
				}
			}
			d.UseBookmarks(hypervisor.Bookmarks{From: from, Stride: stride, Reached: func(at hypervisor.Bookmark) error {
				zero(false)
				from = at
				return stopped
			}})
			err = nil
			for n := 0; n < len(files) && err == nil; n++ {
				err = d.Add(func(use func(io.Reader) error) error {
					if f := (countedFile{bytes.NewReader(files[n]), &read}); skips {
						return use(f)
					}
					return use(bytes.NewBuffer(files[n]))
				})
			}
			if err == nil {
				zero(true)
			} else if !errors.Is(err, stopped) || runs > 20 {
				t.Fatal(err)
			}
		}
		if !bytes.Equal(volume, want) || written != size-MaxWrite || runs < 8 || read > 2*size {
			t.Errorf("skips %v: %d runs have read %d bytes and written %d; equal: %v", skips, runs, read, written,
				bytes.Equal(volume, want))
		}
	}
}
