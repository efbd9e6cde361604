package task

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/internal/loop"
)

// Table holds the tasks of a process. Its zero value is ready, and it is safe for concurrent use.
type Table struct {
	mu      sync.Mutex
	entries map[string]*entry
}

// Statuses returns the tasks that are listed now, by name.
func (t *Table) Statuses() (all []Status) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.entries {
		if s, isListed := e.read(); isListed {
			all = append(all, s)
		}
	}
	slices.SortFunc(all, func(a, b Status) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

func (t *Table) entry(name string) *entry {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.entries == nil {
		t.entries = map[string]*entry{}
	}
	if t.entries[name] == nil {
		t.entries[name] = &entry{turn: make(chan struct{}, 1), queued: make(chan struct{}, 1)}
	}
	return t.entries[name]
}

// List lists tasks whose rounds the caller starts with Pass or Do, until unlist is called. They begin without results.
func (t *Table) List(tasks ...Task) (unlist func()) {
	var listed []*entry
	for _, task := range tasks {
		e := t.entry(task.Name)
		e.mu.Lock()
		if e.forgetOldCrashes(); e.crashed.IsZero() {
			e.status = Status{Name: task.Name, About: task.About, Advice: task.Advice, Every: task.Every}
		}
		e.isListed, e.isDead, e.hasOwnAlert = true, false, task.HasOwnAlert
		e.mu.Unlock()
		listed = append(listed, e)
	}
	return func() {
		for _, e := range listed {
			e.mu.Lock()
			e.isListed = false
			e.mu.Unlock()
		}
	}
}

// Do runs one round of a task.
func (t *Table) Do(ctx context.Context, name string, round Func) error {
	ctx = context.WithValue(ctx, entryKey{}, t.entry(name))
	Begin(ctx)
	err := round(ctx)
	Report(ctx, err)
	return err
}

// Run lists tasks and runs each in a goroutine of its own. A Round runs at once, and again Every after its end. When
// ctx or a vital loop ends, Run ends the tasks, waits for them, and returns the cause.
func (t *Table) Run(ctx context.Context, tasks ...Task) error {
	defer t.List(tasks...)()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var running sync.WaitGroup
	for _, task := range tasks {
		running.Go(func() {
			if task.Ready != nil {
				select {
				case <-task.Ready:
				case <-ctx.Done():
					return
				}
			}
			if task.Loop == nil {
				t.repeat(ctx, task)
			} else if err := t.runLoop(ctx, task); task.IsVital {
				stop(err)
			}
		})
	}
	<-ctx.Done()
	running.Wait()
	return context.Cause(ctx)
}

func (t *Table) repeat(ctx context.Context, task Task) {
	for ctx.Err() == nil {
		_ = t.Do(ctx, task.Name, task.Round) // The table keeps the error.
		_ = loop.Sleep(ctx, task.Every)
	}
}

func (t *Table) runLoop(ctx context.Context, task Task) error {
	ctx = context.WithValue(ctx, entryKey{}, t.entry(task.Name))
	update(ctx, func(e *entry) { e.status.LoopBegan = time.Now() })
	err := task.Loop(ctx)
	if err == nil && task.IsVital {
		err = fmt.Errorf("task %s has ended", task.Name)
	}
	update(ctx, func(e *entry) {
		e.status.LoopBegan, e.status.RoundBegan = time.Time{}, time.Time{}
		switch {
		case ctx.Err() != nil:
		case err == nil:
			e.isListed = false
		case task.IsVital:
			e.forgetOldCrashes()
			e.note(err)
			e.crashed = time.Now()
		default:
			e.note(err)
			e.isDead = true
		}
	})
	return err
}

// Pass runs one round of each task, as soon as those of its After have ended, and returns all their errors. mayBegin
// is asked just before each round.
//
// Passes may overlap, so that a slow task delays only those that come after it. A task has one round at a time, and
// one more pass may wait for it. If it is left out for that reason or another, so are the tasks after it.
func (t *Table) Pass(ctx context.Context, mayBegin func() bool, tasks ...Task) error {
	type outcome struct {
		ended  chan struct{}
		isDone bool // the round ran, and didn't halt the pass
	}
	outcomes, errs := map[string]*outcome{}, make([]error, len(tasks))
	var running sync.WaitGroup
	for i, task := range tasks {
		var earlier []*outcome
		for _, name := range task.After {
			if outcomes[name] == nil {
				panic(fmt.Sprintf("task %s comes after %s, which is no earlier task", task.Name, name))
			}
			earlier = append(earlier, outcomes[name])
		}
		own := &outcome{ended: make(chan struct{})}
		outcomes[task.Name] = own
		running.Go(func() {
			defer close(own.ended)
			for _, o := range earlier {
				if <-o.ended; !o.isDone {
					return
				}
			}
			e := t.entry(task.Name)
			if !e.takeTurn(ctx) {
				return
			}
			defer func() { <-e.turn }()
			if ctx.Err() == nil && mayBegin() {
				errs[i] = t.Do(ctx, task.Name, task.Round)
				own.isDone = !isHalt(errs[i])
			}
		})
	}
	running.Wait()
	return cmp.Or(errors.Join(errs...), ctx.Err())
}

// takeTurn waits until no round of the task runs. It returns false if another pass waits already, or ctx ends.
func (e *entry) takeTurn(ctx context.Context) bool {
	select {
	case e.queued <- struct{}{}:
		defer func() { <-e.queued }()
	default:
		return false
	}
	select {
	case e.turn <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}
