//go:build unix

package cluster

import (
	"bytes"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	walfs "github.com/hashicorp/raft-wal/fs"

	"github.com/novaplan/novaplan/internal/platform"
)

// Without this, segments would silently fall back to full syncs.
var _ platform.SyncFile = (*walfs.File)(nil)

// The entries end before and beyond the zeros, and fill more than one segment. The log is reopened between them.
func TestZerosAheadEraseNoEntry(t *testing.T) {
	dir := t.TempDir()
	var want [][]byte
	for len(want)*zerosAhead < 2*segmentSize {
		log, err := openLogFiles(dir, 0, hclog.NewNullLogger())
		if err != nil {
			t.Fatal(err)
		}
		for i, data := range want {
			var got raft.Log
			if err := log.GetLog(uint64(i+1), &got); err != nil || !bytes.Equal(got.Data, data) {
				t.Fatalf("entry %d of %d differs: %v", i+1, len(want), err)
			}
		}
		for range 4 {
			for _, size := range []int{1, zerosAhead - 100, 200, 3 * zerosAhead} {
				want = append(want, bytes.Repeat([]byte{byte(len(want) + 1)}, size))
				if err := log.StoreLog(&raft.Log{Index: uint64(len(want)), Data: want[len(want)-1]}); err != nil {
					t.Fatal(err)
				}
			}
		}
		if err := log.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
