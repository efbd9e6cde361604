package reconcile

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
)

// Submit stores a pending plan in the record until it is approved or dropped, and returns its ID. It replaces the
// previous pending plan of the same stack. Equal plans get equal IDs, so Submit is idempotent. A record whose level
// predates pending plans refuses with state.NotReady.
func (c *Controller) Submit(ctx context.Context, s planner.Submitted) (string, error) {
	if err := c.checkLeader(); err != nil {
		return "", err
	}
	if err := planner.CheckNotEmpty(c.rec.State(), s.Spec); err != nil {
		return "", err
	}
	if err := c.rec.State().CheckLevel(s.Spec, nil); err != nil {
		return "", err
	}
	if refused := c.rec.State().CheckSpecSize(s.Spec); refused != nil {
		return "", refused
	}
	// An approval drops the chunks that nothing refers to yet.
	c.approving.Lock()
	defer c.approving.Unlock()
	if err := commit.All(ctx, c.rec, c.rec.State().ChunkSweep()); err != nil {
		return "", fmt.Errorf("submit: %w", err)
	}
	manifest, chunks, err := state.EncodeSpec(state.Storable(s.Spec, c.rec.State().Level))
	if err != nil {
		return "", fmt.Errorf("submit: %w", err)
	}
	if err := c.storeChunks(ctx, chunks); err != nil {
		return "", err
	}
	manifest.Message, manifest.Commit, manifest.By = s.Message, s.Commit, s.By
	manifest.Provenance = provenanceOf(c.rec.State(), s.Approval)
	id := submittedID(manifest.Digest, s.Approval)
	err = commit.One(ctx, c.rec, state.Command{
		SubmitPlan: &state.SubmitPlan{Request: s.Request, Plan: state.PendingPlan{
			ID: id, Manifest: *manifest, Base: s.Base, Digest: s.Digest, Summary: s.Summary, Why: s.Why,
			From: s.Folder, By: s.By,
		}},
	})
	if err == nil {
		err = c.commitNote(ctx, noteOfPendingPlan(c.rec.State(), s.Approval))
	}
	if err != nil {
		return "", fmt.Errorf("submit: %w", err)
	}
	return id, nil
}

// planID returns the ID that Submit would give the plan.
func planID(st state.State, a planner.Approval) (string, error) {
	manifest, _, err := state.EncodeSpec(state.Storable(a.Spec, st.Level))
	if err != nil {
		return "", fmt.Errorf("submit: %w", err)
	}
	return submittedID(manifest.Digest, a), nil
}

func submittedID(manifest string, a planner.Approval) string {
	text := manifest + "\n" + a.Digest
	if a.Provenance.OrNone().Rewritten { // The approval accepts this very commit.
		text += "\n" + a.Commit
	}
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:4])
}

// Drop discards a pending plan. It is not an error if the plan is no longer pending.
func (c *Controller) Drop(ctx context.Context, id, reason, by string) error {
	if _, waits := c.rec.State().Plans.Get(id); !waits {
		return nil
	}
	err := commit.One(ctx, c.rec, state.Command{DropPlan: &state.DropPlan{ID: id, Reason: reason, By: by}})
	if refused := commit.RefusalOf(err); refused != nil && refused.Code == state.Unknown {
		return nil
	}
	return err
}
