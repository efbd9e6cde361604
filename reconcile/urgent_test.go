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
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// timeUntil returns how long it takes until a condition holds, and fails if that is over limit.
func (l *lab) timeUntil(limit time.Duration, what string, holds func() bool) time.Duration {
	l.t.Helper()
	began := time.Now()
	for synctest.Wait(); !holds(); synctest.Wait() {
		if time.Since(began) > limit {
			l.t.Fatalf("%s takes over %s\n%s", what, limit, l.dump())
		}
		time.Sleep(time.Second)
	}
	return time.Since(began)
}

// keepOnlyFirst gives all instances but the first to the trash, where they expire after a retention.
func (l *lab) keepOnlyFirst(retention time.Duration) {
	for i := range l.spec.Instances {
		l.spec.Instances[i].TrashRetention = retention
	}
	l.apply()
	l.spec.Instances = l.spec.Instances[:1:1]
	l.apply()
}

// slowChores prepare a lab with one guest, and return a function that reports whether their chore is under way.
var slowChores = map[string]func(l *lab) (isUnderWay func() bool){
	"purge": func(l *lab) func() bool {
		l.wantInstances(21)
		l.keepOnlyFirst(5 * time.Minute)
		l.must(l.world.Do("delay * DeleteVolume 20s"))
		return func() bool { n := l.rec.State().Trash.Len(); return n > 0 && n < 20 }
	},
	"eviction": func(l *lab) func() bool {
		l.wantInstances(13)
		for i := 1; i < len(l.spec.Instances); i++ {
			image := l.spec.Images[0]
			image.Name = string(rune('a' + i))
			image.Address, image.Location = spec.NewAddress("image", image.Name), "/"+image.Name+".qcow2"
			image.Checksum = "sha256:" + "0123456789abcdef"[i:i+1] + image.Checksum[len("sha256:0"):]
			l.spec.Images, l.spec.Instances[i].Image = append(l.spec.Images, image), image.Address
		}
		l.keepOnlyFirst(0)
		l.must(l.c.Housekeeping(l.t.Context()))
		time.Sleep(25 * time.Hour)
		l.must(l.world.Do("delay * DeleteVolume 25s"))
		n := len(l.images())
		return func() bool { return len(l.images()) < n && len(l.images()) > 1 }
	},
}

// urgentWork causes work, and returns a function that reports whether it is done.
var urgentWork = map[string]struct {
	limit time.Duration
	cause func(*lab, *driftcontrol.SpecQueue) (isDone func() bool)
}{
	"repair": {10 * time.Second, func(l *lab, _ *driftcontrol.SpecQueue) func() bool { return l.crashFirst() }},
	"offer": {10 * time.Second, func(l *lab, offers *driftcontrol.SpecQueue) func() bool {
		l.wantInstances(1)
		l.spec.Instances[0].State = spec.Stopped
		offers.Put(driftcontrol.Offer{Spec: new(l.copySpec()), By: "test", Folder: "/srv/fleet"})
		return func() bool { return l.runningTotal() == 0 }
	}},
	"fencing": {3 * time.Minute, func(l *lab, _ *driftcontrol.SpecQueue) func() bool {
		was, _ := l.vm(0)
		l.world.SetCondition(l.hostName(was.Host), sim.Down)
		return func() bool { now, _ := l.vm(0); return now.Host != was.Host }
	}},
}

// crashFirst cuts the power of the first guest, and returns a function that reports whether it runs again.
func (l *lab) crashFirst() func() bool {
	in, host := l.vm(0)
	l.must(l.openHost(host).DestroyDomain(l.t.Context(), in.UUID))
	return func() bool { return l.powerOf(in.UUID) == hypervisor.PowerRunning }
}

func approveAll() planner.Policy {
	return planner.Policy{Auto: planner.AutoAll, Cap: planner.Cap{Off: true}}
}

func TestUrgentWorkDoesNotWaitForChores(t *testing.T) {
	for chore, prepare := range slowChores {
		for work, urgent := range urgentWork {
			t.Run(work+" during "+chore, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l := newLab(t, 5, true)
					l.spec.Fencing.Enabled, l.opts.Switches = true, l.world
					for i := range l.spec.Hosts {
						l.spec.Hosts[i].Fence = &spec.Fence{Agent: "fence_ipmilan"}
					}
					l.startController()
					defer l.kill()
					isUnderWay, offers := prepare(l), driftcontrol.NewSpecQueue()
					defer l.startDriftController(driftcontrol.Options{Offers: offers, Policy: approveAll})()
					ctx, stop := context.WithCancel(t.Context())
					ended := make(chan error)
					go func() { ended <- l.c.RunFencing(ctx) }()
					defer func() { stop(); <-ended }()
					l.timeUntil(time.Hour, "the start of the "+chore, isUnderWay)
					took := l.timeUntil(time.Hour, "the "+work, urgent.cause(l, offers))
					t.Logf("the %s took %s", work, took)
					if took > urgent.limit || !isUnderWay() {
						t.Errorf("the %s took %s; the %s is still under way: %t", work, took, chore, isUnderWay())
					}
					if violations := l.world.Truth().Violations; len(violations) > 0 {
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
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.apply()
		offers := driftcontrol.NewSpecQueue()
		defer l.startDriftController(driftcontrol.Options{Offers: offers})()
		offers.Put(driftcontrol.Offer{Spec: new(l.copySpec()), Check: func(*plan.Plan) []plan.Message {
			time.Sleep(20 * time.Minute)
			return nil
		}})
		time.Sleep(time.Minute)
		if took := l.timeUntil(time.Hour, "the repair", l.crashFirst()); took > 10*time.Second {
			t.Errorf("the guest was off for %s", took)
		}
	})
}

// A guest that is created while its image is being evicted keeps a backing file, at whichever call the host is slow.
func TestCreateDuringEviction(t *testing.T) {
	for _, call := range []string{"SelectVolumes", "ResizeVolume", "DeleteVolume"} {
		for _, after := range []time.Duration{time.Second, 10 * time.Second, 30 * time.Second} {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 1, false)
				l.startController()
				defer l.kill()
				l.wantInstances(1)
				l.spec.Instances[0].TrashRetention = 0
				l.apply()
				l.wantInstances(0)
				l.apply()
				l.must(l.c.Housekeeping(t.Context()))
				time.Sleep(25 * time.Hour)
				l.must(l.world.Do("delay * " + call + " 8s"))
				ended := make(chan error)
				go func() { ended <- l.c.Housekeeping(t.Context()) }()
				time.Sleep(after)
				l.wantInstances(1)
				l.apply()
				l.must(<-ended)
				l.must(l.world.Do("clear"))
				l.passDays(2)
				in, _ := l.vm(0)
				for _, d := range l.world.Truth().Disks {
					if d.Path == in.Disks[0].Path && !slices.Contains(l.images(), d.BackingPath) {
						t.Errorf("slow %s, after %s: %s is gone; there are %v", call, after, d.BackingPath, l.images())
					}
				}
				l.checkConverged()
			})
		}
	}
}
