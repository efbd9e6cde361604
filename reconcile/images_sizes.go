package reconcile

import (
	"context"
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// startSizeLookups starts looking up the sizes of the images that will be uploaded, and returns a function that waits
// for the results. Images whose lookup fails are omitted.
func (c *Controller) startSizeLookups(
	ctx context.Context, desired *spec.Spec, opts plan.Options,
) func() map[spec.Address]observed.Image {
	var asking sync.WaitGroup
	var mu sync.Mutex
	seen := map[spec.Address]observed.Image{}
	if c.opts.Sizes != nil && !opts.Destroy && len(opts.About) == 0 { // That takes a look at every guest.
		for _, image := range imagesToUpload(c.rec.State(), c.wholeWith(desired)) {
			if image.LacksVerification() { // The plan may refuse it, and then nothing should have asked for it.
				continue
			}
			asking.Go(func() {
				size, err := c.opts.Sizes.SizeOf(ctx, *image)
				if err != nil {
					c.log.Debug("the size of an image is not known", "image", image.Address, "why", err)
					return
				}
				mu.Lock()
				defer mu.Unlock()
				seen[image.Address] = observed.Image{Bytes: size}
			})
		}
	}
	return func() map[spec.Address]observed.Image {
		asking.Wait()
		return seen
	}
}

// imagesToUpload returns, in spec order, the images that a plan is likely to upload: those of new instances, those of
// instances that a drain moves between local pools, rescue images, and images that are to be precached and are on no
// host yet.
func imagesToUpload(st state.State, desired *spec.Spec) []*spec.Image {
	draining := map[spec.Address]bool{}
	for i := range desired.Hosts {
		if h := &desired.Hosts[i]; st.ModeOf(h) == spec.ModeDrain {
			draining[h.Address] = true
		}
	}
	wanted := map[spec.Address]bool{}
	for i := range desired.Instances {
		in := &desired.Instances[i]
		have, recorded := st.Instances.Get(string(in.Address))
		if in.State == spec.Rescued && in.RescueImage != "" && recorded && !have.Rescued() {
			wanted[in.RescueImage] = true
		}
		if !recorded || len(draining) > 0 && draining[have.Host] && !have.Pool.Shared {
			wanted[in.Image] = true
			for _, drive := range in.CDROMs {
				wanted[drive.Image] = true
			}
		}
	}
	var images []*spec.Image
	for i := range desired.Images {
		if wanted[desired.Images[i].Address] ||
			desired.Images[i].Precache != nil && !isPrecached(st, &desired.Images[i]) {
			images = append(images, &desired.Images[i])
		}
	}
	return images
}

// isPrecached reports whether an image is precached on any host.
func isPrecached(st state.State, image *spec.Image) bool {
	for _, cached := range st.Images.All() {
		if cached.Of(image) {
			return true
		}
	}
	return false
}
