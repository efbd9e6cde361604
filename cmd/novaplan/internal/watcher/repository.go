package watcher

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/pushhook"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/reload"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang/gitsource"
)

// followRepository makes the watcher take its specs from a branch instead of its folder, which then only holds the
// record. stop ends the fetching.
func (w *watcher) followRepository(ctx context.Context) (stop func(), err error) {
	repo := w.opts.Repository
	dir, lock, err := w.lockMirror()
	if err != nil {
		return nil, err
	}
	follower := reload.NewFollower(gitsource.Mirror{Branch: repo.Branch, Dir: dir}, repo.Interval, w.reportFetch)
	w.folder.Follower, w.specDir, w.opts.Commit = follower, follower.Folder(), follower.Top()
	ctx, cancel := context.WithCancel(ctx)
	if w.opts.HookAddress != "" {
		address, err := pushhook.Listen(ctx, w.opts.HookAddress, repo.HookSecret, follower.Wake)
		if err != nil {
			cancel()
			_ = lock.Close() // Nothing was written to it.
			return nil, fmt.Errorf("-hook-address %s: %w", w.opts.HookAddress, err)
		}
		w.c.Notef("The push hook is http://%s%s.", address, pushhook.Path)
	}
	w.c.Notef("Following %s. Ctrl-C ends it.", repo.Branch)
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer lock.Close()
		follower.Run(ctx)
	}()
	return func() { cancel(); <-done }, nil
}

// lockMirror returns the folder for this watcher's copy of the branch, and the open file that keeps others out of it.
func (w *watcher) lockMirror() (dir string, lock *os.File, err error) {
	if !w.dirExists() {
		return "", nil, fmt.Errorf("there is no folder %s to keep the record in", w.dir)
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", nil, fmt.Errorf("there is no folder for a copy of the repository: %w", err)
	}
	id := sha256.Sum256(fmt.Appendf(nil, "%s\n%s\n%v", w.dir, w.opts.Repository.Branch, w.opts.Simulate))
	dir = filepath.Join(cache, "novaplan", "repositories", fmt.Sprintf("%x", id[:8]))
	if err := platform.MkdirPrivate(dir); err != nil {
		return "", nil, err
	}
	if lock, err = os.OpenFile(filepath.Join(dir, "lock"), os.O_RDWR|os.O_CREATE, 0o600); err != nil {
		return "", nil, err
	}
	if err := platform.TryLock(lock); err != nil {
		_ = lock.Close() // Nothing was written to it.
		return "", nil, fmt.Errorf("does another novaplan watch follow this branch from %s? %w", w.dir, err)
	}
	return dir, lock, nil
}

// reportFetch prints the new state of the branch. It is called from the follower's goroutine.
func (w *watcher) reportFetch(r wire.Repository) {
	if r.Problem != "" {
		w.c.Notef("Warning: %s. Nothing was changed.\nTo do: %s.", r.Problem, r.Remedy)
		return
	}
	w.c.Notef("Branch %s is at %s.", r.Branch, specdir.NameCommit(wire.Provenance{Commit: r.Commit, Subject: r.Subject}))
}

// handleCommit is handleSave for a new tip of the followed branch.
func (w *watcher) handleCommit(ctx context.Context, c specdir.Checkout) {
	w.retry.Reset()
	w.recordOnlyChanges = ""
	s, err := w.folder.Take(ctx, c)
	w.handleSpec(ctx, s, err)
}

// withdrawSuperseded cancels the operations that a new commit makes obsolete, although its plan will wait for approval.
// Otherwise a rollout would go on while its revert waits. It reports whether it has done so, and planned again.
func (w *watcher) withdrawSuperseded(p *planning.Proposal) bool {
	if w.opts.Repository == nil || len(p.Plan.Cancel) == 0 || w.opts.policy().Auto == planner.AutoNone ||
		slices.Equal(p.Plan.Cancel, w.withdrawn) {
		return false
	}
	w.withdrawn = p.Plan.Cancel
	superseded := w.withoutDrains(p)
	if len(superseded) == 0 {
		return false
	}
	if _, err := w.session.CancelOperations(w.base, wire.CancelOperationsRequest{
		Targets: superseded, By: "commit " + specdir.ShortCommit(p.Checkout.Commit),
	}); err != nil {
		w.c.PrintError(err)
		return false
	}
	w.replan(w.base, newSpec)
	return true
}

// withoutDrains returns the operations that a plan withdraws, except moves off the hosts that it drains. A guest that
// it would terminate still has to leave, since the approval may never come.
func (w *watcher) withoutDrains(p *planning.Proposal) []string {
	open, err := w.session.Operations(w.base)
	if err != nil {
		return p.Plan.Cancel
	}
	hosts, drains := spec.NewIndex(p.Spec).Hosts, map[string]bool{}
	for i := range open.Operations {
		op := &open.Operations[i]
		from := hosts[spec.Address(op.From)]
		drains[op.ID] = op.Action == string(state.Migrate) && from != nil && from.Mode == spec.ModeDrain
	}
	return slices.DeleteFunc(slices.Clone(p.Plan.Cancel), func(id string) bool { return drains[id] })
}
