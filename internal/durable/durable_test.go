package durable

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func writeTemp(t *testing.T, dir, text string) *os.File {
	t.Helper()
	f, err := os.CreateTemp(dir, ".new-*")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteString(text); err != nil {
		t.Fatal(err)
	}
	return f
}

func TestInstall(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "file")
	for _, step := range []struct {
		install func(*os.File, string) error
		text    string
		want    string
		err     error
	}{
		{InstallNew, "one", "one", nil},
		{InstallNew, "two", "one", fs.ErrExist},
		{Install, "three", "three", nil},
	} {
		f := writeTemp(t, dir, step.text)
		if err := step.install(f, path); !errors.Is(err, step.err) {
			t.Errorf("%s: %v, want %v", step.text, err, step.err)
		}
		if got, err := os.ReadFile(path); err != nil || string(got) != step.want {
			t.Errorf("%s: the file says %q, %v", step.text, got, err)
		}
		if _, err := f.WriteString("more"); !errors.Is(err, os.ErrClosed) {
			t.Errorf("%s: the file isn't closed: %v", step.text, err)
		}
	}
	if err := Install(writeTemp(t, dir, "x"), filepath.Join(dir, "no", "file")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("into a folder that isn't there: %v", err)
	}
}

func TestWriteFileLeavesNoTemporaryFile(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "file")
	if err := errors.Join(WriteFileWith(path, []byte("one"), InstallNew), WriteFile(path, []byte("two"))); err != nil {
		t.Fatal(err)
	}
	if err := WriteFileWith(path, []byte("three"), InstallNew); !errors.Is(err, fs.ErrExist) {
		t.Errorf("over an existing file: %v", err)
	}
	if got, err := os.ReadFile(path); string(got) != "two" {
		t.Errorf("the file has %q, %v", got, err)
	}
	if entries, err := os.ReadDir(dir); len(entries) != 1 {
		t.Errorf("the folder has %v, %v", entries, err)
	}
}
