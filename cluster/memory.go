package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/cluster/state"
)

// Memory is the record without a folder: for tests, simulation and what-if. It proposes and waits like Node,
// leads from the start, in term 1, and encodes every command as a log would. It is safe for
// concurrent use.
type Memory struct {
	*record
	clock clock
	mu    sync.Mutex
	term  uint64
	index uint64
	down  chan struct{}
	err   error
}

// NewMemory returns a newly bootstrapped record.
func NewMemory(mode state.Mode) *Memory {
	m := NewMemoryFrom(state.State{}, time.Now)
	_, err := m.Propose(context.Background(), state.Command{Bootstrap: &state.Bootstrap{
		ClusterID: uuid.NewString(), Fleet: "default", Mode: mode, Level: state.Level,
	}})
	if err != nil {
		panic(err) // encoding a Bootstrap cannot fail
	}
	return m
}

// NewMemoryFrom returns a record that continues from st. Proposals do not affect the record that st came from.
func NewMemoryFrom(st state.State, now func() time.Time) *Memory {
	return &Memory{
		record: newRecord(st), clock: clock{now: now},
		term: st.Term + 1, index: st.Index, down: make(chan struct{}),
	}
}

// Propose applies a command, like [Node.Propose].
func (m *Memory) Propose(ctx context.Context, c state.Command) (state.Result, error) {
	results, err := m.ProposeAll(ctx, c)
	if err != nil {
		return state.Result{}, err
	}
	return results[0], nil
}

// ProposeAll applies commands in order, like [Node.ProposeAll].
func (m *Memory) ProposeAll(ctx context.Context, commands ...state.Command) ([]state.Result, error) {
	at, stepped := m.clock.read()
	entries, err := encodeEntries(commands, at, stepped)
	if err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.err != nil {
		return nil, m.err
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	results := make([]state.Result, len(entries))
	for i, data := range entries {
		e, err := state.DecodeCommand(data)
		if err != nil {
			return nil, err
		}
		m.index++
		e.Index, e.Term = m.index, m.term
		st, result := state.Apply(m.State(), e)
		m.publish(st)
		results[i] = result
	}
	return results, nil
}

// Wait blocks until the record has reached index.
func (m *Memory) Wait(ctx context.Context, index uint64) error {
	return m.wait(ctx, index, m.down, m.Err)
}

// Depose ends this leadership and begins the next, as if another member had led in between.
func (m *Memory) Depose() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.term += 2
}

// Term returns the current term.
func (m *Memory) Term() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.term
}

// Err returns ErrClosed after Close, and nil before.
func (m *Memory) Err() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.err
}

// Close makes further proposals fail.
func (m *Memory) Close() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.err == nil {
		m.err = ErrClosed
		close(m.down)
	}
	return nil
}
