package reconcile_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// TestReadOnly: observing and planning work on a read-only record and change nothing.
func TestReadOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.wantInstances(2)
		c := reconcile.New(reconcile.ReadOnly{At: f.rec.State()}, f.world, reconcile.Options{})
		defer c.Close()
		wanted := f.copySpec()
		plan, _, err := c.Plan(t.Context(), &wanted, plan.Options{})
		if err != nil || plan.Summary.Create != 2 {
			t.Fatalf("plan %+v, %v", plan, err)
		}
		if _, err := c.Approve(t.Context(), planner.Approval{Spec: &wanted}); !errors.Is(err, reconcile.ErrNotLeader) {
			t.Errorf("approve: %v", err)
		}
		if err := c.Run(t.Context()); !errors.Is(err, reconcile.ErrNotLeader) {
			t.Errorf("run: %v", err)
		}
		if truth := f.world.Truth(); len(truth.Domains)+len(truth.Disks) != 0 {
			t.Errorf("a plan left %+v", truth)
		}
	})
}

// TestStale: an approval that doesn't match the current plan commits nothing.
func TestStale(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.wantInstances(2)
		wanted := f.copySpec()
		plan := f.plan()
		approved, err := f.c.Approve(t.Context(),
			planner.Approval{Spec: &wanted, Base: plan.Base, Digest: "sha256:other"})
		if err != nil || !approved.Stale || approved.Plan.Digest != plan.Digest {
			t.Errorf("approved %+v, %v", approved, err)
		}
		if f.rec.State().Revision != 0 {
			t.Error("a stale plan was committed")
		}
	})
}

// TestTrash: disks are deleted after their retention, not before, through any host of a shared pool.
func TestTrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.wantInstances(2)
		f.apply()
		f.wantInstances(0)
		f.apply()
		disks := func() (n int) {
			for _, d := range f.world.Truth().Disks {
				if strings.Contains(d.Path, "-root-") {
					n++
				}
			}
			return n
		}
		time.Sleep(23 * time.Hour)
		if err := f.c.Housekeeping(t.Context()); err != nil || disks() != 2 {
			t.Fatalf("after 23 h: %d disks, %v", disks(), err)
		}
		time.Sleep(2 * time.Hour)
		f.world.SetPoolUnmounted("kvm1", "/srv/vms", true)
		f.world.SetCondition("kvm2", sim.Cut)
		if err := f.c.Housekeeping(t.Context()); err == nil || disks() != 2 || f.rec.State().Trash.Len() != 2 {
			t.Errorf("no host has the share: %d disks, %d in the trash, %v", disks(), f.rec.State().Trash.Len(), err)
		}
		f.world.SetCondition("kvm2", sim.Up)
		if err := f.c.Housekeeping(t.Context()); err != nil || disks() != 0 || f.rec.State().Trash.Len() != 0 {
			t.Errorf("after 25 h: %d disks, %d in the trash, %v", disks(), f.rec.State().Trash.Len(), err)
		}
		f.checkInvariants()
	})
}

// TestTakeover rebuilds a lost record from what is on the hosts; guests keep running and their UUIDs.
func TestTakeover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, false)
		f.startController()
		f.wantInstances(5)
		f.apply()
		f.kill()
		before := f.world.Truth()
		f.rec = cluster.NewMemory(state.Sim)
		f.startController()
		defer f.kill()
		if plan := f.plan(); len(plan.Errors) == 0 || plan.Summary.Create != 0 {
			t.Errorf("a fresh record would create %d, errors %v", plan.Summary.Create, plan.Errors)
		}
		wanted := f.copySpec()
		if err := f.c.Takeover(t.Context(), &wanted, nil, "test"); err != nil {
			t.Fatal(err)
		}
		f.apply()
		f.checkConverged()
		after := f.world.Truth()
		for i := range before.Domains {
			a, b := before.Domains[i], after.Domains[i]
			if a.UUID != b.UUID || a.Host != b.Host || a.Starts != b.Starts || !a.BootedAt.Equal(b.BootedAt) {
				t.Errorf("guest %s was %+v, is %+v", a.Name, a, b)
			}
		}
	})
}

// TestApproveWithoutASpec: an approval without a spec is refused if the record has none either, as after a takeover.
func TestApproveWithoutASpec(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, true)
		f.startController()
		defer f.kill()
		p, _, err := f.c.Plan(t.Context(), nil, plan.Options{})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.c.Approve(t.Context(),
			planner.Approval{Base: p.Base, Digest: p.Digest, Request: "req"}); !errors.Is(err, reconcile.ErrBlocked) {
			t.Errorf("approved with %v", err)
		}
	})
}
