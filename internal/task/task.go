// Package task runs the background work of a process as named tasks, and keeps how each one fares. Begin at
// [Table.Run], which runs loops and periodic rounds, and [Table.Pass], which runs rounds that depend on each other.
//
// A loop tells the table about its own rounds through its context, with [Begin] or [Report]. Both do nothing outside
// a task. The table knows of no success that wasn't reported.
package task

import (
	"context"
	"errors"
	"time"
)

// Func is a round or a loop.
type Func = func(context.Context) error

// Task is one row of a table. It has either a Round or a Loop.
type Task struct {
	Name   string        // unique in its table; users see it, and metrics have it as a label
	About  string        // what it does, in one line
	Advice string        // what to check if it keeps failing; may be empty
	Every  time.Duration // its period, or 0 if only events drive it; a Loop keeps to it by itself

	// Round does the work once.
	Round Func
	// After names earlier tasks of the same pass, whose rounds must end first.
	After []string

	// Loop works until its context ends. If it returns nil before that, it has nothing to do here and leaves the table.
	Loop Func
	// IsVital makes the end of Loop end all tasks of the same call of Run.
	IsVital bool
	// Ready, if not nil, delays the task in Run until it is closed.
	Ready <-chan struct{}

	// HasOwnAlert means that users learn of its errors in another way, so that it is only failing if it hangs.
	HasOwnAlert bool
}

// Forever returns the Loop of a function that returns no error.
func Forever(run func(context.Context)) Func {
	return func(ctx context.Context) error {
		run(ctx)
		return nil
	}
}

type postponed struct{ error }

func (p postponed) Unwrap() error { return p.error }

// Postpone marks the error of a round as the effect of trouble that is known elsewhere, such as a host that is down.
// The round is then neither a success nor a failure. Postpone returns nil for nil.
func Postpone(err error) error {
	if err == nil {
		return nil
	}
	return postponed{err}
}

type halting struct{ error }

func (h halting) Unwrap() error { return h.error }

// Halt marks the error of a round as one that leaves out the tasks after it in a pass. Other errors don't.
func Halt(err error) error { return halting{err} }

func isHalt(err error) bool {
	_, ok := errors.AsType[halting](err)
	return ok
}

type entryKey struct{}

func update(ctx context.Context, change func(*entry)) {
	if e, ok := ctx.Value(entryKey{}).(*entry); ok {
		e.mu.Lock()
		defer e.mu.Unlock()
		change(e)
	}
}

// Begin notes that a round of the context's task begins, so that it is noticed if it hangs. [Report] ends it.
func Begin(ctx context.Context) {
	update(ctx, func(e *entry) { e.status.RoundBegan, e.progressed = time.Now(), time.Now() })
}

// BeginWatched is Begin for a round that fails by itself when it stalls. It may take any time.
func BeginWatched(ctx context.Context) {
	update(ctx, func(e *entry) { e.status.RoundBegan, e.progressed = time.Now(), time.Time{} })
}

// Rest notes that the context's task has no work, so that its failures no longer count.
func Rest(ctx context.Context) {
	update(ctx, func(e *entry) { e.status.Failures, e.status.IsPostponed, e.status.RoundBegan = 0, false, time.Time{} })
}

// SetPeriod sets the period of the context's task, for a loop whose settings change while it runs. Once end is called,
// the task has no work, and its failures no longer count.
func SetPeriod(ctx context.Context, every time.Duration) (end func()) {
	update(ctx, func(e *entry) { e.status.Every = every })
	return func() {
		update(ctx, func(e *entry) { e.status.Every = 0 })
		Rest(ctx)
	}
}

// Progress notes that a long round is getting on.
func Progress(ctx context.Context) {
	update(ctx, func(e *entry) { e.progressed = time.Now() })
}

// Report notes the result of a round of the context's task. A round that outlasts its context has no result.
func Report(ctx context.Context, err error) {
	update(ctx, func(e *entry) {
		e.status.RoundBegan = time.Time{}
		if ctx.Err() == nil {
			e.note(err)
		}
	})
}
