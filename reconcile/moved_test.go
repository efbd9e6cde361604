package reconcile_test

import (
	"bytes"
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// TestConfigDriveIsWhole: a config drive left half-written by a killed controller is rewritten before the source's copy
// is deleted.
func TestConfigDriveIsWhole(t *testing.T) {
	for _, power := range []spec.Power{spec.Running, spec.Stopped} {
		t.Run(string(power), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 2, false)
				var once sync.Once
				f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
					if op.Action == state.Migrate && step == "clean" && when == operation.Before {
						once.Do(func() {
							name, whole := f.configDrive("kvm2")
							half := bytes.NewReader(make([]byte, len(whole)))
							if err := f.world.OpenDirect("kvm2").UploadVolume(t.Context(),
								hypervisor.Pool{Path: "/srv/vms"}, name, half, half.Size(), nil); err != nil {
								t.Error(err)
							}
						})
					}
				}
				f.startController()
				defer f.kill()
				f.setMode(2, spec.ModeDrain)
				f.wantInstances(1)
				f.spec.Instances[0].State = power
				f.apply()
				_, want := f.configDrive("kvm1")
				f.setMode(2, spec.ModeActive)
				f.setMode(1, spec.ModeDrain)
				f.apply()
				if _, got := f.configDrive("kvm2"); !bytes.Equal(got, want) || len(want) == 0 {
					t.Errorf("its config drive has %d bytes that differ from the %d of the source's",
						len(got), len(want))
				}
				f.checkConverged()
			})
		})
	}
}

// fetchCounter counts the images fetched from their sources.
type fetchCounter struct {
	operation.Images
	n int
}

func (f *fetchCounter) EnsureImage(
	ctx context.Context, host hypervisor.Host, pool hypervisor.Pool, image spec.Image, progress operation.Progress,
) (operation.Image, error) {
	f.n++
	return f.Images.EnsureImage(ctx, host, pool, image, progress)
}

// TestAnotherImageIsNotFetched: if a guest's image is no longer in the spec, its backing file is copied from the source
// host and nothing is fetched.
func TestAnotherImageIsNotFetched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		images := &fetchCounter{Images: f.opts.Images}
		f.opts.Images = images
		f.startController()
		defer f.kill()
		f.setMode(2, spec.ModeDrain)
		f.wantInstances(1)
		f.spec.Instances[0].Lifecycle.IgnoreChanges = []string{"image"}
		f.apply()
		if images.n != 1 {
			t.Errorf("%d images were fetched to create one guest", images.n)
		}
		f.spec.Images = []spec.Image{f.spec.Images[0]}
		f.spec.Images[0].Checksum = "sha256:" + strings.Repeat("1", 64)
		f.setMode(2, spec.ModeActive)
		f.setMode(1, spec.ModeDrain)
		f.apply() // it doesn't move: the simulation keeps no content that could be copied from kvm1
		if images.n != 1 {
			t.Errorf("%d images were fetched that don't have its content", images.n-1)
		}
		var moves []*state.Operation
		for _, op := range f.rec.State().Operations.All() {
			if op.Action == state.Migrate && op.From == "host.kvm1" {
				moves = append(moves, op)
			}
		}
		if len(moves) != 1 || moves[0].Started.IsZero() || moves[0].Phase != state.Failed ||
			!strings.Contains(moves[0].Error, "DownloadVolume: volume "+debianFile+".qcow2") {
			t.Errorf("it wasn't tried to copy what its disk stands on\n%s", f.dump())
		}
	})
}
