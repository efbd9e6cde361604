package cluster

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/types"
)

// countedFile counts the reads of a file.
type countedFile struct {
	types.WritableFile
	reads int
}

func (f *countedFile) ReadAt(p []byte, at int64) (int, error) {
	f.reads++
	return f.WritableFile.ReadAt(p, at)
}

func TestReadingAheadGivesWhatTheFileHas(t *testing.T) {
	dir, content := t.TempDir(), make([]byte, 3*readAheadBytes+100)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content)
	if err := os.WriteFile(filepath.Join(dir, "segment"), content, 0o600); err != nil {
		t.Fatal(err)
	}
	files := &recoveryFiles{VFS: walfs.New()}
	file, err := files.OpenWriter(dir, "segment")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	counted := &countedFile{WritableFile: files.recovering[0].WritableFile}
	files.recovering[0].WritableFile = counted
	check := func(n, at int) {
		t.Helper()
		got, want := make([]byte, n), make([]byte, n)
		gotN, gotErr := file.ReadAt(got, int64(at))
		wantN, wantErr := counted.WritableFile.ReadAt(want, int64(at))
		if gotN != wantN || gotErr != wantErr || !bytes.Equal(got, want) {
			t.Fatalf("%d bytes at %d: got %d, %v, want %d, %v, or other bytes", n, at, gotN, gotErr, wantN, wantErr)
		}
	}
	for at := 0; at+8 < len(content); at += 100 {
		check(8, at)
	}
	if counted.reads > 4 {
		t.Errorf("%d reads for one pass", counted.reads)
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		check(1+random.IntN(1<<random.IntN(18)), random.IntN(len(content)+1000))
	}

	check(8, 0)
	files.endRecovery()
	if _, err := file.WriteAt([]byte("appended"), 0); err != nil {
		t.Fatal(err)
	}
	check(8, 0)
}
