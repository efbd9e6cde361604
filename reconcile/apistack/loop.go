package apistack

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	loops "github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/spec"
)

// The pace of the loop.
const (
	minRest  = 10 * time.Millisecond // between two looks at the record, so that requests gather into batches
	maxRest  = time.Second           // A longer turn has mostly waited for a host.
	minRetry = 500 * time.Millisecond
	maxRetry = 30 * time.Second
)

// Record is the replicated record.
type Record interface {
	commit.Record
	// Changes returns a channel that is closed when the state changes.
	Changes() <-chan struct{}
}

// Planned is a plan with its inputs.
type Planned struct {
	Plan     *plan.Plan
	State    state.State
	Observed *observed.Fleet
	Approved bool // false if the plan was blocked or became stale
}

// Env holds the loop's dependencies.
type Env struct {
	Record Record
	// Carry computes a plan for the applied spec, passes it to edit, and approves it unless it is blocked.
	Carry func(ctx context.Context, opts plan.Options, edit func(Planned)) (Planned, error)
	Log   *slog.Logger
}

// entry is an object that has a change.
type entry struct {
	object *state.Object
	next   time.Time // when it may be planned for again
	tries  int
}

// loop is one run of Run.
type loop struct {
	Env
	objects state.Map[*state.Object] // as last read
	open    map[spec.Address]*entry

	stale     map[spec.Address]*staleFilter
	refreshed time.Time // when refreshMembers last looked
}

// Run carries out changes until ctx ends. The controller's own loop must run too, to execute the operations.
func Run(ctx context.Context, env Env) error {
	l := &loop{Env: env, open: map[spec.Address]*entry{}}
	for {
		changes, begun := l.Record.Changes(), time.Now()
		st := l.Record.State()
		if st.Site.Holds() { // The clients' changes wait, instead of failing.
			if err := wait(ctx, changes, time.Time{}); err != nil {
				return err
			}
			continue
		}
		l.read(st)
		due, next := l.due(st, begun)
		for _, tenant := range slices.Sorted(maps.Keys(due)) {
			if err := l.advance(ctx, tenant, due[tenant]); err != nil && ctx.Err() == nil {
				l.Log.Warn("can't carry out the requests of API clients", "stack", tenant, "error", err)
			}
		}
		if at := l.refreshMembers(ctx); next.IsZero() || !at.IsZero() && at.Before(next) {
			next = at
		}
		// A large fleet takes long to plan. Resting as long leaves half the time to everything else.
		if err := wait(ctx, nil, time.Now().Add(min(max(minRest, time.Since(begun)), maxRest))); err != nil {
			return err
		}
		if err := wait(ctx, changes, next); err != nil {
			return err
		}
	}
}

// wait returns when the channel is closed or the time has come, unless that is zero.
func wait(ctx context.Context, changes <-chan struct{}, until time.Time) error {
	var timeout <-chan time.Time
	if !until.IsZero() {
		timeout = time.After(time.Until(until))
	}
	select {
	case <-changes:
	case <-timeout:
	case <-ctx.Done():
	}
	return ctx.Err()
}

// read updates the open entries from the objects that have changed.
func (l *loop) read(st state.State) {
	for key, o := range state.Changed(l.objects, st.Objects) {
		switch address := spec.Address(key); {
		case o.Change == nil:
			delete(l.open, address)
		case o.Deleted && o.Fault != nil && len(o.Change.Operations) == 0:
			l.open[address] = &entry{object: o, next: time.Now().Add(maxRetry)}
		default:
			l.open[address] = &entry{object: o}
		}
	}
	l.objects = st.Objects
}

// due returns the objects to plan for now, by tenant, and when the next try is due.
func (l *loop) due(st state.State, now time.Time) (due map[string][]*state.Object, next time.Time) {
	due = map[string][]*state.Object{}
	for address, e := range l.open {
		if _, exists := st.Objects.Get(string(address)); !exists {
			delete(l.open, address)
			continue
		}
		if isInWork(st, e.object) || st.IsHeld(address.Tenant()) {
			e.next, e.tries = time.Time{}, 0
			continue
		}
		if !now.Before(e.next) {
			due[address.Tenant()] = append(due[address.Tenant()], e.object)
			e.tries++
			e.next = now.Add(loops.Delay(e.tries, minRetry, maxRetry))
		}
		if next.IsZero() || e.next.Before(next) {
			next = e.next
		}
	}
	return due, next
}

// isInWork reports whether an operation of the object's change is open, or another one runs on it.
func isInWork(st state.State, o *state.Object) bool {
	return st.Busy(o.Address) != nil || slices.ContainsFunc(o.Change.Operations, func(id string) bool {
		op, ok := st.Operations.Get(id)
		return ok && !op.Phase.Final()
	})
}
