package reconcile_test

import (
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/spec"
)

// TestResizeWithAVolumeElsewhere: an instance with a local disk and a volume in a shared pool gets another size.
func TestResizeWithAVolumeElsewhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		f.spec.Pools = append(f.spec.Pools,
			spec.Pool{Address: "pool.common", Name: "common", Type: spec.PoolDir, Path: "/srv/common", Shared: true})
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.volumes(1024, 0)
		f.spec.Volumes[0].Pool = "pool.common"
		f.apply()
		f.grow()
		f.apply()
		f.checkConverged()
		f.checkVolumes()
	})
}
