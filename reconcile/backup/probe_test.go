package backup

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestOneFileAnswersForThoseLikeIt(t *testing.T) {
	dir, readable := t.TempDir(), map[access]bool{}
	for name, mode := range map[string]fs.FileMode{"first": 0o600, "like": 0o600, "unlike": 0o400} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, mode); err != nil {
			t.Fatal(err)
		}
	}
	if err := probe(dir, "first", readable); err != nil {
		t.Fatal(err)
	}
	for like := range readable {
		readable[like] = false // An open would say otherwise.
	}
	for name, want := range map[string]error{"like": fs.ErrPermission, "unlike": nil, "gone": fs.ErrNotExist} {
		if err := probe(dir, name, readable); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", name, err, want)
		}
	}
}
