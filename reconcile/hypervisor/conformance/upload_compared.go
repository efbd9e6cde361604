package conformance

import (
	"bytes"
	"context"
	"errors"
	"io"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// checkCompared checks that UploadCompared stores exactly the data given, even if that is empty.
func (s *suite) checkCompared(t *testing.T) {
	ctx := t.Context()
	// The first two cases span several parts.
	for _, data := range [][]byte{randomBytes(9*mib + 12345), randomBytes(8 * mib), randomBytes(1), nil} {
		name, size := volumeName("compared.raw"), int64(len(data))
		s.createVolume(t, s.a, s.LocalPool, hypervisor.VolumeSpec{Name: name, Format: "raw", Bytes: size})
		var reported int64
		must(t, s.a.UploadCompared(ctx, s.LocalPool, name, bytes.NewReader(data), size, func(done int64) {
			reported = done
		}))
		if reported != size {
			t.Errorf("progress ended at %d of %d", reported, size)
		}
		var back bytes.Buffer
		must(t, s.a.DownloadVolume(ctx, s.LocalPool, name, &back, nil))
		if !bytes.Equal(back.Bytes(), data) {
			t.Errorf("%d bytes came back, not the %d that went", back.Len(), size)
		}
	}
}

// checkBrokenCompared checks that every incomplete or inexact copy is an error, and that the host stays usable.
func (s *suite) checkBrokenCompared(t *testing.T) {
	data := randomBytes(9 * mib)
	size := int64(len(data))
	upload := func(ctx context.Context, r io.Reader, size int64, progress func(int64)) error {
		name := volumeName("compared.raw")
		s.createVolume(t, s.a, s.LocalPool, hypervisor.VolumeSpec{Name: name, Format: "raw", Bytes: int64(len(data))})
		return s.a.UploadCompared(ctx, s.LocalPool, name, r, size, progress)
	}
	ctx := t.Context()
	wantErr(t, "a source that is too short", upload(ctx, bytes.NewReader(data[:5*mib]), size, nil), io.ErrUnexpectedEOF)
	failing := io.MultiReader(bytes.NewReader(data[:5*mib]), &failingReader{})
	wantErr(t, "a failing source", upload(ctx, failing, size, nil), errLocalEnd)
	ended, cancel := context.WithCancel(ctx)
	if upload(ended, bytes.NewReader(data), size, func(int64) { cancel() }) == nil {
		t.Error("an upload whose context ends half-way is a success")
	}
	for label, err := range map[string]error{
		"a source that goes on":                       upload(ctx, bytes.NewReader(data), size-1, nil),
		"a volume that goes on":                       upload(ctx, bytes.NewReader(data[1:]), size-1, nil),
		"a volume that goes on, when nothing is sent": upload(ctx, bytes.NewReader(nil), 0, nil),
	} {
		if err == nil || errors.Is(err, hypervisor.ErrUnknown) {
			t.Errorf("%s: got %v, want an error that is certain", label, err)
		}
	}
	must(t, upload(ctx, bytes.NewReader(data), size, nil))
	missing := s.a.UploadCompared(ctx, s.LocalPool, volumeName("missing.raw"), bytes.NewReader(data), size, nil)
	wantErr(t, "nothing to upload to", missing, hypervisor.ErrNotFound)
}
