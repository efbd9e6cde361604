package daemon

import (
	"context"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/whatif"
)

// folderSpec implements api.Ports.FolderSpec.
func (s *server) folderSpec() (*spec.Spec, error) {
	if f := s.folder.Load(); f != nil && f.offered.Load() != nil {
		return f.seal(f.offered.Load())
	}
	return nil, nil
}

// folderComparison caches whether an offered spec differs from a revision.
type folderComparison struct {
	offered  *spec.Spec
	revision uint64
	differs  bool
}

// folderDiffers implements api.Ports.FolderDiffers.
func (s *server) folderDiffers(st state.State) bool {
	f := s.folder.Load()
	if f == nil || f.offered.Load() == nil {
		return false
	}
	offered := f.offered.Load()
	if last := f.compared.Load(); last != nil && last.offered == offered && last.revision == st.Revision {
		return last.differs
	}
	sealed, err := f.seal(offered)
	if err != nil {
		return false // Secrets can't be compared until the key is back.
	}
	differs := len(api.UnappliedBlocks(st, sealed)) > 0
	f.compared.Store(&folderComparison{offered: offered, revision: st.Revision, differs: differs})
	return differs
}

// tryInFolder implements api.Ports.TryInFolder.
func (s *server) tryInFolder(ctx context.Context, change whatif.Change) (api.FolderTrial, error) {
	f := s.folder.Load()
	if f != nil && f.offered.Load().TenantName() == change.Address.Tenant() { // Other stacks have other folders.
		return f.tryChange(ctx, change)
	}
	return api.FolderTrial{}, nil
}

// tryChange evaluates the folder as it would be after a change, and prepares the spec as for an offer. It may run
// while the folder is being watched.
func (f *specFolder) tryChange(ctx context.Context, change whatif.Change) (api.FolderTrial, error) {
	loader := specdir.Loader{Change: &change, Catalog: f.catalog, Commit: f.Follower.Top()}
	result, s, err := loader.EvaluateInChild(ctx, f.quiet, f.dir)
	switch {
	case err != nil:
		return api.FolderTrial{}, err
	case result.Diagnostics.ErrorCount > 0:
		return api.FolderTrial{Obstacle: "they have mistakes, or evaluating them exceeds a limit"}, nil
	case s == nil:
		return api.FolderTrial{Outcome: result.Outcome, Obstacle: result.Obstacle}, nil
	}
	result.Outcome.Spec, err = f.prepare(ctx, s)
	if err != nil {
		return api.FolderTrial{Obstacle: spec.WithoutLogins(err.Error())}, ctx.Err()
	}
	check := func(p *wire.Plan) { specdir.RefuseMisnamed(p, result.Misnamed) }
	return api.FolderTrial{Outcome: result.Outcome, Check: check}, nil
}
