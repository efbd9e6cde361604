package state

import (
	"bytes"
	"io"
)

// RestoredLazily is RestoredWith for a command that only reads, and mostly needs nothing of the past. The history,
// placements and operations are decoded when they are first used, from a second reading of the snapshot: again must
// give the same bytes as r. once must work like sync.OnceFunc.
//
// Whoever has computed something from the result must then ask State.LateError.
func RestoredLazily(
	r io.Reader, again func() io.Reader, runBoth func(a, b func()), once func(func()) func(),
) (State, error) {
	present, err := readSnapshot(r, nil, func(r row) bool { return !isPast(r) })
	if err != nil {
		return State{}, err
	}
	st, err := present.rebuildDerived(runBoth, func(st State) State { return st.reindexLazily(once) })
	if err != nil {
		return State{}, err
	}
	whole, lateErr := State{}, new(error)
	readPast := once(func() {
		whole, *lateErr = readSnapshot(again(), nil, func(r row) bool {
			return r.table == tableOperation || r.table == tableEvent || r.table == tablePlacement
		})
		if *lateErr != nil {
			whole = present // The lookup tables refer to its operations.
		}
	})
	st.Operations = deferredMap(readPast, &whole.Operations)
	st.History = deferredMap(readPast, &whole.History)
	st.Placements = deferredMap(readPast, &whole.Placements)
	st.index.of, st.lateErr = st.versions(), lateErr
	return st, nil
}

// LateError returns an error if a State from RestoredLazily was asked for its past and could not decode it. Its
// answers were incomplete then. No other goroutine may be using the State.
func (st State) LateError() error {
	if st.lateErr == nil {
		return nil
	}
	return *st.lateErr
}

// isPast reports whether a row is an event, a placement, or an operation that leaves no trace in the lookup tables: one
// that has succeeded and is no migration.
func isPast(r row) bool {
	if r.table != tableOperation {
		return r.table == tableEvent || r.table == tablePlacement
	}
	const done, actionKey = "\x65phase\x64" + string(Done), "\x66action"
	major, fields, rest, ok := cutHead(r.value)
	for isDone := false; ok && major == cborMap && fields > 0; fields-- {
		if bytes.HasPrefix(rest, []byte(actionKey)) { // The shorter key is sorted first.
			action, _ := cutText(rest, actionKey)
			return isDone && action != nil && string(action) != string(Migrate)
		}
		isDone = isDone || bytes.HasPrefix(rest, []byte(done))
		rest, _ = skipValue(rest)
		rest, ok = skipValue(rest)
	}
	return false
}
