package reconcile

import (
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

// compatibleSpec returns s in a form that all members can read. Older members halt on fields that they don't know.
func compatibleSpec(st state.State, s *spec.Spec) *spec.Spec {
	if st.Level < state.LevelRealSize {
		s = s.WithoutReviewData()
	}
	if st.Level < state.LevelContent {
		return s.WithoutContent()
	}
	return s
}

// resolveImageDigests fetches the digests of the images that the plan could not compare with those of existing
// instances. It returns the spec with the digests added, or nil if it found none.
//
// Only offered specs, which come from a local folder, are resolved here. A client that requests a plan fetches its
// images itself; otherwise anyone with read access could make this machine fetch any URL.
func (c *Controller) resolveImageDigests(ctx context.Context, desired *spec.Spec, plan *planner.Plan) *spec.Spec {
	if c.opts.Contents == nil || desired == nil {
		return nil
	}
	var resolved *spec.Spec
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
		if resolved == nil {
			with := *desired
			with.Images = slices.Clone(desired.Images)
			resolved = &with
		}
		resolved.Images[i].Digest = digest
	}
	return resolved
}

// withKnownDigests returns an offered spec with the image digests that are known by now, so that a later approval
// computes the same plan.
func withKnownDigests(offered *spec.Spec, now *spec.Index) *spec.Spec {
	with := *offered
	with.Images = slices.Clone(offered.Images)
	for i := range with.Images {
		if image := now.Images[with.Images[i].Address]; image != nil && with.Images[i].Digest == "" {
			with.Images[i].Digest = image.Digest
		}
	}
	return &with
}
