package server

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/api"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/images"
	"github.com/novaplan/novaplan/cmd/novaplan/loop"
	"github.com/novaplan/novaplan/cmd/novaplan/reload"
	"github.com/novaplan/novaplan/cmd/novaplan/secrets"
	"github.com/novaplan/novaplan/cmd/novaplan/server/config"
	"github.com/novaplan/novaplan/cmd/novaplan/specdir"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/watch"
)

// specFolder is the folder that a server keeps its fleet by (spec_dir). It reads it as novaplan watch does, on every
// member, and offers what it says whenever that is without mistakes; what becomes of an offer is the leader's business.
type specFolder struct {
	*reload.Reader
	dir   string
	conf  *config.Config
	log   *slog.Logger
	seal  func(*spec.Spec) (*spec.Spec, error) // its secrets, in a copy
	offer func(folderOffer)
	// activeKeyID names the key that seal uses now, "" when that can't be told; nil: it never changes.
	activeKeyID  func() string
	offeredKeyID string // by which key, when something was offered last

	names   []string  // of its files, when it was offered last
	renamed time.Time // when these were noticed to be others; zero: never
}

// folderOffer is what a folder says that was saved.
type folderOffer struct {
	Spec   *spec.Spec // not sealed: the key may be another one when it is taken up
	Folder string     // absolute
	Commit string     // of git, "" when it is in none
	Saved  time.Time  // of its newest file
	// Check says what speaks against a plan for it: files that were meant and aren't read.
	Check      func(*planner.Plan) []planner.Message
	SetVerdict func(problem string) // takes what keeps the spec from coming into force; "": nothing does any more
}

// newSpecFolder returns a reader of dir, which wants to be told how to seal what it says and where to offer it. Values
// of variables come from the folder and from NOVAPLAN_VAR_x in the server's environment.
func newSpecFolder(c *cli.Context, conf *config.Config, log *slog.Logger) *specFolder {
	dir := conf.SpecDir
	if abs, err := filepath.Abs(dir); err == nil {
		dir = abs
	}
	log = log.With("folder", dir)
	f := &specFolder{dir: dir, conf: conf, log: log}
	quiet := *c
	quiet.NoColor, quiet.Err = true, io.Discard
	f.Reader = &reload.Reader{
		Watcher: watch.New(dir, watch.Options{Match: specdir.IsSpecFile, Notice: func(text string) { log.Warn(text) }}),
		Evaluate: func(ctx context.Context) (*specdir.Result, *spec.Spec, error) {
			return new(specdir.Loader).EvaluateInChild(ctx, &quiet, dir)
		},
		Logf:   func(format string, args ...any) { log.Warn(fmt.Sprintf(format, args...)) },
		Report: func(doc *specdir.Result) { logDiagnostics(log, doc) },
	}
	return f
}

// logDiagnostics writes each diagnostic as a record.
func logDiagnostics(log *slog.Logger, doc *specdir.Result) {
	for _, d := range doc.Diagnostics.Diagnostics {
		level := slog.LevelError
		if d.Severity == "warning" {
			level = slog.LevelWarn
		}
		var at []any
		if d.Range != nil {
			at = []any{"file", d.Range.Filename, "line", d.Range.Start.Line}
		}
		log.Log(context.Background(), level, d.Summary, append(at, "detail", d.Detail)...)
	}
}

// run reads the folder until ctx ends.
func (f *specFolder) run(ctx context.Context) {
	go func() { _ = f.Watcher.Run(ctx) }() // a file system that hangs must not hold us up
	retry := loop.NewBackoff()
	defer retry.Reset()
	keys := time.NewTicker(keyPollInterval)
	defer keys.Stop()
	for {
		var s *spec.Spec
		var err error
		select {
		case <-ctx.Done():
			return
		case folder := <-f.Watcher.Folders():
			retry.Reset()
			s, err = f.Update(ctx, folder)
		case <-retry.Due():
			if !f.CanRetry() {
				continue
			}
			s, err = f.Read(ctx)
		case <-keys.C:
			f.reofferIfRekeyed()
			continue
		}
		if err == nil && s != nil {
			err = f.checkAndOffer(ctx, s)
		}
		switch {
		case err == nil, ctx.Err() != nil:
		case reload.IsPermanent(err):
			f.Tracker.Refuse(reload.DescribeError(err))
			f.log.Error("the spec isn't for this server", "error", err)
		default:
			f.Tracker.Refuse(reload.DescribeError(err))
			f.log.Error("the spec can't be offered", "error", err, "again_in", retry.Schedule())
		}
	}
}

// imageIdentifier finds out what the images are that the folder names, where the server keeps its own.
func (f *specFolder) imageIdentifier() *images.Identifier {
	store, err := disk.NewStore(f.conf.ImageDir(), disk.StoreOptions{})
	if err != nil {
		f.log.Warn("the content of images can't be remembered", "error", err)
		return &images.Identifier{}
	}
	return &images.Identifier{Store: store}
}

// checkAndOffer offers a spec that is without mistakes, unless it is about something else than this server.
func (f *specFolder) checkAndOffer(ctx context.Context, s *spec.Spec) error {
	mode := state.Real
	if s.Simulated() {
		mode = state.Sim
	}
	switch {
	case s.Fleet != f.conf.Fleet:
		return &wire.Error{
			Code:    api.CodeInvalid,
			Message: fmt.Sprintf("this spec is of fleet %q, this server is for fleet %q", s.Fleet, f.conf.Fleet),
		}
	case len(s.Hosts) > 0 && mode != f.conf.Mode:
		return &wire.Error{
			Code:    api.CodeInvalid,
			Message: fmt.Sprintf("this spec is for %s hosts, this server is for %s ones", mode, f.conf.Mode),
		}
	}
	if err := f.imageIdentifier().Identify(ctx, s, f.conf.Mode); err != nil {
		return err
	}
	if _, err := f.seal(s); err != nil { // nobody could take it up
		return err
	}
	f.Accept(s) // before the offer: whatever is said of that comes later
	f.offeredKeyID = f.keyID()
	f.sendOffer(s)
	return nil
}

// keyID names the key that seals now.
func (f *specFolder) keyID() string {
	if f.activeKeyID == nil {
		return ""
	}
	return f.activeKeyID()
}

// reofferIfRekeyed offers what the folder says once more when its secrets are sealed with another key now. What has
// mistakes is offered when it has none.
func (f *specFolder) reofferIfRekeyed() {
	s := f.Tracker.LastGood
	if s == nil || !secrets.InSpec(s) || f.Tracker.IsInvalid() {
		return
	}
	if key := f.keyID(); key != "" && key != f.offeredKeyID {
		f.log.Info("the key of secrets has changed: they are sealed anew", "key", key)
		f.offeredKeyID = key
		f.sendOffer(s)
	}
}

func (f *specFolder) sendOffer(s *spec.Spec) {
	f.offer(folderOffer{
		Spec: s, Folder: f.dir, Commit: specdir.Commit(f.dir, f.ReadPaths()...), Saved: f.savedAt(),
		Check: specdir.MisnamedCheck(f.Misnamed), SetVerdict: f.Tracker.VerdictFunc(),
	})
}

// savedAt is when the folder came to be as it is here. The time that a file bears doesn't tell: cp -p, rsync -a and tar
// give a new one its old time. A file that was removed has none, so what counts then is when that was noticed.
func (f *specFolder) savedAt() time.Time {
	names := slices.Sorted(maps.Keys(f.Last.Files))
	if f.names != nil && !slices.Equal(names, f.names) {
		f.renamed = f.Last.Changed
	}
	f.names = names
	newest := f.renamed
	for name := range f.Last.Files {
		if at := platform.ChangedAt(filepath.Join(f.dir, name)); at.After(newest) {
			newest = at
		}
	}
	return newest
}
