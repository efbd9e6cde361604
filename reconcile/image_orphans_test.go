package reconcile_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// TestFailedCreateLeavesNoImage: the image goes with the creates that it was uploaded for, unless one has succeeded.
func TestFailedCreateLeavesNoImage(t *testing.T) {
	for name, tc := range map[string]struct {
		hosts  int
		shared bool
		fault  sim.Fault
		want   int
	}{
		"on each host tried":    {2, false, sim.Fault{Method: "StartDomain"}, 0},
		"in a shared pool":      {2, true, sim.Fault{Method: "DefineDomain"}, 0},
		"on one host":           {2, false, sim.Fault{Method: "StartDomain", Host: "kvm1"}, 1},
		"used by another host":  {2, true, sim.Fault{Method: "StartDomain", Host: "kvm1"}, 1},
		"used by another guest": {1, false, sim.Fault{Method: "StartDomain", Times: 1}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, tc.hosts, tc.shared)
				l.startController()
				defer l.kill()
				tc.fault.Kind = sim.Fail
				mend := l.world.Inject(tc.fault)
				l.wantInstances(2)
				l.approve()
				time.Sleep(10 * time.Minute)
				if err := l.c.Housekeeping(t.Context()); err != nil || len(l.images()) != tc.want {
					t.Errorf("images %v, want %d (%v)", l.images(), tc.want, err)
				}
				mend()
				l.apply()
				l.checkInvariants()
				if l.runningTotal() != 2 {
					t.Errorf("the creates can't be repeated\n%s", l.dump())
				}
			})
		})
	}
}

// TestRetriedCreateKeepsItsImage: a create that keeps failing uploads its image twice, and no more.
func TestRetriedCreateKeepsItsImage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.startController()
		defer l.kill()
		l.world.Inject(sim.Fault{Method: "StartDomain", Kind: sim.Fail})
		l.wantInstances(1)
		for attempt, want := range []int{0, 1, 1} {
			l.approve()
			time.Sleep(10 * time.Minute)
			if err := l.c.Housekeeping(t.Context()); err != nil || len(l.images()) != want {
				t.Errorf("attempt %d: images %v, want %d (%v)", attempt+1, l.images(), want, err)
			}
		}
		l.passDays(2)
		if left := l.images(); len(left) != 0 {
			t.Errorf("images %v outlast their retention", left)
		}
	})
}

// TestCreatesShareASlowUpload: an upload that doesn't grow for a while looks abandoned only to other processes.
func TestCreatesShareASlowUpload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.startController()
		defer l.kill()
		l.world.Inject(sim.Fault{Method: "UploadVolume", Kind: sim.Delay, After: time.Minute, Times: 1})
		l.wantInstances(2)
		l.approve()
		time.Sleep(5 * time.Second)
		l.spec.Hosts[0].Capacity = &spec.Capacity{VCPUs: 32, RAM: 65536, Disk: 1 << 20} // opens a second connection
		l.wantInstances(3)
		l.approve()
		time.Sleep(10 * time.Minute)
		if l.runningTotal() != 3 || l.world.TriggeredFaults()[sim.Delay] != 1 {
			t.Errorf("not all guests run, or no upload was slow\n%s", l.dump())
		}
	})
}
