package reconcile_test

import (
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/spec"
)

// TestResizeWithAVolumeElsewhere: an instance with a local disk and a volume in a shared pool gets another size.
func TestResizeWithAVolumeElsewhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, false)
		l.spec.Pools = append(l.spec.Pools,
			spec.Pool{Address: "pool.common", Name: "common", Type: spec.PoolDir, Path: "/srv/common", Shared: true})
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.volumes(1024, 0)
		l.spec.Volumes[0].Pool = "pool.common"
		l.apply()
		l.grow()
		l.apply()
		l.checkConverged()
		l.checkVolumes()
	})
}
