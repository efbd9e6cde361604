package disk

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/novaplan/novaplan/spec"
)

func TestFetchOfAnUpload(t *testing.T) {
	s, content, path := newStore(t), testImage(), filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	image := spec.Image{Location: spec.UploadPrefix + sha256Of(content), Format: "qcow2"}
	_, err := s.Fetch(t.Context(), image, nil)
	wantKind(t, "outside a server", err, ErrImage)

	s.opts.Uploads = func(context.Context, string) (string, error) { return path, nil }
	if file, err := s.Fetch(t.Context(), image, nil); err != nil || file.Path != path {
		t.Errorf("got %+v, %v", file, err)
	}
	image.Location = spec.UploadPrefix + sha256Of(nil)
	_, err = s.Fetch(t.Context(), image, nil)
	wantKind(t, "a file that differs from its name", err, ErrChecksum)
}
