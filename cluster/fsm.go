package cluster

import (
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/novaplan/novaplan/cluster/state"
)

// record holds the newest State and notifies waiters when it changes.
type record struct {
	current atomic.Pointer[state.State]
	mu      sync.Mutex
	changed chan struct{} // nil while there are no waiters
}

func newRecord(st state.State) *record {
	r := new(record)
	r.current.Store(&st)
	return r
}

// State returns the newest version of the record.
func (r *record) State() state.State { return *r.current.Load() }

// Changes returns a channel that is closed at the next change of the record. It fires once, so call Changes again to
// wait for further changes.
func (r *record) Changes() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.changed == nil {
		r.changed = make(chan struct{})
	}
	return r.changed
}

func (r *record) publish(st state.State) {
	r.current.Store(&st)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.changed != nil {
		close(r.changed)
		r.changed = nil
	}
}

// fsm is the record as raft's state machine. It halts at the first entry that it cannot apply.
type fsm struct {
	*record
	paced  bool        // snapshots are written at half speed
	halt   func(error) // called once, with the cause
	halted error
	trace  func(state.State) // see Options.Trace

	decoder state.CommandDecoder
}

// Apply carries out one committed entry. It returns a state.Result, or the error that halted it.
func (m *fsm) Apply(l *raft.Log) any { return m.ApplyBatch([]*raft.Log{l})[0] }

// ApplyBatch applies committed entries and publishes only the final State, so that waiters wake once.
func (m *fsm) ApplyBatch(logs []*raft.Log) []any {
	results := make([]any, len(logs))
	st, changed := m.State(), false
	for i, l := range logs {
		// loadRecord has applied the entries known to be committed.
		if l.Type != raft.LogCommand || l.Index <= st.Index {
			continue
		}
		next, result := m.apply(st, l)
		changed = changed || m.halted == nil
		st, results[i] = next, result
	}
	if changed {
		m.publish(st)
	}
	return results
}

func (m *fsm) apply(st state.State, l *raft.Log) (state.State, any) {
	if m.halted != nil {
		return st, m.halted
	}
	e, err := m.decoder.Decode(l.Data)
	if err != nil {
		m.halted = fmt.Errorf("entry %d: %w", l.Index, err)
		m.halt(m.halted)
		return st, m.halted
	}
	e.Index, e.Term = l.Index, l.Term
	next, result := state.Apply(st, e)
	if m.trace != nil {
		m.trace(next)
	}
	return next, result
}

// Snapshot captures the newest State. The State is immutable, so writing it out blocks nothing.
func (m *fsm) Snapshot() (raft.FSMSnapshot, error) {
	if m.halted != nil {
		return nil, m.halted
	}
	return fsmSnapshot{State: m.State(), paced: m.paced}, nil
}

// Restore replaces the record with a snapshot.
func (m *fsm) Restore(r io.ReadCloser) error {
	defer r.Close()
	st, err := state.Restored(r)
	if err != nil {
		return err
	}
	m.publish(st)
	return nil
}

// fsmSnapshot is one State as a raft.FSMSnapshot.
type fsmSnapshot struct {
	state.State
	paced bool
}

// Persist writes the snapshot.
func (v fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	var w io.Writer = sink
	if v.paced {
		w = &pacedWriter{w: sink, since: time.Now()}
	}
	if err := state.Snapshot(v.State, w); err != nil {
		return fmt.Errorf("%w (%v)", err, sink.Cancel())
	}
	return sink.Close()
}

// pacedWriter sleeps after each write for as long as producing the data took. A large record takes seconds to encode,
// and on a small machine heartbeats need the other half of the CPU time.
type pacedWriter struct {
	w     io.Writer
	since time.Time
}

const maxPause = 50 * time.Millisecond

// Write writes b and then sleeps.
func (p *pacedWriter) Write(b []byte) (int, error) {
	n, err := p.w.Write(b)
	time.Sleep(min(time.Since(p.since), maxPause))
	p.since = time.Now()
	return n, err
}

// Release does nothing.
func (v fsmSnapshot) Release() {}
