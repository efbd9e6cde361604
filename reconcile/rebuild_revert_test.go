package reconcile_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// rebuiltGuests sets up two guests whose root disks are replaced next.
func rebuiltGuests(f *fleet) {
	f.wantInstances(2)
	f.apply()
	f.asks = []plan.Ask{{Action: plan.AskRebuild, Instance: "instance.vm"}}
}

// TestRebuildIsTakenBack: a revert restores the old disk, and a second revert the newer one. The old disk's backing
// image is kept meanwhile, and the next plan doesn't repeat the rebuild.
func TestRebuildIsTakenBack(t *testing.T) {
	for _, how := range []string{"asked", "off", "new image"} {
		t.Run(how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 1, false)
				f.startController()
				defer func() { f.kill() }()
				f.wantInstances(1)
				f.apply()
				if how == "off" {
					f.setPower(spec.Stopped)
					f.apply()
				}
				before, image := f.root("instance.vm[0]"), f.images()[0]
				rebuild := func() { ask(plan.Ask{Action: plan.AskRebuild, Instance: "instance.vm"})(f) }
				if how == "new image" {
					rebuild = f.newImage
				}
				rebuild()
				f.apply()
				f.checkPlanEmpty()
				after := f.root("instance.vm[0]")
				time.Sleep(23 * time.Hour)
				if err := f.c.Housekeeping(t.Context()); err != nil || !f.hasFile(before) ||
					!slices.Contains(f.images(), image) {
					t.Fatalf("%v: a day isn't over: %s is there: %t, images %v",
						err, before, f.hasFile(before), f.images())
				}
				for _, want := range []string{before, after, before} {
					ask(plan.Ask{Action: plan.AskRevert, Instance: "instance.vm"})(f)
					f.apply()
					f.checkConverged()
					if got := f.root("instance.vm[0]"); got != want || !f.hasFile(before) || !f.hasFile(after) {
						t.Fatalf("it is on %s, want %s; both there: %t, %t\n%s",
							got, want, f.hasFile(before), f.hasFile(after), f.dump())
					}
				}
				f.passDays(3)
				if f.hasFile(after) || !f.hasFile(before) || !slices.Contains(f.images(), image) ||
					f.rec.State().Trash.Len() != 0 {
					t.Errorf("after its time: %t %t, images %v, %d in the trash",
						f.hasFile(after), f.hasFile(before), f.images(), f.rec.State().Trash.Len())
				}
				f.checkInvariants()
			})
		})
	}
}

// TestNoWayBackWithoutTheDisk: if the old disk or its backing image was deleted by hand, the revert fails before
// shutting the guest down.
func TestNoWayBackWithoutTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.apply()
		before := f.root("instance.vm[0]")
		ask(plan.Ask{Action: plan.AskRebuild, Instance: "instance.vm"})(f)
		f.apply()
		if err := f.world.OpenDirect("kvm1").DeleteVolume(t.Context(), hypervisor.Pool{Path: "/srv/vms"},
			before[strings.LastIndex(before, "/")+1:]); err != nil {
			t.Fatal(err)
		}
		boots := f.world.Truth().Domains[0].Starts
		ask(plan.Ask{Action: plan.AskRevert, Instance: "instance.vm"})(f)
		f.apply()
		if op := f.lastOperation(state.Revert); op.Phase != state.Failed || !strings.Contains(op.Error, "is missing") ||
			f.world.Truth().Domains[0].Starts != boots {
			t.Errorf("%s: %s, %d boots", op.Phase, op.Error, f.world.Truth().Domains[0].Starts)
		}
		f.checkPlanEmpty()
	})
}

// disks models a guest's expected root disks: the current one, and the former ones with their expiry times.
type disks struct {
	l        *fleet
	has      string
	replaced []string // newest last
	kept     map[string]time.Time
}

func (d *disks) goes(file string) {
	if file != "" {
		d.kept[file] = time.Now().Add(spec.DefaultTrashRetention)
	}
}

// check verifies that no disk is deleted before it expires.
func (d *disks) check(after string) {
	d.l.t.Helper()
	for file, until := range d.kept {
		if time.Now().Before(until) && !d.l.hasFile(file) {
			d.l.t.Errorf("%s: %s is gone, %s before its time", after, file, time.Until(until))
		}
	}
	if d.has != "" && (!d.l.hasFile(d.has) || d.l.root("instance.vm[0]") != d.has) {
		d.l.t.Errorf("%s: it is on %q, want %s", after, d.l.root("instance.vm[0]"), d.has)
	}
}

// alive returns the files that can still be restored.
func (d *disks) alive(files []string) []string {
	return slices.DeleteFunc(files, func(f string) bool { return !time.Now().Before(d.kept[f]) })
}

// TestNoDiskIsLost terminates, undeletes, rebuilds, reverts and moves a guest in random order while time passes. No
// disk is deleted early, and each can be restored until it expires.
func TestNoDiskIsLost(t *testing.T) {
	tier.Of(t, tier.Quick, tier.CI)
	seeds := uint64(20)
	if tier.Samples(t, tier.CI) {
		seeds = 3
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { anyOrder(t, rand.New(rand.NewPCG(seed, 1)), 25) })
		})
	}
}

func anyOrder(t *testing.T, r *rand.Rand, steps int) {
	f := newFleet(t, 2, r.IntN(2) == 0)
	f.startController()
	defer func() { f.kill() }()
	f.wantInstances(1)
	f.apply()
	d := &disks{l: f, has: f.root("instance.vm[0]"), kept: map[string]time.Time{}}
	gone := "" // root disk of the last terminated incarnation
	var did []string
	for range steps {
		d.replaced = d.alive(d.replaced)
		step := []string{"terminate", "undelete", "rebuild", "revert", "revert", "wait", "crash"}[r.IntN(7)]
		switch {
		case step == "wait":
			time.Sleep(time.Duration(1+r.IntN(9)) * time.Hour)
			if err := f.c.Housekeeping(t.Context()); err != nil {
				t.Error(err)
			}
		case step == "crash":
			f.kill()
			f.startController()
		case step == "terminate" && d.has != "":
			gone = d.has
			d.goes(gone)
			d.has = ""
			f.wantInstances(0)
			f.apply()
		case step == "undelete" && d.has == "":
			f.wantInstances(1)
			if time.Now().Before(d.kept[gone]) {
				ask(plan.Ask{Action: plan.AskUndelete, Instance: "instance.vm[0]"})(f)
				d.has = gone
				delete(d.kept, gone)
			} else {
				d.replaced = nil // a new incarnation
			}
			f.apply()
			if d.has == "" {
				d.has = f.root("instance.vm[0]")
			}
		case step == "rebuild" && d.has != "":
			ask(plan.Ask{Action: plan.AskRebuild, Instance: "instance.vm[0]"})(f)
			f.apply()
			d.goes(d.has)
			d.replaced = append(d.replaced, d.has)
			d.has = f.root("instance.vm[0]")
			if slices.Contains(d.replaced, d.has) {
				t.Errorf("%v: it was rebuilt and is on an old disk", did)
			}
		case step == "revert" && d.has != "" && len(d.replaced) > 0:
			back := d.replaced[len(d.replaced)-1]
			ask(plan.Ask{Action: plan.AskRevert, Instance: "instance.vm[0]"})(f)
			f.apply()
			delete(d.kept, back)
			d.goes(d.has)
			d.replaced[len(d.replaced)-1], d.has = d.has, back
		default:
			continue
		}
		did = append(did, step)
		d.check(strings.Join(did, ", "))
		if f.checkPlanEmpty(); t.Failed() {
			t.Fatalf("after %v\n%s", did, f.dump())
		}
	}
}
