package task_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/internal/task"
)

var errBroken = errors.New("broken")

func statusOf(table *task.Table, name string) (s task.Status) {
	synctest.Wait()
	all := table.Statuses()
	if i := slices.IndexFunc(all, func(s task.Status) bool { return s.Name == name }); i >= 0 {
		return all[i]
	}
	return s
}

func untilEnd(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

func always() bool { return true }

func TestWhenATaskIsFailing(t *testing.T) {
	failing := func(context.Context) error { return errBroken }
	postponed := func(context.Context) error { return task.Postpone(errBroken) }
	progressing := func(ctx context.Context) error {
		for ctx.Err() == nil {
			task.Progress(ctx)
			time.Sleep(time.Minute)
		}
		return nil
	}
	watched := func(ctx context.Context) error {
		task.BeginWatched(ctx)
		return untilEnd(ctx)
	}
	switchedOff := func(ctx context.Context) error {
		for range 5 {
			task.Report(ctx, errBroken)
			time.Sleep(time.Minute)
		}
		task.Rest(ctx)
		return untilEnd(ctx)
	}
	for name, c := range map[string]struct {
		task  task.Task
		after time.Duration
		want  bool
	}{
		"twice":             {task.Task{Round: failing, Every: time.Hour}, 90 * time.Minute, false},
		"three times":       {task.Task{Round: failing, Every: time.Hour}, 150 * time.Minute, true},
		"often but briefly": {task.Task{Round: failing, Every: time.Second}, 20 * time.Second, false},
		"postponed":         {task.Task{Round: postponed, Every: time.Minute}, time.Hour, false},
		"with its own kind": {task.Task{Round: failing, Every: time.Minute, HasOwnAlert: true}, time.Hour, false},
		"slow":              {task.Task{Round: untilEnd}, 20 * time.Minute, false},
		"hanging":           {task.Task{Round: untilEnd, HasOwnAlert: true}, time.Hour, true},
		"getting on":        {task.Task{Round: progressing}, 5 * time.Hour, false},
		"watching itself":   {task.Task{Loop: watched}, 5 * time.Hour, false},
		"switched off":      {task.Task{Loop: switchedOff}, time.Hour, false},
		"a quiet loop":      {task.Task{Loop: untilEnd}, 5 * time.Hour, false},
		"a dead loop":       {task.Task{Loop: failing}, time.Second, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			var table task.Table
			ctx, stop := context.WithCancel(t.Context())
			var running sync.WaitGroup
			defer running.Wait()
			defer stop()
			c.task.Name = "it"
			running.Go(func() { _ = table.Run(ctx, c.task) })
			time.Sleep(c.after)
			if s := statusOf(&table, "it"); s.Name != "it" || s.IsFailing != c.want || !s.LastSuccess.IsZero() {
				t.Errorf("%s: %+v", name, s)
			}
		})
	}
}

func TestSuccessEndsTheFailuresAndKeepsTheError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var table task.Table
		defer table.List(task.Task{Name: "it"})()
		for _, err := range []error{errBroken, errBroken, errBroken, nil} {
			time.Sleep(time.Minute)
			_ = table.Do(t.Context(), "it", func(context.Context) error { return err })
		}
		s := statusOf(&table, "it")
		if s.IsFailing || s.Failures != 0 || s.LastError != "broken" || !s.LastSuccess.Equal(time.Now()) {
			t.Errorf("%+v", s)
		}
	})
}

func TestVitalLoopEndsTheOthersAndItsCrashesAddUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var table task.Table
		crash := func(context.Context) error { time.Sleep(20 * time.Second); return errBroken }
		for range 3 {
			err := table.Run(t.Context(), task.Task{Name: "core", Loop: crash, IsVital: true},
				task.Task{Name: "other", Loop: untilEnd},
				task.Task{Name: "late", Loop: crash, Ready: make(chan struct{})},
				task.Task{Name: "unconfigured", Loop: task.Forever(func(context.Context) {})})
			if err != errBroken {
				t.Fatal(err)
			}
		}
		if all := table.Statuses(); len(all) != 1 || all[0].Name != "core" || !all[0].IsFailing {
			t.Errorf("%+v", all)
		}
		go func() { _ = table.Run(t.Context(), task.Task{Name: "core", Loop: untilEnd, IsVital: true}) }()
		time.Sleep(2 * time.Minute)
		if s := statusOf(&table, "core"); s.IsFailing || s.LoopBegan.IsZero() {
			t.Errorf("after it has lasted: %+v", s)
		}
	})
}

func TestPassKeepsTheOrderAndStopsAtAHalt(t *testing.T) {
	for want, first := range map[string]error{"first slow last": errBroken, "first": task.Halt(errBroken)} {
		synctest.Test(t, func(t *testing.T) {
			var table task.Table
			var ran []string // The order of the tasks guards it.
			row := func(name string, takes time.Duration, err error, after ...string) task.Task {
				return task.Task{Name: name, After: after, Round: func(context.Context) error {
					time.Sleep(takes)
					ran = append(ran, name)
					return err
				}}
			}
			err := table.Pass(t.Context(), always,
				row("first", time.Second, first), row("slow", time.Hour, nil, "first"), row("last", 0, nil, "slow"))
			if got := strings.Join(ran, " "); got != want || !errors.Is(err, errBroken) {
				t.Errorf("got %q and %v, want %q", got, err, want)
			}
		})
	}
}

func TestHangingTaskDelaysOnlyThoseAfterIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var table task.Table
		var hung, beside, after, open atomic.Int32
		release := make(chan struct{})
		count := func(n *atomic.Int32) task.Func { return func(context.Context) error { n.Add(1); return nil } }
		for range 10 {
			open.Add(1)
			go func() {
				defer open.Add(-1)
				_ = table.Pass(t.Context(), always,
					task.Task{Name: "hung", Round: func(context.Context) error { hung.Add(1); <-release; return nil }},
					task.Task{Name: "beside", Round: count(&beside)},
					task.Task{Name: "after", Round: count(&after), After: []string{"hung"}})
			}()
			synctest.Wait()
		}
		if hung.Load() != 1 || beside.Load() != 10 || after.Load() != 0 || open.Load() != 2 {
			t.Errorf("hung %d, beside %d, after %d, open %d", hung.Load(), beside.Load(), after.Load(), open.Load())
		}
		close(release)
		synctest.Wait()
		if hung.Load() != 2 || after.Load() == 0 || open.Load() != 0 {
			t.Errorf("afterwards: hung %d, after %d, open %d", hung.Load(), after.Load(), open.Load())
		}
	})
}
