package reconcile_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// TestStuckMigration: a guest that dirties memory faster than it is copied either stays or is forced across, as the
// spec says. This also holds if another controller resumes the migration.
func TestStuckMigration(t *testing.T) {
	for _, end := range []spec.MigrationEnd{"", spec.PauseGuest, spec.PostCopy} {
		for _, shared := range []bool{true, false} {
			for _, killed := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s/shared=%t/killed=%t", end, shared, killed), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { moveStuck(t, end, shared, killed) })
				})
			}
		}
	}
}

func moveStuck(t *testing.T, end spec.MigrationEnd, shared, killed bool) {
	f := newFleet(t, 2, shared)
	f.spec.Migration.Timeout, f.spec.Migration.OnTimeout = time.Minute, end
	f.spec.Migration.NativeTLS = spec.TLSNever // Post-copy needs that.
	f.startController()
	f.wantInstances(2)
	f.apply()
	before := f.runningByHost()
	f.world.Inject(sim.Fault{Kind: sim.Stick, Host: "kvm1", Method: "Migrate", Times: 1})
	// The call fails while disks are still being copied.
	f.world.Inject(sim.Fault{
		Kind: sim.Fail, Host: "kvm1", Method: "HurryMigration", Err: hypervisor.ErrState, Times: 2,
	})
	f.setMode(1, spec.ModeDrain)
	began := time.Now()
	ids := f.approve()
	if killed {
		time.Sleep(30 * time.Second)
		f.kill()
		f.startController()
	}
	defer f.kill()
	if err := f.c.AwaitOperations(t.Context(), ids); err != nil {
		t.Fatal(err)
	}
	if took := time.Since(began); took < time.Minute || took > 3*time.Minute {
		t.Errorf("it took %s", took)
	}
	f.checkInvariants()
	after := f.runningByHost()
	// The next controller retries after the abort, and that attempt doesn't get stuck.
	if stays := end == "" && !killed; stays != (after["kvm1"] == before["kvm1"]) {
		t.Errorf("before %v, after %v\n%s", before, after, f.dump())
	}
	for _, d := range f.world.Truth().Domains {
		if d.Starts != 1 || d.Power != "running" {
			t.Errorf("%s is %s and was started %d times", d.Name, d.Power, d.Starts)
		}
	}
	for _, id := range ids {
		if op, _ := f.rec.State().Operations.Get(id); op != nil && op.Error != "" &&
			!strings.Contains(op.Error, "not done after 1m0s") {
			t.Errorf("it says %q", op.Error)
		}
	}
}

// TestTornPostCopyIsFrozen: when post-copy fails, each end has part of the guest's memory. libvirt's job then never
// ends, so the operator must be alerted.
func TestTornPostCopyIsFrozen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.spec.Migration.Timeout, f.spec.Migration.OnTimeout = time.Minute, spec.PostCopy
		f.spec.Migration.NativeTLS = spec.TLSNever // Post-copy needs that.
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.applyOnFirst()
		f.world.Inject(sim.Fault{Kind: sim.Tear, Host: "kvm1", Method: "Migrate", Times: 1})
		f.setMode(1, spec.ModeDrain)
		f.approve()
		time.Sleep(10 * time.Minute)
		in, _ := f.rec.State().Instances.Get("instance.vm[0]")
		if in.Phase != state.Frozen || !strings.Contains(in.Why, "unexpected state on kvm1") {
			t.Errorf("it is %s: %q\n%s", in.Phase, in.Why, f.dump())
		}
		for _, d := range f.world.Truth().Domains {
			if d.Host == "kvm1" && d.Power != hypervisor.PowerPaused {
				t.Errorf("its old end is %s", d.Power)
			}
		}
	})
}

// TestLateAbortHitsNothing: an abort reaches the source after the stuck migration has ended. It must not abort the next
// attempt.
func TestLateAbortHitsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, true)
		f.world = sim.New(sim.Options{MigrationSpeed: 50 << 20})
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.applyOnFirst()
		f.world.Inject(sim.Fault{Kind: sim.Stick, Host: "kvm1", Method: "Migrate", Times: 1})
		f.world.Inject(sim.Fault{
			Kind: sim.Delay, Host: "kvm1", Method: "AbortMigration", After: 10 * time.Second, Times: 1,
		})
		f.setMode(1, spec.ModeDrain)
		ids := f.approve()
		for f.world.TriggeredFaults()[sim.Delay] == 0 {
			time.Sleep(time.Second)
		}
		for _, d := range f.world.Truth().Domains {
			if d.Host != "kvm1" {
				if err := f.world.OpenDirect(d.Host).DestroyDomain(t.Context(), d.UUID); err != nil {
					t.Fatal(err)
				}
			}
		}
		if err := f.c.AwaitOperations(t.Context(), ids); err != nil {
			t.Fatal(err)
		}
		if op, _ := f.rec.State().Operations.Get(ids[0]); op.Phase != state.Done || len(op.Tried) != 1 {
			t.Errorf("it is %s after %d tries: %s", op.Phase, len(op.Tried)+1, op.Error)
		}
		f.checkInvariants()
	})
}

// TestMigrationSaysWhatIsLeft: a live migration's progress includes the data sent, the data remaining, and the rate.
func TestMigrationSaysWhatIsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.wantInstances(2)
		f.apply()
		f.world.Inject(sim.Fault{Kind: sim.Stick, Host: "kvm1", Method: "Migrate", Times: 1}) // else it is done at once
		// The creates report their ends after the apply has returned.
		synctest.Wait()
		follow := f.c.Follow(t.Context())
		f.setMode(1, spec.ModeDrain)
		f.approve()
		for p := range follow {
			if p.Step == "migrating" && p.Done > 0 && p.Remaining > 0 && p.Rate > 0 && p.Done+p.Remaining == p.Total {
				return
			}
			if p.Operation.Phase.Final() {
				t.Fatalf("it ended without a word: %+v", p)
			}
		}
	})
}
