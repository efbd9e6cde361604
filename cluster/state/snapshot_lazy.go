package state

import (
	"bytes"
	"io"
)

// RestoredLazily is RestoredWith for a command that only reads, and mostly needs nothing of the past. The history and
// the table of operations are decoded when they are first used, from a second reading of the snapshot: again must give
// the same bytes as r. once must work like sync.OnceFunc.
//
// If the past can't be decoded then, there is no way to say so. The result does without the history and the
// operations that succeeded, so it must never be stored.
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
	var whole State
	readPast := once(func() {
		var err error
		whole, err = readSnapshot(again(), nil, func(r row) bool {
			return r.table == tableOperation || r.table == tableEvent
		})
		if err != nil {
			whole = present
		}
	})
	st.Operations = deferredMap(readPast, &whole.Operations)
	st.History = deferredMap(readPast, &whole.History)
	st.index.of = st.versions()
	return st, nil
}

// isPast reports whether a row is an event, or an operation that leaves no trace in the lookup tables: one that has
// succeeded and is no migration.
func isPast(r row) bool {
	if r.table != tableOperation {
		return r.table == tableEvent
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
