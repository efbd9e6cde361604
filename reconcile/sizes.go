package reconcile

import (
	"context"
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

// askSizes begins to ask for the sizes of the images that are going to be brought to hosts, and returns
// what waits for the answers. An image whose size can't be had is left out.
func (c *Controller) askSizes(
	ctx context.Context, desired *spec.Spec, opts planner.Options,
) func() map[spec.Address]planner.ImageSeen {
	var asking sync.WaitGroup
	var mu sync.Mutex
	seen := map[spec.Address]planner.ImageSeen{}
	if c.opts.Sizes != nil && !opts.Destroy {
		for _, image := range toBring(c.rec.State(), c.desired(desired)) {
			asking.Go(func() {
				size, err := c.opts.Sizes.SizeOf(ctx, *image)
				if err != nil {
					c.log.Debug("the size of an image is not known", "image", image.Address, "why", err)
					return
				}
				mu.Lock()
				defer mu.Unlock()
				seen[image.Address] = planner.ImageSeen{Bytes: size}
			})
		}
	}
	return func() map[spec.Address]planner.ImageSeen {
		asking.Wait()
		return seen
	}
}

// toBring returns the images, in spec order, of the instances that have no record yet, of those that a drain takes to
// another host's own pool, what others are to be rescued with, and what is to be kept ready and was brought nowhere
// yet.
func toBring(st state.State, desired *spec.Spec) []*spec.Image {
	draining := map[spec.Address]bool{}
	for i := range desired.Hosts {
		if h := &desired.Hosts[i]; h.Mode == spec.ModeDrain {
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
		if !recorded || draining[have.Host] && !have.Pool.Shared {
			wanted[in.Image] = true
		}
	}
	var images []*spec.Image
	for i := range desired.Images {
		if wanted[desired.Images[i].Address] ||
			desired.Images[i].Precache != nil && !precached(st, &desired.Images[i]) {
			images = append(images, &desired.Images[i])
		}
	}
	return images
}

// precached reports whether an image was brought to any host to be kept ready.
func precached(st state.State, image *spec.Image) bool {
	for _, cached := range st.Images.All() {
		if cached.Of(image) {
			return true
		}
	}
	return false
}
