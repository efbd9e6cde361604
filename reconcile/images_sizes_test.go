package reconcile_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// sizeRecorder is a Sizes that remembers what it was asked.
type sizeRecorder struct {
	mu     sync.Mutex
	images []spec.Address
}

// SizeOf knows every image but image.lost.
func (a *sizeRecorder) SizeOf(_ context.Context, image spec.Image) (int64, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.images = append(a.images, image.Address)
	if image.Address == "image.lost" {
		return 0, errors.New("no server")
	}
	return 422 << 20, nil
}

func (a *sizeRecorder) take() []spec.Address {
	a.mu.Lock()
	defer a.mu.Unlock()
	images := a.images
	a.images = nil
	slices.Sort(images)
	return images
}

func uploads(p *plan.Plan) []string {
	var lines []string
	for _, ch := range p.Changes {
		if ch.Action == plan.ActUpload {
			lines = append(lines, string(ch.Address)+" "+ch.Details[0])
		}
	}
	return lines
}

// Sizes are requested only for images that new instances need, and a failed request does no harm.
func TestSizesOfImagesToBring(t *testing.T) {
	f := newFleet(t, 2, false)
	sizes := &sizeRecorder{}
	f.opts.Sizes = sizes
	for _, name := range []string{"lost", "unused"} {
		image := f.spec.Images[0]
		image.Address, image.Name = spec.NewAddress("image", name), name
		image.Location, image.Checksum = "/images/"+name, "" // or it would be the same image
		f.spec.Images = append(f.spec.Images, image)
	}
	f.wantInstances(3)
	f.spec.Instances[2].Image = "image.lost"
	f.startController()
	defer f.kill()
	want := []string{"image.debian 422 MiB to 2 hosts on first use", "image.lost to 1 host on first use"}
	if diff := cmp.Diff(want, uploads(f.plan())); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff([]spec.Address{"image.debian", "image.lost"}, sizes.take()); diff != "" {
		t.Error(diff)
	}
	f.apply()
	sizes.take()
	if got := uploads(f.plan()); len(got) > 0 {
		t.Errorf("uploads when all is there: %v", got)
	}
	if got := sizes.take(); len(got) > 0 {
		t.Errorf("asked about %v when nothing is new", got)
	}
	// A drain takes guests, and with them their image, to the other host's own pool.
	f.spec.Hosts[0].Mode = spec.ModeDrain
	leaving := map[spec.Address]bool{}
	for _, in := range f.rec.State().Instances.All() {
		if in.Host == f.spec.Hosts[0].Address {
			leaving[in.Image] = true
		}
	}
	f.plan()
	if diff := cmp.Diff(slices.Sorted(maps.Keys(leaving)), sizes.take()); diff != "" || len(leaving) == 0 {
		t.Errorf("asked about other images than those that leave: %s", diff)
	}
}
