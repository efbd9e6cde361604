package watcher

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/progress"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/reload"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/watch"
)

// Options are the settings of a watcher. The flags of "novaplan watch" describe them.
type Options struct {
	planning.Source
	AutoApply       string
	MaxChanges      int
	MaxPercent      float64
	Parallelism     int
	Debounce        time.Duration
	ObserveInterval time.Duration
	Repository      *config.Repository // nil unless a branch is followed
	HookAddress     string
}

func (o *Options) policy() planner.Policy {
	p := planner.Policy{Auto: planner.AutoApply(o.AutoApply)}
	p.Cap.Count, p.Cap.Share = o.MaxChanges, o.MaxPercent/100
	return p
}

// watcher makes a fleet follow the spec in a folder. Only the goroutine of loop changes it.
type watcher struct {
	said render.Said

	c           *cli.Context
	dir         string // absolute
	specDir     string // dir, or the folder with the files of the followed branch
	opts        *Options
	folder      *reload.Reader
	base        context.Context // outlives the first Ctrl-C
	openSession func(context.Context, connect.Location) (*connect.Session, error)

	location connect.Location
	session  *connect.Session // nil until a valid spec has led to a connection
	applied  *spec.Spec       // the last spec that the fleet matched, if known

	// recordOnlyChanges identifies the last partial apply since the save, if it changed only the record.
	recordOnlyChanges string
	withdrawn         []string // the operations that withdrawSuperseded has cancelled last

	lastRecord    reconcile.Record   // the last local record, kept in case its files are removed
	lastRecordDir string             // the folder of lastRecord
	recordFiles   cluster.FileStatus // the last reported state of the record's files
	recordPoll    *time.Ticker       // triggers checkRecordFiles

	active      *activeApply       // the apply in progress, if any
	pending     *planning.Proposal // the plan that awaits approval, if any
	pendingID   string             // its ID in the record, if it is stored there
	question    int                // the number of the question about it
	planCount   int                // plans so far
	pendingPoll *time.Ticker       // triggers checkPending
	refusalPoll <-chan time.Time   // triggers checkRefusal; nil unless the last plan was refused
	refused     *wire.Plan         // is that plan

	incomplete bool                  // an interruption left work undone
	lines      *progress.Lines       // prints the progress of operations
	drift      driftUpdates          // findings of the drift controller
	gaps       map[spec.Address]bool // the gaps that the user has heard of
	blocked    []string              // those of them that the applied spec has as errors
	reported   driftSummary          // the drift that was printed last
	answers    *cli.Answers
	retry      *loop.Backoff
}

func newWatcher(c *cli.Context, dir string, opts *Options) *watcher {
	if abs, err := filepath.Abs(dir); err == nil {
		dir = abs // Keep watching this path even if the working directory is moved.
	}
	own := *c
	if c.NoInput {
		own.In = strings.NewReader("")
	}
	own.Err = &timestampWriter{w: c.Err}
	w := &watcher{
		c: &own, dir: dir, specDir: dir, opts: opts, retry: loop.NewBackoff(), answers: cli.NewAnswers(own.In),
		drift: make(driftUpdates, 1), gaps: map[spec.Address]bool{},
		pendingPoll: time.NewTicker(pendingPollInterval), recordPoll: time.NewTicker(recordPollInterval),
	}
	w.lines = progress.NewLines(own.Err, c.Palette(c.Err))
	opts.Foreign = opts.Repository != nil
	w.folder = &reload.Reader{
		Watcher: watch.New(dir, watch.Options{
			Match: specdir.IsSpecFile, Quiet: opts.Debounce, Notice: func(text string) { own.Notef("%s", text) },
		}),
		Evaluate: func(ctx context.Context) (*specdir.Result, *spec.Spec, error) {
			return opts.EvaluateInChild(ctx, &own, w.specDir)
		},
		Logf: own.Notef,
		Report: func(result *specdir.Result) {
			isNews := result.Diagnostics.ErrorCount > 0
			for _, d := range result.Diagnostics.Diagnostics {
				isNews = own.IsNews(d.Summary+d.Detail) || isNews
			}
			if isNews {
				result.Print(own.Err)
			}
		},
	}
	w.openSession = func(ctx context.Context, loc connect.Location) (*connect.Session, error) {
		return connect.OpenWriter(ctx, loc, cluster.Options{Fleet: loc.Fleet},
			reconcile.Options{Parallelism: opts.Parallelism}, w.enableDriftControl)
	}
	return w
}

// Run watches dir until the process is interrupted.
func Run(ctx context.Context, c *cli.Context, dir string, opts *Options) error {
	w := newWatcher(c, dir, opts)
	signals, stopSignals := cli.NotifyInterrupts()
	defer stopSignals()
	ctx, stopHangup := cli.WithHangup(ctx)
	defer stopHangup()
	base, leave := context.WithCancel(context.WithoutCancel(ctx))
	defer leave()
	w.base = base
	defer w.close()
	if opts.Repository != nil {
		stop, err := w.followRepository(base)
		if err != nil {
			return err
		}
		defer stop()
	} else {
		go func() { _ = w.folder.Watcher.Run(base) }() // Do not wait for it: the file system may hang.
		w.c.Notef("Watching %s. Ctrl-C ends it.", w.dir)
	}
	return w.loop(ctx, w.folder.Watcher.Folders(), signals, leave)
}

// loop handles events one at a time. The first signal also cancels ctx.
func (w *watcher) loop(
	ctx context.Context, folders <-chan watch.Folder, signals <-chan os.Signal, leave func(),
) error {
	commits := w.folder.Commits()
	for pressed := cli.Interrupts(0); ; {
		select {
		case s := <-signals:
			if !pressed.Add(s) {
				continue
			}
			folders, commits = nil, nil
			if w.active == nil || pressed > 2 {
				w.finishRepairs(signals, pressed)
				return w.exitStatus()
			}
			w.interruptApply(s, pressed, leave)
		case folder := <-folders:
			w.handleSave(ctx, folder)
		case commit := <-commits:
			w.handleCommit(ctx, commit)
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
			w.reportGaps(s.Gaps)
		case <-w.refusalPoll:
			if pressed == 0 {
				w.checkRefusal(ctx)
			}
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

// exitStatus returns nil unless the interruption left work incomplete.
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
		_ = w.session.Close() // Acknowledged writes are on disk already.
		w.session = nil
	}
}

// timestampWriter prefixes each message with the time. It ignores write errors, so that a closed terminal does not stop
// the watcher.
type timestampWriter struct {
	mu sync.Mutex
	w  io.Writer
}

func (t *timestampWriter) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	text := bytes.TrimLeft(p, "\n")
	_, _ = fmt.Fprintf(t.w, "%s%s %s", p[:len(p)-len(text)], time.Now().Format("15:04:05"), text)
	return len(p), nil
}
