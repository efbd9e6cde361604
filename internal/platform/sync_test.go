package platform

import (
	"os"
	"path/filepath"
	"testing"
)

func TestSyncData(t *testing.T) {
	f, err := os.Create(filepath.Join(tempDir(t), "file"))
	check(t, err)
	_, err = f.WriteString("content")
	check(t, err)
	check(t, SyncData(f))
	check(t, f.Close())
	if SyncData(f) == nil {
		t.Error("a closed file was synced")
	}
}
