package cluster

import (
	"errors"
	"reflect"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
)

func TestAReadingIsLazyOnlyIfTheSnapshotHasTheLastEntry(t *testing.T) {
	for later, wantLazy := range []bool{true, false} {
		dir, _ := writeRecord(t, 3)
		node := open(t, dir, Options{})
		propose(t, node, inventory(3))
		if err := node.raft.Snapshot().Error(); err != nil {
			t.Fatal(err)
		}
		for range later {
			propose(t, node, inventory(4))
		}
		want, closeErr := node.State(), node.Close()
		st, err := ReadOnlyLazily(t.Context(), dir)
		lazy := !reflect.ValueOf(st).FieldByName("lateErr").IsNil()
		same := state.Digest(st) == state.Digest(want)
		if err = errors.Join(closeErr, err, st.LateError()); err != nil || lazy != wantLazy || !same {
			t.Errorf("%d entries after the snapshot: lazy: %v, the same state: %v, %v", later, lazy, same, err)
		}
	}
}
