package reconcile_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// The drift controller restarts guests that powered off, unless their block says otherwise. An apply starts the rest,
// except those configured to stay off.
func TestWhoStartsWhatWentOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.startController()
		defer f.kill()
		f.wantInstances(3)
		f.spec.Instances[1].OnPoweroff, f.spec.Instances[2].OnPoweroff = spec.OffStop, spec.OffLeave
		f.apply()
		defer f.startDriftController(driftcontrol.Options{})()
		time.Sleep(2 * time.Minute)
		for i := range 3 {
			in, host := f.vm(i)
			if err := f.openHost(host).DestroyDomain(t.Context(), in.UUID); err != nil {
				t.Fatal(err)
			}
		}
		running := func(when string, want ...bool) {
			for i := range want {
				if in, _ := f.vm(i); (f.powerOf(in.UUID) == hypervisor.PowerRunning) != want[i] {
					t.Errorf("%s, vm[%d] is %s; history %q", when, i, f.powerOf(in.UUID), f.notes())
				}
			}
		}
		time.Sleep(time.Hour)
		running("kept for an hour", true, false, false)
		f.apply()
		running("applied", true, true, false)
	})
}
