package reconcile

import (
	"context"
	"slices"

	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// unknownImages returns the indexes of the images that a plan could not compare with those of existing instances.
func unknownImages(desired *spec.Spec, p *plan.Plan) (indexes []int) {
	for i, image := range desired.Images {
		if reportsImage(p, plan.CodeImageUnknown, image) || reportsImage(p, plan.CodeImageSparse, image) {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

func reportsImage(p *plan.Plan, code string, image spec.Image) bool {
	return slices.ContainsFunc(p.Errors, func(m plan.Message) bool {
		return m.Code == code && m.Address == image.Address
	})
}

// resolveImageDigests fetches the unknownImages, and returns a copy of the spec with the digests that it has found.
//
// Only offered specs, which come from a local folder, are resolved here. A client that requests a plan fetches its
// images itself; otherwise anyone with read access could make this machine fetch any URL.
func (c *Controller) resolveImageDigests(ctx context.Context, desired *spec.Spec, p *plan.Plan) *spec.Spec {
	resolved := *desired
	resolved.Images = slices.Clone(desired.Images)
	for _, i := range unknownImages(desired, p) {
		fetch := c.opts.Contents
		if reportsImage(p, plan.CodeImageSparse, desired.Images[i]) {
			fetch = c.opts.SparseContents
		}
		if digest, err := fetch(ctx, desired.Images[i]); err == nil {
			resolved.Images[i].Digest = digest
		} else if ctx.Err() == nil {
			c.log.Warn("the content of an image can't be known", "image", desired.Images[i].Address, "error", err)
		}
	}
	return &resolved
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
