package reconcile_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// slowChores prepare a fleet with one guest, and return a function that reports whether their chore is under way.
var slowChores = map[string]func(f *fleet) (isUnderWay func() bool){
	"purge": func(f *fleet) func() bool {
		f.wantInstances(21)
		f.keepOnlyFirst(5 * time.Minute)
		f.must(f.world.Do("delay * DeleteVolume 20s"))
		return func() bool { n := f.rec.State().Trash.Len(); return n > 0 && n < 20 }
	},
	"eviction": func(f *fleet) func() bool {
		f.wantInstances(13)
		for i := 1; i < len(f.spec.Instances); i++ {
			image := f.spec.Images[0]
			image.Name = string(rune('a' + i))
			image.Address, image.Location = spec.NewAddress("image", image.Name), "/"+image.Name+".qcow2"
			image.Checksum = "sha256:" + "0123456789abcdef"[i:i+1] + image.Checksum[len("sha256:0"):]
			f.spec.Images, f.spec.Instances[i].Image = append(f.spec.Images, image), image.Address
		}
		f.keepOnlyFirst(0)
		f.must(f.c.Housekeeping(f.t.Context()))
		time.Sleep(25 * time.Hour)
		f.must(f.world.Do("delay * DeleteVolume 25s"))
		n := len(f.images())
		return func() bool { return len(f.images()) < n && len(f.images()) > 1 }
	},
}

// urgentWork causes work, and returns a function that reports whether it is done.
var urgentWork = map[string]struct {
	limit time.Duration
	cause func(*fleet, *driftcontrol.SpecQueue) (isDone func() bool)
}{
	"repair": {10 * time.Second, func(f *fleet, _ *driftcontrol.SpecQueue) func() bool { return f.crashFirst() }},
	"offer": {10 * time.Second, func(f *fleet, offers *driftcontrol.SpecQueue) func() bool {
		f.wantInstances(1)
		f.spec.Instances[0].State = spec.Stopped
		offers.Put(driftcontrol.Offer{Spec: new(f.copySpec()), By: "test", Folder: "/srv/fleet"})
		return func() bool { return f.runningTotal() == 0 }
	}},
	"fencing": {3 * time.Minute, func(f *fleet, _ *driftcontrol.SpecQueue) func() bool {
		was, _ := f.vm(0)
		f.world.SetCondition(f.hostName(was.Host), sim.Down)
		return func() bool { now, _ := f.vm(0); return now.Host != was.Host }
	}},
}

func approveAll() planner.Policy {
	return planner.Policy{Auto: planner.AutoAll, Cap: planner.Cap{Off: true}}
}

func TestUrgentWorkDoesNotWaitForChores(t *testing.T) {
	for chore, prepare := range slowChores {
		for work, urgent := range urgentWork {
			t.Run(work+" during "+chore, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := newFleet(t, 5, true)
					f.spec.Fencing.Enabled, f.opts.Switches = true, f.world
					for i := range f.spec.Hosts {
						f.spec.Hosts[i].Fence = &spec.Fence{Agent: "fence_ipmilan"}
					}
					f.startController()
					defer f.kill()
					isUnderWay, offers := prepare(f), driftcontrol.NewSpecQueue()
					defer f.startDriftController(driftcontrol.Options{Offers: offers, Policy: approveAll})()
					ctx, stop := context.WithCancel(t.Context())
					ended := make(chan error)
					go func() { ended <- f.c.RunFencing(ctx) }()
					defer func() { stop(); <-ended }()
					f.timeUntil(time.Hour, "the start of the "+chore, isUnderWay)
					took := f.timeUntil(time.Hour, "the "+work, urgent.cause(f, offers))
					t.Logf("the %s took %s", work, took)
					if took > urgent.limit || !isUnderWay() {
						t.Errorf("the %s took %s; the %s is still under way: %t", work, took, chore, isUnderWay())
					}
					if violations := f.world.Truth().Violations; len(violations) > 0 {
						t.Errorf("%+v", violations)
					}
				})
			})
		}
	}
}

// An offer may take long, as when it downloads an image to learn its digest.
func TestRepairDoesNotWaitForASlowOffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.apply()
		offers := driftcontrol.NewSpecQueue()
		defer f.startDriftController(driftcontrol.Options{Offers: offers})()
		offers.Put(driftcontrol.Offer{Spec: new(f.copySpec()), Check: func(*plan.Plan) []plan.Message {
			time.Sleep(20 * time.Minute)
			return nil
		}})
		time.Sleep(time.Minute)
		if took := f.timeUntil(time.Hour, "the repair", f.crashFirst()); took > 10*time.Second {
			t.Errorf("the guest was off for %s", took)
		}
	})
}

// A guest that is created while its image is being evicted keeps a backing file, at whichever call the host is slow.
func TestCreateDuringEviction(t *testing.T) {
	for _, call := range []string{"SelectVolumes", "ResizeVolume", "DeleteVolume"} {
		for _, after := range []time.Duration{time.Second, 10 * time.Second, 30 * time.Second} {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 1, false)
				f.startController()
				defer f.kill()
				f.wantInstances(1)
				f.spec.Instances[0].TrashRetention = 0
				f.apply()
				f.wantInstances(0)
				f.apply()
				f.must(f.c.Housekeeping(t.Context()))
				time.Sleep(25 * time.Hour)
				f.must(f.world.Do("delay * " + call + " 8s"))
				ended := make(chan error)
				go func() { ended <- f.c.Housekeeping(t.Context()) }()
				time.Sleep(after)
				f.wantInstances(1)
				f.apply()
				f.must(<-ended)
				f.must(f.world.Do("clear"))
				f.passDays(2)
				in, _ := f.vm(0)
				for _, d := range f.world.Truth().Disks {
					if d.Path == in.Disks[0].Path && !slices.Contains(f.images(), d.BackingPath) {
						t.Errorf("slow %s, after %s: %s is gone; there are %v", call, after, d.BackingPath, f.images())
					}
				}
				f.checkConverged()
			})
		}
	}
}
