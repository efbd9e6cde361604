//go:build unix

package platform

import (
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// share lets everybody read a file.
func share(t *testing.T, path string) { check(t, os.Chmod(path, 0o644)) }

func TestOnlyOwnerAndRootAreTrusted(t *testing.T) {
	for uid, want := range map[int]bool{0: true, 1000: true, 1001: false} {
		if got := trusted(uid, 1000); got != want {
			t.Errorf("uid %d at the socket of uid 1000: %v", uid, got)
		}
	}
}

// This is how macOS reaches a socket in a deep folder.
func TestSocketThroughLink(t *testing.T) {
	dir := filepath.Join(t.TempDir(), strings.Repeat("deep", 30))
	check(t, MkdirPrivate(dir))
	link, release, err := linkTo(dir)
	check(t, err)
	l, err := net.Listen("unix", filepath.Join(link, "sock"))
	release()
	check(t, err)
	defer l.Close()
	if _, err := os.Lstat(filepath.Dir(link)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the link's folder stays: %v", err)
	}
	conn, err := DialLocal(t.Context(), filepath.Join(dir, "sock"))
	check(t, err)
	check(t, conn.Close())
}
