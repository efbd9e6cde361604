package cloud

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

func TestOnlyASnapshotThatWasReadShowsAChecksum(t *testing.T) {
	for pool, want := range map[string]string{"/vms": "sha256:1", "rbd:vms": "", "/dev/vms": ""} {
		v, image := &View{State: state.State{Desired: state.NewDesired(&spec.Spec{})}}, &Image{}
		v.setFromSnapshot(image, &state.DiskSnapshot{Pool: state.Pool{Path: pool}, Digest: "sha256:1"})
		if got := image.Block.Content(); got != want {
			t.Errorf("in %s: got %q, want %q", pool, got, want)
		}
	}
}
