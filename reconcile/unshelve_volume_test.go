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
		l := newLab(t, 2, false)
		l.startController()
		defer l.kill()
		l.wantInstances(2)
		l.spec.Instances[0].Host, l.spec.Instances[1].Host = "host.kvm1", "host.kvm1"
		l.volumes(1024, 0)
		l.apply()
		l.spec.Instances[0].State = spec.Shelved
		l.apply()
		l.spec.Instances[0].State, l.spec.Instances[0].Host = spec.Running, ""
		l.apply()
		l.checkConverged()
		l.checkVolumes()
	})
}
