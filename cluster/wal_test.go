package cluster

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	walfs "github.com/hashicorp/raft-wal/fs"
	walsegment "github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// sealLastSegment leaves a closed log as a process does that ends right after the write that fills a segment.
func sealLastSegment(t *testing.T, dir string) {
	t.Helper()
	_, tail := recoverLastSegment(t, dir)
	_, err := tail.ForceSeal()
	mustDo(t, errors.Join(err, tail.Close()))
}

func TestALogThatEndedBetweenSegmentsTakesWrites(t *testing.T) {
	dir := newDir(t)
	for round := range 3 {
		n := open(t, dir, Options{})
		propose(t, n, inventory(round))
		if hosts := n.State().Hosts.Len(); hosts != round+1 {
			t.Errorf("%d hosts after %d rounds", hosts, round+1)
		}
		var first raft.Log
		if err := n.store.GetLog(1, &first); err != nil || len(first.Data) == 0 {
			t.Errorf("the first entry is lost: %v", err)
		}
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		sealLastSegment(t, folder(dir).walDir())
		if st, err := ReadOnly(t.Context(), dir); err != nil || st.Hosts.Len() != round+1 {
			t.Errorf("a reader finds %d hosts after %d rounds: %v", st.Hosts.Len(), round+1, err)
		}
	}
}

// TestALogWhoseSealingWriteWasTornTakesWrites loses each part of the write that fills a segment, as a power cut may.
func TestALogWhoseSealingWriteWasTornTakesWrites(t *testing.T) {
	const indexAndCommit = 24 // bytes at the end of that write, after the header of the index
	for _, tc := range []struct {
		name     string
		before   uint64 // entries
		from, to int    // the lost bytes, counted back from the end
	}{
		{"the commit", 3, 8, 0},
		{"the index", 3, indexAndCommit, 8},
		{"both", 3, indexAndCommit, 0},
		{"the entry", 3, 8192, 4096},
		{"the first entry of all", 0, 8192, 4096},
	} {
		t.Run(tc.name, func(t *testing.T) {
			dir := t.TempDir()
			log := openLog(t, dir)
			for i := range tc.before {
				storeEntry(t, log, i+1)
			}
			if tc.before > 0 {
				mustDo(t, log.DeleteRange(1, 1))
			}
			mustDo(t, log.Close())
			file, length := fillLastSegment(t, dir, tc.before+1)
			_, err := file.WriteAt(make([]byte, tc.from-tc.to), length-int64(tc.from))
			mustDo(t, errors.Join(err, file.Close()))
			expectUntouched(t, file.Name(), tc.before+1)

			for next := tc.before + 1; next < tc.before+3; next++ {
				log = openLog(t, dir)
				storeEntry(t, log, next)
				for i := min(2, tc.before+1); i <= next; i++ {
					var entry raft.Log
					if err := log.GetLog(i, &entry); err != nil || entry.Index != i || len(entry.Data) != 100 {
						t.Fatalf("entry %d has %d bytes: %v", i, len(entry.Data), err)
					}
				}
				mustDo(t, log.Close())
			}
		})
	}
}

// expectUntouched opens a log that has lost an acknowledged entry.
func expectUntouched(t *testing.T, segment string, acknowledged uint64) {
	t.Helper()
	before, err := os.ReadFile(segment)
	mustDo(t, err)
	log, err := openLogFiles(filepath.Dir(segment), acknowledged, nullLogger())
	mustDo(t, err)
	mustDo(t, log.Close())
	if after, err := os.ReadFile(segment); err != nil || !bytes.Equal(before, after) {
		t.Errorf("the damaged segment was changed: %v", err)
	}
}

func mustDo(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openLog(t *testing.T, dir string) *wal.WAL {
	t.Helper()
	log, err := openLogFiles(dir, 0, nullLogger())
	mustDo(t, err)
	return log
}

func storeEntry(t *testing.T, log *wal.WAL, index uint64) {
	t.Helper()
	mustDo(t, log.StoreLog(&raft.Log{Index: index, Term: 1, Data: bytes.Repeat([]byte{1}, 100)}))
}

// fillLastSegment adds an entry that seals the last segment of a closed log, and returns that file and its length.
func fillLastSegment(t *testing.T, dir string, index uint64) (*os.File, int64) {
	t.Helper()
	info, tail := recoverLastSegment(t, dir)
	mustDo(t, tail.Append([]types.LogEntry{{Index: index, Data: bytes.Repeat([]byte{1}, segmentSize)}}))
	mustDo(t, tail.Close())
	file, err := os.OpenFile(filepath.Join(dir, walsegment.FileName(info)), os.O_RDWR, 0)
	mustDo(t, err)
	length, err := file.Seek(0, io.SeekEnd)
	mustDo(t, err)
	return file, length
}

func recoverLastSegment(t *testing.T, dir string) (types.SegmentInfo, types.SegmentWriter) {
	t.Helper()
	meta := new(metaStore)
	list, err := meta.Load(dir)
	mustDo(t, errors.Join(err, meta.Close()))
	info := list.Segments[len(list.Segments)-1]
	tail, err := walsegment.NewFiler(dir, walfs.New()).RecoverTail(info)
	mustDo(t, err)
	return info, tail
}
