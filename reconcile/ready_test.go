package reconcile_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// withChecks sets up two guests with a ready block.
func withChecks(f *fleet) {
	f.wantInstances(2)
	f.check(nil)
}

// newCheckedFleet returns three guests with a ready block, which are all on kvm1.
func newCheckedFleet(t *testing.T, update *spec.Update) *fleet {
	f := newFleet(t, 1, false)
	images := f.opts.Images.(reconcile.Images)
	images.Open = f.opts.Unseal
	f.opts.Images = images
	f.startController()
	f.wantInstances(3)
	f.check(update)
	f.apply()
	f.kept = map[string]bool{}
	for _, path := range f.disks() { // They may go back to these.
		f.kept[path] = true
	}
	return f
}

// unattended returns the actions that a controller or a watcher would take by itself.
func (f *fleet) unattended() (actions []state.Action) {
	p, _, err := f.c.Plan(f.t.Context(), nil, plan.Options{Unasked: true})
	f.must(err)
	for _, op := range p.Operations {
		actions = append(actions, op.Action)
	}
	return actions
}

// checkOneAway fails if operations that take guests away, or wait for them, have overlapped.
func (f *fleet) checkOneAway(since time.Time) {
	f.t.Helper()
	for _, a := range f.rec.State().Operations.All() {
		for _, b := range f.rec.State().Operations.All() {
			if a.Instance != b.Instance && a.Block != "" && b.Block != "" && !a.Started.Before(since) &&
				!b.Started.IsZero() && a.Started.Before(b.Ended) && b.Started.Before(a.Ended) {
				f.t.Errorf("the %s of %s began during the %s of %s", b.Action, b.Instance, a.Action, a.Instance)
			}
		}
	}
}

var brokenEdits = map[string]func(*fleet){"image": (*fleet).newImage, "size": (*fleet).grow}

func TestUnreadyGuestHaltsTheRollout(t *testing.T) {
	for name, edit := range brokenEdits {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newCheckedFleet(t, nil)
				defer f.kill()
				edit(f)
				f.failBoots(1)
				f.apply()
				f.wantBoots(2, 1, 1)
				f.wantSetback("instance.vm[0]", "away true, reverted false, halts true")
				if got := f.unattended(); !slices.Equal(got, []state.Action{state.CheckReady}) {
					t.Errorf("a watcher would go on with %v", got)
				}
				f.apply() // A retried job only looks at the first guest again.
				f.wantBoots(2, 1, 1)

				f.failBoots(0)
				f.apply()
				f.wantBoots(2, 2, 2)
				f.wantSetback("instance.vm[0]", "none")
				f.checkPlanEmpty()
			})
		})
	}
}

// The controller is killed at each step of a rollout that fails and goes back. Whoever leads next ends it the same way.
func TestAutoRevertAcrossLeaders(t *testing.T) {
	tier.Of(t, tier.Quick, tier.CI)
	for name, edit := range brokenEdits {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			kills := 0
			for reached := true; reached && !t.Failed(); kills += stepsApart(t, 7) {
				synctest.Test(t, func(t *testing.T) { reached = revertAcrossKill(t, edit, kills) })
			}
			if kills < 20 {
				t.Errorf("killed only %d times", kills)
			}
		})
	}
}

func revertAcrossKill(t *testing.T, edit func(*fleet), k int) bool {
	f := newCheckedFleet(t, &spec.Update{MaxParallel: 1, AutoRevert: true})
	f.kill()
	before := f.disks()
	bomb := newCrashPoint(k)
	f.opts.Trace = bomb.trace
	f.startController()
	edit(f)
	f.failBoots(1)
	f.approve()
	select {
	case <-bomb.reached:
		f.stop()
		bomb.disarm()
	case <-time.After(time.Hour):
	}
	f.kill()
	f.opts.Trace = nil
	f.startController()
	defer f.kill()
	time.Sleep(time.Hour)
	if boots := f.boots(); boots[1] != 1 || boots[2] != 1 || f.runningTotal() != 3 || !slices.Equal(f.disks(), before) {
		t.Errorf("killed at %s: boots %v, disks %v, before %v\n%s", bomb.where, boots, f.disks(), before, f.dump())
	}
	for _, d := range f.world.Truth().Domains {
		if d.MemoryMiB != 1024 {
			t.Errorf("killed at %s: %s has %d MiB", bomb.where, d.Name, d.MemoryMiB)
		}
	}
	f.wantSetback("instance.vm[0]", "away false, reverted true, halts true")
	if got := f.unattended(); len(got) > 0 {
		t.Errorf("killed at %s: a watcher would go on with %v", bomb.where, got)
	}
	f.checkInvariants()
	return bomb.where != ""
}

// A person may try a reverted edit again, and the guest that failed comes first. Taking the edit back ends the halt.
func TestHaltedRolloutIsRetriedOnTheSameGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newCheckedFleet(t, &spec.Update{MaxParallel: 2, AutoRevert: true})
		defer f.kill()
		good := f.copySpec()
		f.newImage()
		f.spec.Instances[0].Image, f.spec.Instances[1].Image = good.Images[0].Address, good.Images[0].Address
		f.failBoots(1)
		f.apply()
		f.wantBoots(1, 1, 3)

		f.newImage()
		f.failBoots(1)
		f.apply()
		f.wantBoots(1, 1, 5)

		f.spec = good
		f.apply()
		f.wantSetback("instance.vm[2]", "none")
		f.checkPlanEmpty()
	})
}

// An edit that is taken back while a guest is awaited doesn't sit out the deadline, and mends that guest first.
func TestRevertInMidRollout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		waiting, once := make(chan struct{}), sync.Once{}
		f.opts.Trace = func(op state.Operation, step string, _ operation.TracePoint) {
			if op.Action == state.RebuildOrRestore && op.Instance == "instance.vm[1]" && step == "start" {
				once.Do(func() { f.failBoots(1); close(waiting) })
			}
		}
		f.startController()
		defer f.kill()
		f.wantInstances(3)
		f.check(nil)
		f.apply()
		good, began := f.copySpec(), time.Now().Add(time.Millisecond)
		time.Sleep(time.Second)
		f.newImage()
		f.approve()
		<-waiting
		time.Sleep(time.Minute)
		f.spec = good
		f.apply()
		f.wantBoots(3, 3, 1)
		if took := time.Since(began); took >= spec.DefaultReadyTimeout {
			t.Errorf("it took %s", took)
		}
		f.checkOneAway(began)
		f.checkPlanEmpty()
	})
}

// Every way of restarting guests stops at the first that doesn't get ready.
func TestRestartsShareTheCheck(t *testing.T) {
	for name, ask := range map[string]plan.Ask{
		"reboot":       {Action: plan.AskReboot},
		"rebuild":      {Action: plan.AskRebuild},
		"cold migrate": {Action: plan.AskMigrate, Cold: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 3, true)
				f.startController()
				defer f.kill()
				f.wantInstances(3)
				f.check(nil)
				f.apply()
				f.failBoots(9)
				ask.Instance = "instance.vm"
				f.asks = []plan.Ask{ask}
				f.apply()
				touched := 0
				for _, op := range f.rec.State().Operations.All() {
					if op.Action != state.Create && op.Action != state.CheckReady && op.Instance != "" && !op.Started.IsZero() {
						touched++
					}
				}
				if away := f.rec.State().Setbacks(); touched != 1 || len(away) != 1 {
					t.Errorf("%d guests were restarted, and %d are away\n%s", touched, len(away), f.dump())
				}
			})
		})
	}
}

// A healthy guest isn't rebooted while another of its block is away, but the one that is away may be.
func TestRebootBesideAnUnreadyGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newCheckedFleet(t, nil)
		defer f.kill()
		reboot := func(a spec.Address) { f.do(plan.Ask{Action: plan.AskReboot, Instance: a}) }
		f.failBoots(1)
		reboot("instance.vm[1]")
		reboot("instance.vm[0]")
		f.wantBoots(1, 2, 1)
		reboot("instance.vm[1]")
		reboot("instance.vm[0]")
		f.wantBoots(2, 3, 1)
	})
}

func TestDependentsWaitUntilReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.startController()
		defer f.kill()
		withChecks(f)
		f.spec.Instances[0].DependsOn = []spec.Address{"instance.vm[1]"}
		f.failBoots(1)
		f.apply()
		f.apply()
		if f.runningTotal() != 1 {
			t.Errorf("a guest was created before its dependency was ready\n%s", f.dump())
		}
		f.failBoots(0)
		f.apply()
		f.wantBoots(1, 1)

		// After a power failure.
		for i := range f.spec.Instances {
			f.actByHand(f.spec.Instances[i].Address, func(ctx context.Context, h hypervisor.Host, id string) error {
				return h.DestroyDomain(ctx, id)
			})
		}
		f.failBoots(1)
		f.apply()
		f.wantBoots(1, 2)
		f.failBoots(0)
		f.apply()
		f.wantBoots(2, 2)
		f.checkPlanEmpty()
	})
}

// A guest that is awaited can still be mended, moved or terminated.
func TestCheckHoldsNothingUp(t *testing.T) {
	for name, edit := range map[string]func(*fleet){
		"a new image":    (*fleet).newImage,
		"a stop":         func(f *fleet) { f.setPower(spec.Stopped) },
		"a removed wait": func(f *fleet) { f.spec.Instances[0].Ready = nil },
		"a reboot":       ask(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm"}),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 1, false)
				f.startController()
				defer f.kill()
				f.wantInstances(1)
				f.check(nil)
				f.failBoots(1)
				f.approve()
				time.Sleep(time.Minute)
				began := time.Now()
				edit(f)
				f.apply()
				if took := time.Since(began); took > 2*time.Minute {
					t.Errorf("it took %s", took)
				}
				f.wantSetback("instance.vm[0]", "none")
				f.checkPlanEmpty()
			})
		})
	}
}

// A guest with a check may reboot on its way, as Windows does. min_healthy_time counts from its last boot.
func TestRebootsBeforeReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newCheckedFleet(t, &spec.Update{MaxParallel: 1, MinHealthyTime: time.Minute})
		defer f.kill()
		began := time.Now()
		f.asks = []plan.Ask{{Action: plan.AskReboot, Instance: "instance.vm[0]"}}
		f.approve()
		for range 3 {
			time.Sleep(50 * time.Second)
			f.actByHand("instance.vm[0]", sim.RebootGuest)
		}
		f.apply()
		if took := time.Since(began); took < 210*time.Second {
			t.Errorf("it counted as ready after %s", took)
		}
		f.checkConverged()
	})
}

func TestCancelEndsTheWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newCheckedFleet(t, &spec.Update{MaxParallel: 1, AutoRevert: true})
		defer f.kill()
		before := f.disks()
		f.newImage()
		f.failBoots(1)
		ids := f.approve()
		time.Sleep(time.Minute)
		f.mustCommit(state.Command{Cancel: &state.Cancel{Operations: ids, Running: true, Reason: "cancelled by test"}})
		time.Sleep(time.Minute)
		op, _ := f.rec.State().Operations.Get(ids[0])
		if !slices.Equal(f.disks(), before) || !strings.Contains(op.Error, "cancelled") {
			t.Errorf("the guest didn't go back: %s\n%s", op.Error, f.dump())
		}
		f.wantBoots(3, 1, 1)
	})
}

// An edit of user data is mended while its first guest hangs. That guest is rebuilt first, and no other twice.
func TestUserDataMendedInMidRollout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newCheckedFleet(t, nil)
		defer f.kill()
		began := time.Now().Add(time.Millisecond)
		time.Sleep(time.Second)
		for _, text := range []string{"broken", "mended"} {
			for i := range f.spec.Instances {
				f.spec.Instances[i].UserDataRebuildOnChange, f.spec.Instances[i].UserData = true, f.userData(text)
			}
			if text == "broken" {
				f.failBoots(1)
			}
			f.approve()
			time.Sleep(time.Minute)
		}
		f.apply()
		f.wantBoots(3, 2, 2)
		f.checkOneAway(began)
		var order []spec.Address
		for _, op := range f.rec.State().Operations.All() {
			if op.Action == state.RebuildOrRestore && op.Phase == state.Done {
				order = append(order, op.Instance)
			}
		}
		if len(order) != 4 || order[1] != "instance.vm[0]" {
			t.Errorf("they were rebuilt in the order %v", order)
		}
		f.checkPlanEmpty()
	})
}

// An edit that restarts nothing lets no dependant past a guest that is still awaited.
func TestEditDuringACheck(t *testing.T) {
	for name, edit := range map[string]func(*fleet){
		"user data": func(f *fleet) { f.spec.Instances[1].UserData = f.userData("other") },
		"hot resize": func(f *fleet) {
			f.spec.Flavors = slices.Clone(f.spec.Flavors)
			f.spec.Flavors[0].VCPUs = 2
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 1, false)
				f.startController()
				defer f.kill()
				f.allowHotResize()
				withChecks(f)
				f.spec.Instances[0].DependsOn = []spec.Address{"instance.vm[1]"}
				f.failBoots(1)
				f.approve()
				time.Sleep(time.Minute)
				edit(f)
				f.apply()
				if f.runningTotal() != 1 {
					t.Errorf("a guest was created before its dependency was ready\n%s", f.dump())
				}
			})
		})
	}
}

// A guest that serves again on a restored disk says nothing for the image that failed.
func TestRestoreKeepsTheHalt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newCheckedFleet(t, nil)
		defer f.kill()
		f.keepBackups()
		f.do(plan.Ask{Action: plan.AskBackup, Instance: "instance.vm[0]"})
		f.newImage()
		f.failBoots(1)
		f.apply()
		f.do(plan.Ask{Action: plan.AskRestore, Instance: "instance.vm[0]"})
		f.wantSetback("instance.vm[0]", "away false, reverted true, halts true")
		if got := f.unattended(); slices.Contains(got, state.RebuildOrRestore) {
			t.Errorf("a watcher would go on with %v", got)
		}
	})
}

// The revert of an edit arrives while its second guest is going back. The first guest must still be reverted.
func TestRevertDuringAutoRevert(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newCheckedFleet(t, &spec.Update{MaxParallel: 1, AutoRevert: true, MinHealthyTime: time.Minute})
		defer f.kill()
		good := f.copySpec()
		f.newImage()
		f.approve()
		time.Sleep(30 * time.Second)
		f.failBoots(1)
		time.Sleep(6 * time.Minute)
		f.spec = good
		f.apply()
		f.wantBoots(3, 3, 1)
		f.checkPlanEmpty()
	})
}
