package watcher

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cmd/novaplan/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/execution"
	"github.com/novaplan/novaplan/cmd/novaplan/loop"
	"github.com/novaplan/novaplan/cmd/novaplan/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/progress"
	"github.com/novaplan/novaplan/cmd/novaplan/reload"
	"github.com/novaplan/novaplan/cmd/novaplan/specdir"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/watch"
)

// Options are the flags of watch.
type Options struct {
	planning.Source
	AutoApply       string
	MaxChanges      int
	MaxPercent      float64
	Parallelism     int
	Debounce        time.Duration
	ObserveInterval time.Duration
}

func (f *Options) policy() planner.Policy {
	p := planner.Policy{Auto: planner.AutoApply(f.AutoApply)}
	p.Cap.Count, p.Cap.Share = f.MaxChanges, f.MaxPercent/100
	return p
}

// watcher keeps a fleet as the spec in a folder says. One goroutine uses it.
type watcher struct {
	c           *cli.Context
	dir         string // absolute
	opts        *Options
	folder      *reload.Reader
	base        context.Context // of what goes on after the first Ctrl-C
	openSession func(context.Context, connect.Location) (*connect.Session, error)

	location connect.Location
	session  *connect.Session // nil: nothing good was there yet, or nobody could be reached
	// of a part that went ahead: what it changed in the record only, since the last save
	recordOnlyChanges string
	applied           *spec.Spec // that the fleet matched last; nil: not known

	lastRecord    reconcile.Record    // that was open last: what it held, though its files be gone
	lastRecordDir string              // its folder
	recordFiles   cluster.Whereabouts // of the record's files, as it was said last
	recordPoll    *time.Ticker        // at them

	active    *activeApply       // what is being carried out; nil: nothing
	pending   *planning.Proposal // what waits for an answer; nil: nothing
	pendingID string             // under which it waits in the record; "": it doesn't
	question  int                // at which an answer to it is typed
	planCount int                // plans so far
	// pendingPoll says when to look whether it still does.
	pendingPoll *time.Ticker
	incomplete  bool            // something was left undone by an interruption
	lines       *progress.Lines // what happens to operations
	drift       driftUpdates    // how the fleet stands
	reported    driftSummary    // of that
	answers     *cli.Answers
	retry       *loop.Backoff
}

func newWatcher(c *cli.Context, dir string, opts *Options) *watcher {
	if abs, err := filepath.Abs(dir); err == nil {
		dir = abs // the folder of that name, though ours be moved away
	}
	own := *c
	own.Err = &timestampWriter{w: c.Err}
	w := &watcher{
		c: &own, dir: dir, opts: opts, retry: loop.NewBackoff(), answers: cli.NewAnswers(c.In),
		drift:       make(driftUpdates, 1),
		pendingPoll: time.NewTicker(pendingPollInterval), recordPoll: time.NewTicker(recordPollInterval),
	}
	w.lines = progress.NewLines(own.Err, c.Palette(c.Err))
	w.folder = &reload.Reader{
		Watcher: watch.New(dir, watch.Options{
			Match: specdir.IsSpecFile, Quiet: opts.Debounce, Notice: func(text string) { own.Notef("%s", text) },
		}),
		Evaluate: func(ctx context.Context) (*specdir.Result, *spec.Spec, error) {
			return opts.EvaluateInChild(ctx, &own, dir)
		},
		Logf:   own.Notef,
		Report: func(doc *specdir.Result) { doc.Print(own.Err) },
	}
	w.openSession = func(ctx context.Context, p connect.Location) (*connect.Session, error) {
		return connect.OpenWriter(ctx, p, cluster.Options{Fleet: p.Fleet},
			reconcile.Options{Parallelism: opts.Parallelism}, w.enableDriftControl)
	}
	return w
}

// run watches until it is interrupted.
func Run(ctx context.Context, c *cli.Context, dir string, opts *Options) error {
	w := newWatcher(c, dir, opts)
	signals, unwatched := cli.NotifyInterrupts()
	defer unwatched()
	ctx, still := cli.WithHangup(ctx)
	defer still()
	base, leave := context.WithCancel(context.WithoutCancel(ctx))
	defer leave()
	w.base = base
	defer w.close()
	go func() { _ = w.folder.Watcher.Run(base) }() // a file system that hangs must not hold us up
	w.c.Notef("Watching %s. Ctrl-C ends it.", w.dir)
	return w.loop(ctx, w.folder.Watcher.Folders(), signals, leave)
}

// loop takes in what happens, one thing after the other. The first signal ends ctx, too.
func (w *watcher) loop(
	ctx context.Context, folders <-chan watch.Folder, signals <-chan os.Signal, leave func(),
) error {
	for pressed := cli.Interrupts(0); ; {
		select {
		case s := <-signals:
			if !pressed.Add(s) {
				continue
			}
			folders = nil
			if w.active == nil || pressed > 2 {
				w.finishRepairs(signals, pressed)
				return w.exitStatus()
			}
			execution.Interrupter{CLI: w.c, Session: w.active.p.Session, Leave: leave}.Interrupt(w.base, pressed)
		case folder := <-folders:
			w.handleSave(ctx, folder)
		case <-w.active.finished():
			w.handleApplyEnd(ctx, pressed)
			if pressed > 0 {
				w.finishRepairs(signals, pressed)
				return w.exitStatus()
			}
		case answer := <-w.answers.Lines:
			w.handleAnswer(answer)
		case <-w.pendingTicks():
			w.checkPending(ctx)
		case s := <-w.drift:
			w.reportDrift(s)
		case err := <-w.controllerFailed():
			if pressed > 0 {
				w.incomplete = true
				return w.exitStatus()
			}
			w.handleControllerFailure(err)
		case <-w.recordPoll.C:
			if pressed == 0 {
				w.checkRecordFiles(ctx)
			}
		case <-w.retry.Due():
			w.handleRetry(ctx)
		}
	}
}

// exitStatus is how watching ends: cleanly, when nothing was cut off.
func (w *watcher) exitStatus() error {
	if w.active != nil || w.incomplete {
		return cli.ExitCode(cli.ExitInterrupted)
	}
	w.c.Notef("No longer watching.")
	return nil
}

func (w *watcher) close() {
	if w.active != nil {
		w.active.detach()
	}
	w.closeSession()
}

func (w *watcher) closeSession() {
	if w.session != nil {
		if w.session.Local != nil {
			w.lastRecord, w.lastRecordDir = w.session.Local.Record, w.location.RecordDir()
		}
		_ = w.session.Close() // what was acknowledged is on disk
		w.session = nil
	}
}

// timestampWriter writes the time before each message. Nothing ends because nobody can read it: of a closed terminal,
// for one.
type timestampWriter struct {
	mu sync.Mutex
	w  io.Writer
}

func (s *timestampWriter) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	text := bytes.TrimLeft(p, "\n")
	_, _ = fmt.Fprintf(s.w, "%s%s %s", p[:len(p)-len(text)], time.Now().Format("15:04:05"), text)
	return len(p), nil
}
