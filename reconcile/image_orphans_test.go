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
				f := newFleet(t, tc.hosts, tc.shared)
				f.startController()
				defer f.kill()
				tc.fault.Kind = sim.Fail
				mend := f.world.Inject(tc.fault)
				f.wantInstances(2)
				f.approve()
				time.Sleep(10 * time.Minute)
				if err := f.c.Housekeeping(t.Context()); err != nil || len(f.images()) != tc.want {
					t.Errorf("images %v, want %d (%v)", f.images(), tc.want, err)
				}
				mend()
				f.apply()
				f.checkInvariants()
				if f.runningTotal() != 2 {
					t.Errorf("the creates can't be repeated\n%s", f.dump())
				}
			})
		})
	}
}

// TestRetriedCreateKeepsItsImage: a create that keeps failing uploads its image twice, and no more.
func TestRetriedCreateKeepsItsImage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.startController()
		defer f.kill()
		f.world.Inject(sim.Fault{Method: "StartDomain", Kind: sim.Fail})
		f.wantInstances(1)
		for attempt, want := range []int{0, 1, 1} {
			f.approve()
			time.Sleep(10 * time.Minute)
			if err := f.c.Housekeeping(t.Context()); err != nil || len(f.images()) != want {
				t.Errorf("attempt %d: images %v, want %d (%v)", attempt+1, f.images(), want, err)
			}
		}
		f.passDays(2)
		if left := f.images(); len(left) != 0 {
			t.Errorf("images %v outlast their retention", left)
		}
	})
}

// TestCreatesShareASlowUpload: an upload that doesn't grow for a while looks abandoned only to other processes.
func TestCreatesShareASlowUpload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.startController()
		defer f.kill()
		f.world.Inject(sim.Fault{Method: "UploadVolume", Kind: sim.Delay, After: time.Minute, Times: 1})
		f.wantInstances(2)
		f.approve()
		time.Sleep(5 * time.Second)
		f.spec.Hosts[0].Capacity = &spec.Capacity{VCPUs: 32, RAM: 65536, Disk: 1 << 20} // opens a second connection
		f.wantInstances(3)
		f.approve()
		time.Sleep(10 * time.Minute)
		if f.runningTotal() != 3 || f.world.TriggeredFaults()[sim.Delay] != 1 {
			t.Errorf("not all guests run, or no upload was slow\n%s", f.dump())
		}
	})
}
