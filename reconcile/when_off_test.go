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
		l := newLab(t, 1, false)
		l.startController()
		defer l.kill()
		l.wantInstances(3)
		l.spec.Instances[1].OnPoweroff, l.spec.Instances[2].OnPoweroff = spec.OffStop, spec.OffLeave
		l.apply()
		defer l.startDriftController(driftcontrol.Options{})()
		time.Sleep(2 * time.Minute)
		for i := range 3 {
			in, host := l.vm(i)
			if err := l.openHost(host).DestroyDomain(t.Context(), in.UUID); err != nil {
				t.Fatal(err)
			}
		}
		running := func(when string, want ...bool) {
			for i := range want {
				if in, _ := l.vm(i); (l.powerOf(in.UUID) == hypervisor.PowerRunning) != want[i] {
					t.Errorf("%s, vm[%d] is %s; history %q", when, i, l.powerOf(in.UUID), l.notes())
				}
			}
		}
		time.Sleep(time.Hour)
		running("kept for an hour", true, false, false)
		l.apply()
		running("applied", true, true, false)
	})
}
