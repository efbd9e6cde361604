package reload

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/task"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang/gitsource"
	"github.com/novaplan/novaplan/spec/watch"
)

// fetchGap is the least time between two fetches, however often a push is announced.
const fetchGap = time.Second

// Follower fetches a branch at intervals and on request, and delivers each new tip. Whether that continues the one
// before is for the record to say; see specdir.Checkout.Review.
type Follower struct {
	mirror   gitsource.Mirror
	interval time.Duration
	report   func(wire.Repository)
	wakeup   chan struct{}
	out      chan specdir.Checkout

	mu     sync.Mutex
	status wire.Repository
}

// NewFollower returns a follower that does nothing before Run. That calls report when the commit or the problem changes.
func NewFollower(m gitsource.Mirror, interval time.Duration, report func(wire.Repository)) *Follower {
	return &Follower{
		mirror: m, interval: interval, report: report,
		wakeup: make(chan struct{}, 1), out: make(chan specdir.Checkout),
		status: wire.Repository{URL: m.URL(), Branch: m.Name, Path: m.Path},
	}
}

// Folder returns where a Reader puts the spec of a commit.
func (f *Follower) Folder() string { return f.mirror.Folder() }

// Top returns the top of that commit, for specdir.Loader.Commit. It returns "" if f is nil.
func (f *Follower) Top() string {
	if f == nil {
		return ""
	}
	return f.mirror.Top()
}

// Wake requests a fetch that begins after the call. It never blocks.
func (f *Follower) Wake() {
	select {
	case f.wakeup <- struct{}{}:
	default:
	}
}

// Run fetches until ctx ends. After a failure it tries again sooner than the interval.
func (f *Follower) Run(ctx context.Context) {
	retry := loop.NewBackoff()
	defer retry.Reset()
	for delivered := ""; ; {
		task.BeginWatched(ctx) // The mirror ends a git that reports no progress.
		commit, err := f.mirror.Fetch(ctx)
		task.Report(ctx, err)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			f.update(func(s *wire.Repository) { s.Problem, s.Remedy = f.explain(err) })
			retry.Schedule()
		case commit == delivered:
			f.update(func(s *wire.Repository) { s.Fetched, s.Problem, s.Remedy = time.Now(), "", "" })
			retry.Reset()
		default:
			f.deliver(ctx, commit)
			delivered = commit
			retry.Reset()
		}
		if loop.Sleep(ctx, fetchGap) != nil {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-f.wakeup:
		case <-retry.Due():
		case <-time.After(f.interval - fetchGap):
		}
	}
}

func (f *Follower) deliver(ctx context.Context, commit string) {
	c := specdir.NewCheckout(f.mirror.Clone(), commit)
	c.Source, c.Branch = f.mirror.String(), f.mirror.Name
	f.update(func(s *wire.Repository) {
		s.Commit, s.Subject, s.Fetched, s.Problem, s.Remedy = commit, c.Subject, time.Now(), "", ""
	})
	select {
	case f.out <- c:
	case <-ctx.Done():
	}
}

func (f *Follower) update(change func(*wire.Repository)) {
	f.mu.Lock()
	was := f.status
	change(&f.status)
	now := f.status
	f.mu.Unlock()
	if now.Commit != was.Commit || now.Problem != was.Problem {
		f.report(now)
	}
}

// explain returns the problem and the remedy for a failed fetch.
func (f *Follower) explain(err error) (problem, remedy string) {
	switch {
	case errors.Is(err, gitsource.ErrNoBranch):
		remedy = "push the branch again, or follow another one"
	case errors.Is(err, gitsource.ErrUnsigned):
		remedy = "review what is new on the branch, and push a signed commit on top: git commit -S --allow-empty"
	default:
		remedy = "check the URL, and that git ls-remote reads it without a question for the user that runs novaplan"
	}
	return fmt.Sprintf("branch %s of %s: %v", f.mirror.Name, f.mirror.URL(), err), remedy
}

// Commits delivers the tips of the followed branch, for Take. It is nil for a watched folder.
func (r *Reader) Commits() <-chan specdir.Checkout {
	if r.Follower == nil {
		return nil
	}
	return r.Follower.out
}

// Take is Update for a commit of the followed branch.
func (r *Reader) Take(ctx context.Context, c specdir.Checkout) (*spec.Spec, error) {
	r.Last, r.fetched = &watch.Folder{Dir: r.Follower.Folder(), Git: true, Changed: time.Now()}, c
	return r.Read(ctx)
}

// Checkout describes the files of the last good spec. For a watched folder it asks git now, since a commit changes no
// file.
func (r *Reader) Checkout() specdir.Checkout {
	if r.Follower != nil {
		return r.accepted
	}
	return specdir.FindCheckout(r.Last.Dir, r.ReadPaths()...)
}

// Status returns the status of the watched folder dir, or of the followed branch. It is safe for concurrent use.
func (r *Reader) Status(dir string) *wire.Folder {
	s := r.Tracker.Status().ToWire(dir)
	if f := r.Follower; f != nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		s.Path, s.Source, s.Repository = f.mirror.String(), f.mirror.String(), new(f.status)
	}
	return s
}
