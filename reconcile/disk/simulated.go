package disk

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/novaplan/novaplan/internal/qcow2"
	"github.com/novaplan/novaplan/spec"
)

// Simulated is a Source of fake images that needs neither network nor files. An image consists of zeros, after a header
// if it is qcow2. Its digest is the known one, or else a stand-in derived from the spec.
type Simulated struct {
	Size        int64 // bytes of each image; 0 is 200 MiB
	VirtualSize int64 // virtual size of each image; 0 is 256 MiB
	// Uploads, if it is set, must have the file of an uploaded image, although its content isn't used.
	Uploads Uploads
}

var _ Source = Simulated{}

const (
	simulatedSize        = 200 << 20
	simulatedVirtualSize = 256 << 20
)

// Fetch returns the image at once.
func (s Simulated) Fetch(ctx context.Context, image spec.Image, progress Progress) (File, error) {
	image.Format = poolFormat(image)
	if image.Format != "qcow2" && image.Format != "raw" {
		return File{}, fmt.Errorf("%w: %q is neither qcow2 nor raw", ErrFormat, image.Format)
	}
	if image.IsUpload() && s.Uploads != nil {
		if _, err := s.Uploads.find(ctx, image); err != nil {
			return File{}, fmt.Errorf("%w: %w", ErrImage, err)
		}
	}
	f := File{Format: image.Format, Size: s.size(), VirtualSize: s.VirtualSize}
	if f.VirtualSize == 0 {
		f.VirtualSize = simulatedVirtualSize
	}
	if f.Format == "raw" {
		f.VirtualSize = f.Size
	}
	f.Digest = cmp.Or(image.Content(), image.StandIn())
	var head []byte
	if f.Format == "qcow2" {
		head = emptyQcow2(f.VirtualSize)
	}
	f.open = func(context.Context) (io.ReadSeekCloser, error) {
		return nopCloser{io.NewSectionReader(zeroPaddedReader{bytes.NewReader(head)}, 0, f.Size)}, nil
	}
	f.convertDisk = func(string) converter { return s.disk }
	progress.report(f.Size, f.Size)
	return f, ctx.Err()
}

// disk returns a disk that fits every volume, because the size of the real one is unknown.
func (Simulated) disk(ctx context.Context, _ Progress) (File, error) {
	return File{Format: "qcow2", Size: mib, VirtualSize: mib, open: func(context.Context) (io.ReadSeekCloser, error) {
		return nopCloser{io.NewSectionReader(zeroPaddedReader{bytes.NewReader(emptyQcow2(mib))}, 0, mib)}, nil
	}}, ctx.Err()
}

// SizeOf returns the size in bytes, which is the same for every image.
func (s Simulated) SizeOf(context.Context, spec.Image) (int64, error) { return s.size(), nil }

func (s Simulated) size() int64 {
	if s.Size == 0 {
		return simulatedSize
	}
	return s.Size
}

// emptyQcow2 returns the header of a qcow2 file, version 3, that holds nothing.
func emptyQcow2(virtual int64) []byte {
	return qcow2.Header{Version: 3, ClusterBits: 16, Size: uint64(virtual), Length: qcow2.HeaderBytes}.Encode()
}

// zeroPaddedReader reads as head followed by an endless run of zeros.
type zeroPaddedReader struct{ head *bytes.Reader }

// ReadAt fills p.
func (r zeroPaddedReader) ReadAt(p []byte, at int64) (int, error) {
	clear(p)
	if at < r.head.Size() {
		if _, err := r.head.ReadAt(p, at); err != nil && err != io.EOF {
			return 0, err
		}
	}
	return len(p), nil
}

// nopCloser is a reader with nothing to close.
type nopCloser struct{ io.ReadSeeker }

// Close does nothing.
func (nopCloser) Close() error { return nil }
