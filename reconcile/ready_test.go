package reconcile_test

import (
	"context"
	"fmt"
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
func withChecks(l *lab) {
	l.wantInstances(2)
	l.check(nil)
}

// check gives all instances a ready block, and an update block unless that is nil.
func (l *lab) check(update *spec.Update) {
	for i := range l.spec.Instances {
		l.spec.Instances[i].Ready, l.spec.Instances[i].Update = &spec.Ready{Serial: "login:", HTTP: "/"}, update
	}
}

// failBoots makes the next n boots on each host never get ready.
func (l *lab) failBoots(n int) {
	for _, h := range l.spec.Hosts {
		l.world.SetFailingBoots(h.Name, n)
	}
}

// newCheckedLab returns three guests with a ready block, which are all on kvm1.
func newCheckedLab(t *testing.T, update *spec.Update) *lab {
	l := newLab(t, 1, false)
	images := l.opts.Images.(reconcile.Images)
	images.Open = l.opts.Unseal
	l.opts.Images = images
	l.startController()
	l.wantInstances(3)
	l.check(update)
	l.apply()
	l.kept = map[string]bool{}
	for _, path := range l.disks() { // They may go back to these.
		l.kept[path] = true
	}
	return l
}

// boots returns how often each guest has been started.
func (l *lab) boots() (all []int) {
	domains := l.world.Truth().Domains
	for i := range l.spec.Instances {
		for _, d := range domains {
			if d.Stamp != nil && d.Stamp.Address == string(l.spec.Instances[i].Address) {
				all = append(all, d.Starts)
			}
		}
	}
	return all
}

func (l *lab) wantBoots(want ...int) {
	l.t.Helper()
	if got := l.boots(); !slices.Equal(got, want) {
		l.t.Errorf("the guests were started %v times, want %v\n%s", got, want, l.dump())
	}
}

func (l *lab) wantSetback(a spec.Address, want string) {
	l.t.Helper()
	got := "none"
	if in, _ := l.rec.State().Instances.Get(string(a)); in.Setback != nil {
		got = fmt.Sprintf("away %t, reverted %t, halts %t", in.Setback.Away, in.Setback.Reverted, in.Setback.HasHalted())
	}
	if got != want {
		l.t.Errorf("the setback of %s is %q, want %q\n%s", a, got, want, l.dump())
	}
}

// unattended returns the actions that a controller or a watcher would take by itself.
func (l *lab) unattended() (actions []state.Action) {
	p, _, err := l.c.Plan(l.t.Context(), nil, plan.Options{Unasked: true})
	l.must(err)
	for _, op := range p.Operations {
		actions = append(actions, op.Action)
	}
	return actions
}

// checkOneAway fails if operations that take guests away, or wait for them, have overlapped.
func (l *lab) checkOneAway(since time.Time) {
	l.t.Helper()
	for _, a := range l.rec.State().Operations.All() {
		for _, b := range l.rec.State().Operations.All() {
			if a.Instance != b.Instance && a.Block != "" && b.Block != "" && !a.Started.Before(since) &&
				!b.Started.IsZero() && a.Started.Before(b.Ended) && b.Started.Before(a.Ended) {
				l.t.Errorf("the %s of %s began during the %s of %s", b.Action, b.Instance, a.Action, a.Instance)
			}
		}
	}
}

var brokenEdits = map[string]func(*lab){"image": (*lab).newImage, "size": (*lab).grow}

func TestUnreadyGuestHaltsTheRollout(t *testing.T) {
	for name, edit := range brokenEdits {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newCheckedLab(t, nil)
				defer l.kill()
				edit(l)
				l.failBoots(1)
				l.apply()
				l.wantBoots(2, 1, 1)
				l.wantSetback("instance.vm[0]", "away true, reverted false, halts true")
				if got := l.unattended(); !slices.Equal(got, []state.Action{state.CheckReady}) {
					t.Errorf("a watcher would go on with %v", got)
				}
				l.apply() // A retried job only looks at the first guest again.
				l.wantBoots(2, 1, 1)

				l.failBoots(0)
				l.apply()
				l.wantBoots(2, 2, 2)
				l.wantSetback("instance.vm[0]", "none")
				l.checkPlanEmpty()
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

func revertAcrossKill(t *testing.T, edit func(*lab), k int) bool {
	l := newCheckedLab(t, &spec.Update{MaxParallel: 1, AutoRevert: true})
	l.kill()
	before := l.disks()
	bomb := newCrashPoint(k)
	l.opts.Trace = bomb.trace
	l.startController()
	edit(l)
	l.failBoots(1)
	l.approve()
	select {
	case <-bomb.reached:
		l.stop()
		bomb.disarm()
	case <-time.After(time.Hour):
	}
	l.kill()
	l.opts.Trace = nil
	l.startController()
	defer l.kill()
	time.Sleep(time.Hour)
	if boots := l.boots(); boots[1] != 1 || boots[2] != 1 || l.runningTotal() != 3 || !slices.Equal(l.disks(), before) {
		t.Errorf("killed at %s: boots %v, disks %v, before %v\n%s", bomb.where, boots, l.disks(), before, l.dump())
	}
	for _, d := range l.world.Truth().Domains {
		if d.MemoryMiB != 1024 {
			t.Errorf("killed at %s: %s has %d MiB", bomb.where, d.Name, d.MemoryMiB)
		}
	}
	l.wantSetback("instance.vm[0]", "away false, reverted true, halts true")
	if got := l.unattended(); len(got) > 0 {
		t.Errorf("killed at %s: a watcher would go on with %v", bomb.where, got)
	}
	l.checkInvariants()
	return bomb.where != ""
}

// A person may try a reverted edit again, and the guest that failed comes first. Taking the edit back ends the halt.
func TestHaltedRolloutIsRetriedOnTheSameGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newCheckedLab(t, &spec.Update{MaxParallel: 2, AutoRevert: true})
		defer l.kill()
		good := l.copySpec()
		l.newImage()
		l.spec.Instances[0].Image, l.spec.Instances[1].Image = good.Images[0].Address, good.Images[0].Address
		l.failBoots(1)
		l.apply()
		l.wantBoots(1, 1, 3)

		l.newImage()
		l.failBoots(1)
		l.apply()
		l.wantBoots(1, 1, 5)

		l.spec = good
		l.apply()
		l.wantSetback("instance.vm[2]", "none")
		l.checkPlanEmpty()
	})
}

// An edit that is taken back while a guest is awaited doesn't sit out the deadline, and mends that guest first.
func TestRevertInMidRollout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		waiting, once := make(chan struct{}), sync.Once{}
		l.opts.Trace = func(op state.Operation, step string, _ operation.TracePoint) {
			if op.Action == state.Rebuild && op.Instance == "instance.vm[1]" && step == "start" {
				once.Do(func() { l.failBoots(1); close(waiting) })
			}
		}
		l.startController()
		defer l.kill()
		l.wantInstances(3)
		l.check(nil)
		l.apply()
		good, began := l.copySpec(), time.Now().Add(time.Millisecond)
		time.Sleep(time.Second)
		l.newImage()
		l.approve()
		<-waiting
		time.Sleep(time.Minute)
		l.spec = good
		l.apply()
		l.wantBoots(3, 3, 1)
		if took := time.Since(began); took >= spec.DefaultReadyTimeout {
			t.Errorf("it took %s", took)
		}
		l.checkOneAway(began)
		l.checkPlanEmpty()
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
				l := newLab(t, 3, true)
				l.startController()
				defer l.kill()
				l.wantInstances(3)
				l.check(nil)
				l.apply()
				l.failBoots(9)
				ask.Instance = "instance.vm"
				l.asks = []plan.Ask{ask}
				l.apply()
				touched := 0
				for _, op := range l.rec.State().Operations.All() {
					if op.Action != state.Create && op.Action != state.CheckReady && op.Instance != "" && !op.Started.IsZero() {
						touched++
					}
				}
				if away := l.rec.State().Setbacks(); touched != 1 || len(away) != 1 {
					t.Errorf("%d guests were restarted, and %d are away\n%s", touched, len(away), l.dump())
				}
			})
		})
	}
}

// A healthy guest isn't rebooted while another of its block is away, but the one that is away may be.
func TestRebootBesideAnUnreadyGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newCheckedLab(t, nil)
		defer l.kill()
		reboot := func(a spec.Address) { l.do(plan.Ask{Action: plan.AskReboot, Instance: a}) }
		l.failBoots(1)
		reboot("instance.vm[1]")
		reboot("instance.vm[0]")
		l.wantBoots(1, 2, 1)
		reboot("instance.vm[1]")
		reboot("instance.vm[0]")
		l.wantBoots(2, 3, 1)
	})
}

func TestDependentsWaitUntilReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.startController()
		defer l.kill()
		withChecks(l)
		l.spec.Instances[0].DependsOn = []spec.Address{"instance.vm[1]"}
		l.failBoots(1)
		l.apply()
		l.apply()
		if l.runningTotal() != 1 {
			t.Errorf("a guest was created before its dependency was ready\n%s", l.dump())
		}
		l.failBoots(0)
		l.apply()
		l.wantBoots(1, 1)

		// After a power failure.
		for i := range l.spec.Instances {
			l.actByHand(l.spec.Instances[i].Address, func(ctx context.Context, h hypervisor.Host, id string) error {
				return h.DestroyDomain(ctx, id)
			})
		}
		l.failBoots(1)
		l.apply()
		l.wantBoots(1, 2)
		l.failBoots(0)
		l.apply()
		l.wantBoots(2, 2)
		l.checkPlanEmpty()
	})
}

// A guest that is awaited can still be mended, moved or terminated.
func TestCheckHoldsNothingUp(t *testing.T) {
	for name, edit := range map[string]func(*lab){
		"a new image":    (*lab).newImage,
		"a stop":         func(l *lab) { l.setPower(spec.Stopped) },
		"a removed wait": func(l *lab) { l.spec.Instances[0].Ready = nil },
		"a reboot":       ask(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm"}),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 1, false)
				l.startController()
				defer l.kill()
				l.wantInstances(1)
				l.check(nil)
				l.failBoots(1)
				l.approve()
				time.Sleep(time.Minute)
				began := time.Now()
				edit(l)
				l.apply()
				if took := time.Since(began); took > 2*time.Minute {
					t.Errorf("it took %s", took)
				}
				l.wantSetback("instance.vm[0]", "none")
				l.checkPlanEmpty()
			})
		})
	}
}

// A guest with a check may reboot on its way, as Windows does. min_healthy_time counts from its last boot.
func TestRebootsBeforeReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newCheckedLab(t, &spec.Update{MaxParallel: 1, MinHealthyTime: time.Minute})
		defer l.kill()
		began := time.Now()
		l.asks = []plan.Ask{{Action: plan.AskReboot, Instance: "instance.vm[0]"}}
		l.approve()
		for range 3 {
			time.Sleep(50 * time.Second)
			l.actByHand("instance.vm[0]", sim.RebootGuest)
		}
		l.apply()
		if took := time.Since(began); took < 210*time.Second {
			t.Errorf("it counted as ready after %s", took)
		}
		l.checkConverged()
	})
}

func TestCancelEndsTheWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newCheckedLab(t, &spec.Update{MaxParallel: 1, AutoRevert: true})
		defer l.kill()
		before := l.disks()
		l.newImage()
		l.failBoots(1)
		ids := l.approve()
		time.Sleep(time.Minute)
		l.mustCommit(state.Command{Cancel: &state.Cancel{Operations: ids, Running: true, Reason: "cancelled by test"}})
		time.Sleep(time.Minute)
		op, _ := l.rec.State().Operations.Get(ids[0])
		if !slices.Equal(l.disks(), before) || !strings.Contains(op.Error, "cancelled") {
			t.Errorf("the guest didn't go back: %s\n%s", op.Error, l.dump())
		}
		l.wantBoots(3, 1, 1)
	})
}

// An edit of user data is mended while its first guest hangs. That guest is rebuilt first, and no other twice.
func TestUserDataMendedInMidRollout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newCheckedLab(t, nil)
		defer l.kill()
		began := time.Now().Add(time.Millisecond)
		time.Sleep(time.Second)
		for _, text := range []string{"broken", "mended"} {
			for i := range l.spec.Instances {
				l.spec.Instances[i].UserDataRebuildOnChange, l.spec.Instances[i].UserData = true, l.userData(text)
			}
			if text == "broken" {
				l.failBoots(1)
			}
			l.approve()
			time.Sleep(time.Minute)
		}
		l.apply()
		l.wantBoots(3, 2, 2)
		l.checkOneAway(began)
		var order []spec.Address
		for _, op := range l.rec.State().Operations.All() {
			if op.Action == state.Rebuild && op.Phase == state.Done {
				order = append(order, op.Instance)
			}
		}
		if len(order) != 4 || order[1] != "instance.vm[0]" {
			t.Errorf("they were rebuilt in the order %v", order)
		}
		l.checkPlanEmpty()
	})
}

// An edit that restarts nothing lets no dependant past a guest that is still awaited.
func TestEditDuringACheck(t *testing.T) {
	for name, edit := range map[string]func(*lab){
		"user data": func(l *lab) { l.spec.Instances[1].UserData = l.userData("other") },
		"hot resize": func(l *lab) {
			l.spec.Flavors = slices.Clone(l.spec.Flavors)
			l.spec.Flavors[0].VCPUs = 2
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 1, false)
				l.startController()
				defer l.kill()
				l.allowHotResize()
				withChecks(l)
				l.spec.Instances[0].DependsOn = []spec.Address{"instance.vm[1]"}
				l.failBoots(1)
				l.approve()
				time.Sleep(time.Minute)
				edit(l)
				l.apply()
				if l.runningTotal() != 1 {
					t.Errorf("a guest was created before its dependency was ready\n%s", l.dump())
				}
			})
		})
	}
}

// A guest that serves again on a restored disk says nothing for the image that failed.
func TestRestoreKeepsTheHalt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newCheckedLab(t, nil)
		defer l.kill()
		l.keepBackups()
		l.do(plan.Ask{Action: plan.AskBackup, Instance: "instance.vm[0]"})
		l.newImage()
		l.failBoots(1)
		l.apply()
		l.do(plan.Ask{Action: plan.AskRestore, Instance: "instance.vm[0]"})
		l.wantSetback("instance.vm[0]", "away false, reverted true, halts true")
		if got := l.unattended(); slices.Contains(got, state.Rebuild) {
			t.Errorf("a watcher would go on with %v", got)
		}
	})
}

// userData seals a text with the lab's key.
func (l *lab) userData(text string) spec.Secret {
	sealed, err := l.opts.Seal(text)
	l.must(err)
	return sealed
}

// The revert of an edit arrives while its second guest is going back. The first guest must still be reverted.
func TestRevertDuringAutoRevert(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newCheckedLab(t, &spec.Update{MaxParallel: 1, AutoRevert: true, MinHealthyTime: time.Minute})
		defer l.kill()
		good := l.copySpec()
		l.newImage()
		l.approve()
		time.Sleep(30 * time.Second)
		l.failBoots(1)
		time.Sleep(6 * time.Minute)
		l.spec = good
		l.apply()
		l.wantBoots(3, 3, 1)
		l.checkPlanEmpty()
	})
}
