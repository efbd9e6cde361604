package daemon

import (
	"context"
	"errors"
	"net/http"
	"path/filepath"
	"sync"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/fleetconfig"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/pushhook"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/reload"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/internal/durable"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/internal/server/api/problem"
	"github.com/novaplan/novaplan/internal/task"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec/lang/gitsource"
)

// followRepository follows the branch in force, if any, until ctx ends. Only the leader does so, and each term begins
// with a fetch: a commit that was fetched earlier would look as if the branch had been rewound.
func (s *server) followRepository(ctx context.Context) {
	fleetconfig.Follow(ctx, s.fleet.keeper.Load(), repositoryOf, s.followBranch)
}

func repositoryOf(f *fleetconfig.InForce) *config.Repository { return f.Repository }

// mirrorOf returns this member's copy of a branch.
func (s *server) mirrorOf(repo *config.Repository) (gitsource.Mirror, error) {
	dir, err := filepath.Abs(filepath.Join(s.conf.DataDir, "repository"))
	mirror := gitsource.Mirror{Branch: repo.Branch, Dir: dir}
	if repo.Signers != nil {
		mirror.AllowedSigners = dir + ".allowed_signers"
	}
	return mirror, err
}

// awaitMirror is mirrorOf for fetching: it also writes the file of signers. It reports false if ctx ends first.
func (s *server) awaitMirror(ctx context.Context, repo *config.Repository) (gitsource.Mirror, bool) {
	for {
		mirror, err := s.mirrorOf(repo)
		if err == nil && repo.Signers != nil {
			err = durable.WriteFile(mirror.AllowedSigners, *repo.Signers)
		}
		if err == nil {
			return mirror, true
		}
		s.log.Error("the repository isn't followed", "error", err)
		if loop.Sleep(ctx, probeRetryInterval) != nil {
			return mirror, false
		}
	}
}

func (s *server) followBranch(ctx context.Context, repo *config.Repository) {
	defer s.beginSource()()
	defer task.SetPeriod(ctx, repo.Interval)()
	mirror, ok := s.awaitMirror(ctx, repo)
	if !ok {
		return
	}
	log := s.log.With("repository", repo.URL(), "branch", repo.Name)
	follower := reload.NewFollower(mirror, repo.Interval,
		func(r wire.Repository) {
			if r.Problem != "" {
				log.Error("the branch can't be followed", "why", r.Problem, "remedy", r.Remedy)
			} else {
				log.Info("the branch was fetched", "commit", specdir.ShortCommit(r.Commit), "subject", r.Subject)
			}
		})
	folder := newSpecFolder(s.cli, s.conf, log, follower.Folder())
	folder.Follower = follower
	s.connectFolder(folder, "repository of "+s.conf.Name, "pushed to "+repo.Name)
	var fetching sync.WaitGroup
	defer fetching.Wait()
	fetching.Go(func() { follower.Run(ctx) })
	folder.run(ctx)
}

// reviewer returns the driftcontrol.Offer.Review of files from a checkout.
func (f *specFolder) reviewer(
	c specdir.Checkout,
) func(context.Context, state.State, *plan.Plan) (*state.Provenance, []string) {
	tenant, inputs := f.offered.Load().TenantName(), f.Inputs
	c.Variables = inputs.Given()
	return func(_ context.Context, st state.State, plan *plan.Plan) (*state.Provenance, []string) {
		var kept []wire.Revision
		for _, rev := range st.Revisions.All() {
			kept = append(kept, convert.FromRevision(rev))
		}
		lineage := specdir.Lineage(kept, st.Head(tenant))
		standing, effect, outline := c.Review(lineage), specdir.NoEffect, specdir.Outline(plan)
		if len(lineage) > 0 {
			standing.Defaulted = inputs.WarnOfLacks(outline, inputs.Lacking(lineage[0].Provenance))
		}
		for _, m := range outline.Warnings {
			if m.Code == wire.CodeVariablesLack {
				f.log.Warn("variables are missing", "why", m.Summary)
			}
		}
		for i := range plan.Changes {
			effect = max(effect, specdir.EffectOf(plan.Changes[i].Action))
		}
		for _, ch := range plan.Deferred() {
			effect = max(effect, specdir.EffectOf(ch.Action))
		}
		if plan.Summary.LostDisks > 0 {
			effect = specdir.Destroys
		}
		if standing.Behind != "" && standing.Rewritten == "" {
			f.log.Warn("the files lack the applied commit", "why", standing.Behind)
		}
		if standing.Unsure != "" && c.IsUnreadable() {
			f.log.Warn("the commit of the files can't be read", "why", standing.Unsure)
		}
		return new(state.Provenance(c.Provenance)), standing.Objections(effect)
	}
}

// pushHook is the frontend to which forges post. A follower forwards their requests like any others.
type pushHook struct{ s *server }

// Serve implements api.Frontend. A wrong secret counts as a failed login.
func (h pushHook) Serve(w http.ResponseWriter, r *http.Request, x *api.Exchange) error {
	repo := h.s.fleet.inForce().Repository
	if repo == nil || repo.HookSecret == nil {
		return &wire.Error{
			Code:    wire.CodeNotFound,
			Message: "there is no push hook: the repository block needs a hook_secret_file",
		}
	}
	if err := repo.HookSecret.Verify(r.Header, x.Body()); errors.Is(err, pushhook.ErrRefused) {
		return x.RefuseLogin("the secret of the push hook is missing or wrong")
	} else if err != nil {
		return err
	}
	if f := h.s.folder.Load(); f != nil && f.Follower != nil { // Otherwise the first fetch is still to come.
		f.Follower.Wake()
	}
	pushhook.Accept(w)
	return nil
}

// Refuse implements api.Frontend.
func (pushHook) Refuse(w http.ResponseWriter, _ *http.Request, x *api.Exchange, err error) {
	problem.Write(w, err, x.RequestID())
}
