package conformance

import (
	"bytes"
	"context"
	"errors"
	"io"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// checkCompared: an upload that reads back what it wrote leaves just that, also nothing at all.
func (s *suite) checkCompared(t *testing.T) {
	ctx := t.Context()
	// the first ones are more than is compared at a time
	for _, data := range [][]byte{content(9*mib + 12345), content(8 * mib), content(1), nil} {
		name, size := volumeName("compared.raw"), int64(len(data))
		s.volume(t, s.a, s.LocalPool, hypervisor.VolumeSpec{Name: name, Format: "raw", Bytes: size})
		var told int64
		must(t, s.a.UploadCompared(ctx, s.LocalPool, name, bytes.NewReader(data), size, func(done int64) {
			told = done
		}))
		if told != size {
			t.Errorf("progress ended at %d of %d", told, size)
		}
		var back bytes.Buffer
		must(t, s.a.DownloadVolume(ctx, s.LocalPool, name, &back, nil))
		if !bytes.Equal(back.Bytes(), data) {
			t.Errorf("%d bytes came back, not the %d that went", back.Len(), size)
		}
	}
}

// checkBrokenCompared: whatever keeps a copy from being one is an error, and the host stays usable.
func (s *suite) checkBrokenCompared(t *testing.T) {
	data := content(9 * mib)
	size := int64(len(data))
	upload := func(ctx context.Context, r io.Reader, size int64, progress func(int64)) error {
		name := volumeName("compared.raw")
		s.volume(t, s.a, s.LocalPool, hypervisor.VolumeSpec{Name: name, Format: "raw", Bytes: int64(len(data))})
		return s.a.UploadCompared(ctx, s.LocalPool, name, r, size, progress)
	}
	ctx := t.Context()
	want(t, "a source that is too short", upload(ctx, bytes.NewReader(data[:5*mib]), size, nil), io.ErrUnexpectedEOF)
	failing := io.MultiReader(bytes.NewReader(data[:5*mib]), &failingReader{})
	want(t, "a failing source", upload(ctx, failing, size, nil), errOurs)
	ended, cancel := context.WithCancel(ctx)
	if upload(ended, bytes.NewReader(data), size, func(int64) { cancel() }) == nil {
		t.Error("an upload whose context ends half-way is a success")
	}
	for what, err := range map[string]error{
		"a source that goes on":                       upload(ctx, bytes.NewReader(data), size-1, nil),
		"a volume that goes on":                       upload(ctx, bytes.NewReader(data[1:]), size-1, nil),
		"a volume that goes on, when nothing is sent": upload(ctx, bytes.NewReader(nil), 0, nil),
	} {
		if err == nil || errors.Is(err, hypervisor.ErrUnknown) {
			t.Errorf("%s: got %v, want an error that is certain", what, err)
		}
	}
	must(t, upload(ctx, bytes.NewReader(data), size, nil))
	missing := s.a.UploadCompared(ctx, s.LocalPool, volumeName("missing.raw"), bytes.NewReader(data), size, nil)
	want(t, "nothing to upload to", missing, hypervisor.ErrNotFound)
}
