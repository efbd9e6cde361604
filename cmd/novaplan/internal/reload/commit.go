package reload

import (
	"context"
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang/gitsource"
)

// maxRounds limits the evaluations of one commit. Each leads one module, link or folder further.
const maxRounds = 64

// evaluateCommit is Evaluate for the commit that was taken last. Only an evaluation tells which other folders a
// spec uses, so it is repeated until none was missing. The next commit starts with those, and seldom needs more.
func (r *Reader) evaluateCommit(ctx context.Context) (*specdir.Result, *spec.Spec, error) {
	files, err := r.Follower.mirror.Extract(ctx, r.fetched.Commit, r.touched...)
	if err != nil {
		return nil, nil, markPermanent(err)
	}
	for range maxRounds {
		result, s, err := r.Evaluate(ctx)
		if err != nil {
			return nil, nil, err
		}
		if result.Stack.Hostless || r.Tracker.LastGood.TenantName() != "" { // No commit ends a tenant's confinement.
			files.Confine()
		}
		wasMissing, err := files.Add(ctx, result.Touched)
		if err != nil {
			return nil, nil, markPermanent(err)
		}
		if wasMissing {
			continue
		}
		if s != nil {
			r.touched = result.Touched
			files.Prune()
		}
		return result, s, nil
	}
	return nil, nil, markPermanent(gitsource.TreeError(fmt.Sprintf(
		"the spec's files lead through more than %d modules, links or folders, one inside the other", maxRounds)))
}

// markPermanent returns an error for which IsPermanent is true if only another commit can help.
func markPermanent(err error) error {
	if _, ok := errors.AsType[gitsource.TreeError](err); ok {
		return &wire.Error{Code: wire.CodeInvalid, Message: err.Error()}
	}
	return err
}
