package reconcile_test

import (
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/spec"
)

// TestUnshelvedBesideItsLocalVolume: a shelved instance returns to the host of its local volume, although the other
// host is emptier.
func TestUnshelvedBesideItsLocalVolume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		f.startController()
		defer f.kill()
		f.wantInstances(2)
		f.spec.Instances[0].Host, f.spec.Instances[1].Host = "host.kvm1", "host.kvm1"
		f.volumes(1024, 0)
		f.apply()
		f.spec.Instances[0].State = spec.Shelved
		f.apply()
		f.spec.Instances[0].State, f.spec.Instances[0].Host = spec.Running, ""
		f.apply()
		f.checkConverged()
		f.checkVolumes()
	})
}
