package main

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
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
	"github.com/novaplan/novaplan/spec/watch"
)

// specFolder is the folder that a server keeps its fleet by (spec_dir). It reads it as novaplan watch does, on every
// member, and offers what it says whenever that is without mistakes; what becomes of an offer is the leader's business.
type specFolder struct {
	*folderReader
	dir   string
	conf  *serverConfig
	log   *slog.Logger
	seal  func(*spec.Spec) (*spec.Spec, error) // its secrets, in a copy
	offer func(folderOffer)
	// sealsWith names the key that seal uses now, "" when that can't be told; nil: it never changes.
	sealsWith func() string
	offered   string // by which key, when something was offered last

	names   []string  // of its files, when it was offered last
	renamed time.Time // when these were noticed to be others; zero: never
}

// folderOffer is what a folder says that was saved.
type folderOffer struct {
	Spec   *spec.Spec // not sealed: the key may be another one when it is taken up
	Folder string     // absolute
	Commit string     // of git, "" when it is in none
	Saved  time.Time  // of its newest file
	// Objects says what speaks against a plan for it: files that were meant and aren't read.
	Objects func(*planner.Plan) []planner.Message
	Judged  func(problem string) // takes what keeps the spec from coming into force; "": nothing does any more
}

// newSpecFolder returns a reader of dir, which wants to be told how to seal what it says and where to offer it. Values
// of variables come from the folder and from NOVAPLAN_VAR_x in the server's environment.
func (c *cli) newSpecFolder(conf *serverConfig, log *slog.Logger) *specFolder {
	dir := conf.SpecDir
	if abs, err := filepath.Abs(dir); err == nil {
		dir = abs
	}
	log = log.With("folder", dir)
	f := &specFolder{dir: dir, conf: conf, log: log}
	quiet := *c
	quiet.NoColor, quiet.Err = true, io.Discard
	f.folderReader = &folderReader{
		watcher: watch.New(dir, watch.Options{Match: isSpecFile, Notice: func(text string) { log.Warn(text) }}),
		evaluate: func(ctx context.Context) (*evaluation, *spec.Spec, error) {
			return new(loader).evaluateApart(ctx, &quiet, dir)
		},
		say:    func(format string, args ...any) { log.Warn(fmt.Sprintf(format, args...)) },
		report: func(doc *evaluation) { logDiagnostics(log, doc) },
	}
	return f
}

// logDiagnostics writes each diagnostic as a record.
func logDiagnostics(log *slog.Logger, doc *evaluation) {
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
	go func() { _ = f.watcher.Run(ctx) }() // a file system that hangs must not hold us up
	retry := newBackoff()
	defer retry.reset()
	keys := time.NewTicker(keyLook)
	defer keys.Stop()
	for {
		var s *spec.Spec
		var err error
		select {
		case <-ctx.Done():
			return
		case folder := <-f.watcher.Folders():
			retry.reset()
			s, err = f.settled(ctx, folder)
		case <-retry.Due():
			if !f.retriable() {
				continue
			}
			s, err = f.read(ctx)
		case <-keys.C:
			f.rekeyed()
			continue
		}
		if err == nil && s != nil {
			err = f.take(ctx, s)
		}
		switch {
		case err == nil, ctx.Err() != nil:
		case hopeless(err):
			f.good.refuse(problemOfError(err))
			f.log.Error("the spec isn't for this server", "error", err)
		default:
			f.good.refuse(problemOfError(err))
			f.log.Error("the spec can't be offered", "error", err, "again_in", retry.later())
		}
	}
}

// contents finds out what the images are that the folder names, where the server keeps its own.
func (f *specFolder) contents() *contents {
	store, err := disk.NewStore(f.conf.imageDir(), disk.StoreOptions{})
	if err != nil {
		f.log.Warn("the content of images can't be remembered", "error", err)
		return &contents{}
	}
	return &contents{store: store}
}

// take offers a spec that is without mistakes, unless it is about something else than this server.
func (f *specFolder) take(ctx context.Context, s *spec.Spec) error {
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
	if err := f.contents().identifyAll(ctx, s, f.conf.Mode); err != nil {
		return err
	}
	if _, err := f.seal(s); err != nil { // nobody could take it up
		return err
	}
	f.accept(s) // before the offer: whatever is said of that comes later
	f.offered = f.key()
	f.put(s)
	return nil
}

// key names the key that seals now.
func (f *specFolder) key() string {
	if f.sealsWith == nil {
		return ""
	}
	return f.sealsWith()
}

// rekeyed offers what the folder says once more when its secrets are sealed with another key now. What has mistakes is
// offered when it has none.
func (f *specFolder) rekeyed() {
	s := f.good.spec
	if s == nil || !hasSecrets(s) || f.good.mistaken() {
		return
	}
	if key := f.key(); key != "" && key != f.offered {
		f.log.Info("the key of secrets has changed: they are sealed anew", "key", key)
		f.offered = key
		f.put(s)
	}
}

func (f *specFolder) put(s *spec.Spec) {
	f.offer(folderOffer{
		Spec: s, Folder: f.dir, Commit: commitOf(f.dir, f.readPaths()...), Saved: f.saved(),
		Objects: objections(f.beside), Judged: f.good.judged(),
	})
}

// objections is refuseMisnamed for who plans elsewhere.
func objections(beside []lang.Beside) func(*planner.Plan) []planner.Message {
	return func(p *planner.Plan) (found []planner.Message) {
		var seen wire.Plan
		for i := range p.Changes {
			seen.Changes = append(seen.Changes,
				wire.Change{Address: string(p.Changes[i].Address), Action: string(p.Changes[i].Action)})
		}
		refuseMisnamed(&seen, beside)
		for _, m := range seen.Errors {
			found = append(found, planner.Message{
				Code: m.Code, Address: spec.Address(m.Address), Blocks: m.Blocks, Source: spec.Source(m.Source),
				Summary: m.Summary, Detail: m.Detail,
			})
		}
		return found
	}
}

// saved is when the folder came to be as it is here. The time that a file bears doesn't tell: cp -p, rsync -a and tar
// give a new one its old time. A file that was removed has none, so what counts then is when that was noticed.
func (f *specFolder) saved() time.Time {
	names := slices.Sorted(maps.Keys(f.last.Files))
	if f.names != nil && !slices.Equal(names, f.names) {
		f.renamed = f.last.Changed
	}
	f.names = names
	newest := f.renamed
	for name := range f.last.Files {
		if at := platform.ChangedAt(filepath.Join(f.dir, name)); at.After(newest) {
			newest = at
		}
	}
	return newest
}
