package reconcile

import (
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

// forRecord returns a spec as all members can read it: older ones halt at fields that they don't know.
func forRecord(st state.State, s *spec.Spec) *spec.Spec {
	if st.Level < state.LevelContent {
		return s.WithoutContent()
	}
	return s
}

// learn finds out the content of the images of which a plan couldn't tell whether they are what instances were built
// from. It returns the spec with that, nil when there is nothing new. Only a folder that is kept here has that done:
// whoever asks for a plan looks himself, or else anybody who may look could have this machine fetch what he likes.
func (c *Controller) learn(ctx context.Context, desired *spec.Spec, plan *planner.Plan) *spec.Spec {
	if c.opts.Contents == nil || desired == nil {
		return nil
	}
	var learned *spec.Spec
	for _, m := range plan.Errors {
		i := slices.IndexFunc(desired.Images, func(image spec.Image) bool {
			return m.Code == planner.CodeImageUnknown && image.Address == m.Address
		})
		if i < 0 {
			continue
		}
		digest, err := c.opts.Contents(ctx, desired.Images[i])
		if err != nil {
			c.log.Warn("the content of an image can't be known", "image", m.Address, "error", err)
			continue
		}
		if learned == nil {
			with := *desired
			with.Images = slices.Clone(desired.Images)
			learned = &with
		}
		learned.Images[i].Digest = digest
	}
	return learned
}

// asLearned returns an offered spec with what is known of the content of its images by now, so that whoever approves it
// later sees the same plan.
func asLearned(offered *spec.Spec, now *spec.Index) *spec.Spec {
	with := *offered
	with.Images = slices.Clone(offered.Images)
	for i := range with.Images {
		if image := now.Images[with.Images[i].Address]; image != nil && with.Images[i].Digest == "" {
			with.Images[i].Digest = image.Digest
		}
	}
	return &with
}
