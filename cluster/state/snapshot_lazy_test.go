package state

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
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

// readLazily also counts the later readings.
func readLazily(data []byte) (st State, readings *int, err error) {
	readings = new(int)
	again := func() io.Reader { *readings++; return bytes.NewReader(data) }
	st, err = RestoredLazily(bytes.NewReader(data), again, func(a, b func()) { a(); b() }, sync.OnceFunc)
	return st, readings, err
}

func restoreLazily(t testing.TB, st State) (State, *int) {
	lazy, readings, err := readLazily(snapshotOf(t, st))
	if err != nil {
		t.Fatal(err)
	}
	return lazy, readings
}

func withPast(phases ...Phase) State {
	st := State{History: Map[*Event]{}.With(eventKey(1), &Event{Seq: 1})}
	for i, phase := range phases {
		// The message has the bytes of a phase and of an action.
		op := &Operation{ID: fmt.Sprint("1-", i), Action: Create, Phase: phase, Error: "\x65phase\x64done\x66action"}
		st.Operations = st.Operations.With(op.ID, op)
	}
	move := &Operation{ID: "2-1", Action: Migrate, Instance: "instance.a", Phase: Done}
	st.Operations = st.Operations.With(move.ID, move)
	return st.Reindex()
}

func TestThePastIsDecodedOnceAndOnlyOnDemand(t *testing.T) {
	st := withPast(Done, Done)
	lazy, readings := restoreLazily(t, st)
	if len(slices.Collect(lazy.Open())) > 0 || lazy.MayHaveFailures() || *readings != 0 {
		t.Errorf("%d readings for a question that the lookup tables answer", *readings)
	}
	if len(lazy.EndedMigrations("instance.a")) != 1 || Digest(lazy) != Digest(st) || *readings != 1 {
		t.Errorf("after %d readings there are %d operations", *readings, lazy.Operations.Len())
	}
	lazy, _ = restoreLazily(t, withPast(Failed, Pending, Done))
	if len(slices.Collect(lazy.Open())) != 1 || !lazy.MayHaveFailures() {
		t.Error("an open or a failed operation was taken for the past")
	}
}

func TestALazyReadingFindsDamage(t *testing.T) {
	st := withPast(Done, Failed)
	whole := snapshotOf(t, st)
	for i := len(snapshotMagic) + 1; i < len(whole); i++ {
		damaged := [][]byte{whole[:i]}
		for _, bit := range []byte{0x04, 0x10} { // The first one is also the flag for a checksum.
			damaged = append(damaged, slices.Concat(whole[:i], []byte{whole[i] ^ bit}, whole[i+1:]))
		}
		for _, data := range damaged {
			lazy, _, err := readLazily(data)
			if err == nil && (len(data) < len(whole) || Digest(lazy) != Digest(st)) {
				t.Errorf("damage at byte %d of %d is not noticed", i, len(data))
			}
		}
	}
}

func TestALazyReadingReportsAPastOfALaterVersion(t *testing.T) {
	const start = len(snapshotMagic) + 1
	whole := snapshotOf(t, withPast(Done, Failed))
	zr, _ := zstd.NewReader(nil)
	defer zr.Close()
	rows, err := zr.DecodeAll(whole[start:], nil)
	if err != nil {
		t.Fatal(err)
	}
	renameField := func(times int) []byte {
		renamed := bytes.Replace(rows, []byte("\x67request"), []byte("\x67requezt"), times)
		return compressor.EncodeAll(renamed, whole[:start:start])
	}
	lazy, _, err := readLazily(renameField(1))
	if err != nil || lazy.LateError() != nil {
		t.Fatalf("before the past is needed: %v, %v", err, lazy.LateError())
	}
	if lazy.Operations.Get("1-0"); !errors.Is(lazy.LateError(), ErrNewer) {
		t.Errorf("a past operation with an unknown field: %v", lazy.LateError())
	}
	if _, _, err := readLazily(renameField(2)); !errors.Is(err, ErrNewer) {
		t.Errorf("a failed operation with an unknown field: %v", err)
	}
}
