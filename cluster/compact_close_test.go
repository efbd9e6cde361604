package cluster

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
)

// After many writes, Close takes a snapshot and leaves no log to replay. After few, it skips the snapshot.
func TestCloseLeavesLittleToReplay(t *testing.T) {
	for entries, wantSnapshot := range map[int]bool{10: false, 300: true} {
		dir := newDir(t)
		n := open(t, dir, Options{Create: true})
		commands := make([]state.Command, entries)
		for i := range commands {
			commands[i] = inventory(i)
		}
		if _, err := n.ProposeAll(t.Context(), commands...); err != nil {
			t.Fatal(err)
		}
		last := n.State().Index
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		if got := open(t, dir, Options{}).snapshotIndex(); (got >= last) != wantSnapshot {
			t.Errorf("the log ends at %d, the snapshot at %d", last, got)
		}
	}
}
