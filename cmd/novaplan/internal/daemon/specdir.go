package daemon

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/images"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/reload"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/secrets"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/watch"
)

// specFolder watches a server's spec_dir. Every member reads the folder as novaplan watch does, and offers each valid
// spec. Only the leader acts on offers. With a Follower, the folder has the files of a followed branch.
type specFolder struct {
	*reload.Reader
	dir   string
	conf  *config.Config
	log   *slog.Logger
	seal  func(*spec.Spec) (*spec.Spec, error) // returns a sealed copy
	offer func(folderOffer)
	// catalog supplies the blocks that other stacks share. It may be nil.
	catalog specdir.CatalogFunc
	// imagesInForce returns the images of a stack's applied spec. It may be nil.
	imagesInForce func(tenant string) []spec.Image
	// activeKeyID returns the ID of the key that seal uses, or "" if unknown. It may be nil if the key never changes.
	activeKeyID  func() string
	offeredKeyID string // the active key at the last offer
	// level returns the level of the record. It may be nil if that never changes.
	level        func() uint32
	offeredLevel uint32 // the level at the last offer

	quiet    *cli.Context              // for evaluations
	offered  atomic.Pointer[spec.Spec] // the last offer, for requests
	compared atomic.Pointer[folderComparison]

	names   []string  // the file names at the last offer
	renamed time.Time // when the set of names last changed; zero if never
}

// folderOffer is a valid spec that was saved in spec_dir.
type folderOffer struct {
	Spec   *spec.Spec // not sealed, because the key may change before it is planned
	Folder string     // absolute
	Commit string     // the git commit, if any
	Saved  time.Time  // when the folder last changed
	Review func(context.Context, state.State, *plan.Plan) (*state.Provenance, []string)
	// Check returns errors for a plan that removes the content of misnamed files.
	Check      func(*plan.Plan) []plan.Message
	SetVerdict func(problem string) // sets why the spec is not in force, or clears that with ""
}

// newSpecFolder returns a watcher of dir. The caller sets seal and offer. Variables come from the folder and from
// NOVAPLAN_VAR_x in the server's environment.
func newSpecFolder(c *cli.Context, conf *config.Config, log *slog.Logger, dir string) *specFolder {
	quiet := *c
	quiet.NoColor, quiet.Err = true, io.Discard
	f := &specFolder{dir: dir, conf: conf, log: log, quiet: &quiet}
	f.Reader = &reload.Reader{
		Watcher: watch.New(dir, watch.Options{Match: specdir.IsSpecFile, Notice: func(text string) { log.Warn(text) }}),
		Evaluate: func(ctx context.Context) (*specdir.Result, *spec.Spec, error) {
			return (&specdir.Loader{Catalog: f.catalog, Commit: f.Follower.Top()}).EvaluateInChild(ctx, &quiet, dir)
		},
		Logf:   func(format string, args ...any) { log.Warn(fmt.Sprintf(format, args...)) },
		Report: func(result *specdir.Result) { logDiagnostics(log, result) },
	}
	return f
}

// logDiagnostics writes one log entry for each diagnostic.
func logDiagnostics(log *slog.Logger, result *specdir.Result) {
	for _, d := range result.Diagnostics.Diagnostics {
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
	if f.Follower == nil {
		go func() { _ = f.Watcher.Run(ctx) }() // Do not wait for it: the file system may hang.
	}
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
		case commit := <-f.Commits():
			retry.Reset()
			s, err = f.Take(ctx, commit)
		case <-retry.Due():
			if !f.CanRetry() {
				continue
			}
			s, err = f.Read(ctx)
		case <-keys.C:
			f.reofferIfRekeyed()
			f.reofferIfRaised()
			continue
		}
		if err == nil && s != nil {
			err = f.checkAndOffer(ctx, s)
		}
		switch {
		case err == nil && f.HasMistakes():
			retry.Schedule()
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

// newImageIdentifier returns an identifier that uses the server's image store. tenants is nil for spec_dir, which
// the server's own operator writes.
func newImageIdentifier(conf *config.Config, tenants *disk.Tenants, log *slog.Logger) *images.Identifier {
	store, err := disk.NewStore(conf.ImageDir(), disk.StoreOptions{Tenants: tenants})
	if err != nil {
		log.Warn("the content of images can't be remembered", "error", err)
		return &images.Identifier{}
	}
	return &images.Identifier{Store: store}
}

// checkAndOffer offers a valid spec, unless it is for another fleet or another kind of hosts.
func (f *specFolder) checkAndOffer(ctx context.Context, s *spec.Spec) error {
	if _, err := f.prepare(ctx, s); err != nil { // If sealing fails here, it would on the leader too.
		return err
	}
	f.Accept(s) // Accept first, so that the verdict on the offer is not overwritten.
	f.offeredKeyID = f.keyID()
	f.sendOffer(s)
	return nil
}

// prepare checks that s is for this server, fills in the digests of its images, and returns a sealed copy.
func (f *specFolder) prepare(ctx context.Context, s *spec.Spec) (*spec.Spec, error) {
	if err := checkFleet(f.conf, s); err != nil {
		return nil, err
	}
	id := newImageIdentifier(f.conf, nil, f.log)
	id.Warn = func(image spec.Address, err error) { f.log.Warn(err.Error(), "image", image) }
	if f.level != nil {
		id.Level = func(context.Context) (uint32, error) { return f.level(), nil }
	}
	if f.imagesInForce != nil {
		id.InForce = func(context.Context) ([]spec.Image, error) { return f.imagesInForce(s.TenantName()), nil }
	}
	if err := id.Identify(ctx, s, f.conf.Mode); err != nil {
		return nil, err
	}
	return f.seal(s)
}

// checkFleet returns an error if s is for another fleet or another kind of hosts than the server.
func checkFleet(conf *config.Config, s *spec.Spec) error {
	mode := state.Real
	if s.Simulated() {
		mode = state.Sim
	}
	switch {
	case s.Fleet != conf.Fleet:
		return &wire.Error{
			Code:    wire.CodeInvalid,
			Message: fmt.Sprintf("this spec is of fleet %q, this server is for fleet %q", s.Fleet, conf.Fleet),
		}
	case len(s.Hosts) > 0 && mode != conf.Mode:
		return &wire.Error{
			Code:    wire.CodeInvalid,
			Message: fmt.Sprintf("this spec is for %s hosts, this server is for %s ones", mode, conf.Mode),
		}
	}
	return nil
}

// keyID returns the ID of the current sealing key, or "".
func (f *specFolder) keyID() string {
	if f.activeKeyID == nil {
		return ""
	}
	return f.activeKeyID()
}

// reofferIfRekeyed offers the spec again after a key rotation, so that its secrets are resealed. An invalid folder is
// offered once it is corrected.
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

// reofferIfRaised offers the spec again after the record's level has risen, because the record may have refused
// it before, or left out what it couldn't keep.
func (f *specFolder) reofferIfRaised() {
	if s := f.Tracker.LastGood; s != nil && !f.Tracker.IsInvalid() && f.level != nil && f.level() > f.offeredLevel {
		f.sendOffer(s)
	}
}

func (f *specFolder) sendOffer(s *spec.Spec) {
	if f.level != nil {
		f.offeredLevel = f.level()
	}
	f.offered.Store(s)
	c, status := f.Checkout(), f.status()
	c.Source = status.Source
	saved := c.Committed
	if f.Follower == nil {
		saved = f.savedAt()
	}
	f.offer(folderOffer{
		Spec: s, Folder: status.Path, Commit: c.Commit, Saved: saved, Review: f.reviewer(c),
		Check: specdir.MisnamedCheck(f.Misnamed), SetVerdict: f.Tracker.VerdictFunc(),
	})
}

// status is safe for concurrent use.
func (f *specFolder) status() *wire.Folder {
	s := f.Status(f.dir)
	s.Source, s.Stack = cmp.Or(s.Source, "spec_dir "+f.dir), f.offered.Load().TenantName()
	return s
}

// savedAt returns when the spec, or a file that it reads, last changed on this machine. It avoids modification times,
// which cp -p, rsync -a and tar preserve. For a removed spec file it uses the time at which that was noticed.
func (f *specFolder) savedAt() time.Time {
	names := f.SpecFiles()
	if f.names != nil && !slices.Equal(names, f.names) {
		f.renamed = f.Last.Changed
	}
	f.names = names
	newest := f.renamed
	paths := slices.DeleteFunc(f.ReadPaths(), func(path string) bool { // A folder changes with an editor's own files.
		info, err := os.Stat(path)
		return err != nil || info.IsDir()
	})
	for _, name := range names {
		paths = append(paths, filepath.Join(f.dir, name))
	}
	for _, path := range paths {
		if at := platform.ChangedAt(path); at.After(newest) {
			newest = at
		}
	}
	return newest
}
