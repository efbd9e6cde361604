package state

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/klauspost/compress/zstd"
)

func snapshotOf(t testing.TB, st State) []byte {
	var data bytes.Buffer
	if err := Snapshot(st, &data); err != nil {
		t.Fatal(err)
	}
	return data.Bytes()
}

func withPast(phases ...Phase) State {
	st := State{History: Map[*Event]{}.With(eventKey(1), &Event{Seq: 1})}
	for i, phase := range phases {
		op := &Operation{ID: fmt.Sprint("1-", i), Action: Create, Phase: phase}
		st.Operations = st.Operations.With(op.ID, op)
	}
	move := &Operation{ID: "2-1", Action: Migrate, Instance: "instance.a", Phase: Done}
	st.Operations = st.Operations.With(move.ID, move)
	return st.Reindex()
}

func TestARestoredStateKnowsItsOperations(t *testing.T) {
	for open, st := range []State{withPast(Done, Done), withPast(Failed, Pending, Done)} {
		st, err := Restored(bytes.NewReader(snapshotOf(t, st)))
		if err != nil || len(slices.Collect(st.Open())) != open || st.MayHaveFailures() != (open > 0) ||
			len(st.EndedMigrations("instance.a")) != 1 {
			t.Errorf("the lookup tables are wrong with %d open and failed operations: %v", open, err)
		}
	}
}

func TestADamagedSnapshotNeverGivesAnotherState(t *testing.T) {
	st := withPast(Done, Failed)
	whole := snapshotOf(t, st)
	for i := len(snapshotMagic) + 1; i < len(whole); i++ {
		damaged := [][]byte{whole[:i]}
		for _, bit := range []byte{0x04, 0x10} { // The first one is also the flag for a checksum.
			damaged = append(damaged, slices.Concat(whole[:i], []byte{whole[i] ^ bit}, whole[i+1:]))
		}
		for _, data := range damaged {
			got, err := Restored(bytes.NewReader(data))
			if err == nil && Digest(got) != Digest(st) {
				t.Errorf("damage at byte %d of %d is not noticed", i, len(data))
			}
		}
	}
}

func TestAnEndedOperationOfALaterVersionIsRefused(t *testing.T) {
	const start = len(snapshotMagic) + 1
	whole := snapshotOf(t, withPast(Done, Failed))
	zr, _ := zstd.NewReader(nil)
	defer zr.Close()
	rows, err := zr.DecodeAll(whole[start:], nil)
	if err != nil {
		t.Fatal(err)
	}
	rows = bytes.Replace(rows, []byte("\x67request"), []byte("\x67requezt"), 1)
	if _, err := Restored(bytes.NewReader(compressor.EncodeAll(rows, whole[:start]))); !errors.Is(err, ErrNewer) {
		t.Errorf("an operation with an unknown field: %v", err)
	}
}
