package operator

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestWithdrawnArchive: a failed move removes its archive, wherever it failed. If it can't, the error warns not to use
// the archive.
func TestWithdrawnArchive(t *testing.T) {
	cause := errors.New("sync of the folder: input/output error") // after the rename
	for name, tc := range map[string]struct {
		make func(path string) error
		want string
		left bool
	}{
		"before it had its name": {func(string) error { return nil }, "nothing moved", false},
		"after": {func(path string) error {
			return os.WriteFile(path, []byte("archive"), 0o600)
		}, "nothing moved", false},
		"it can't be removed": {func(path string) error {
			return os.MkdirAll(filepath.Join(path, "x"), 0o700)
		}, "must not be used", true},
	} {
		path := filepath.Join(t.TempDir(), "fleet.snapshot")
		if err := tc.make(path); err != nil {
			t.Fatal(err)
		}
		err := withdrawArchive(path, cause)
		if !errors.Is(err, cause) || !strings.Contains(err.Error(), tc.want) ||
			!strings.Contains(err.Error(), "the folder keeps the fleet") {
			t.Errorf("%s: %v", name, err)
		}
		if _, err := os.Lstat(path); (err == nil) != tc.left {
			t.Errorf("%s: the archive: %v", name, err)
		}
	}
}
