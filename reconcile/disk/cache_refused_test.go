package disk

import (
	"context"
	"path"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// refusingHost refuses the files with one extension. Like qemu-img, it leaves a qcow2 file behind when it fails.
type refusingHost struct {
	hypervisor.Host
	extension string
}

func (h refusingHost) CreateVolume(
	ctx context.Context, pool hypervisor.Pool, spec hypervisor.VolumeSpec,
) (v hypervisor.Volume, err error) {
	refused := path.Ext(spec.Name) == h.extension
	if !refused || spec.Format == "qcow2" {
		v, err = h.Host.CreateVolume(ctx, pool, spec)
	}
	if refused {
		return hypervisor.Volume{}, hypervisor.ErrRefused
	}
	return v, err
}

func TestRefusedUploadKeepsNothing(t *testing.T) {
	for _, extension := range []string{".ok", ".qcow2"} {
		withSimHosts(t, func(t *testing.T, w *sim.World, a, _ hypervisor.Host, _ *int) {
			_, err := simulated().EnsureImage(t.Context(), refusingHost{a, extension}, shared, debian, nil)
			wantKind(t, extension, err, hypervisor.ErrRefused)
			wantNothing(t, w)
		})
	}
}
