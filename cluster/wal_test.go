package cluster

import (
	"testing"

	"github.com/hashicorp/raft"
	walfs "github.com/hashicorp/raft-wal/fs"
	walsegment "github.com/hashicorp/raft-wal/segment"
)

// sealLastSegment leaves a closed log as a process does that ends right after the write that fills a segment.
func sealLastSegment(t *testing.T, dir string) {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	meta := new(metaStore)
	list, err := meta.Load(dir)
	check(err)
	check(meta.Close())
	tail, err := walsegment.NewFiler(dir, walfs.New()).RecoverTail(list.Segments[len(list.Segments)-1])
	check(err)
	_, err = tail.ForceSeal()
	check(err)
	check(tail.Close())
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
