package reconcile_test

import (
	"context"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// watched gives all instances an update block that requires each to run for an hour before the next is restarted.
func (f *fleet) watched() {
	for i := range f.spec.Instances {
		f.spec.Instances[i].Update = &spec.Update{MaxParallel: 1, MinHealthyTime: time.Hour}
	}
}

// After a flavor change, each guest of a block is restarted only once the previous one has run long enough.
func TestRollingRestartWaitsForHealth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, true)
		f.startController()
		defer f.kill()
		f.wantInstances(3)
		f.watched()
		f.apply()
		began := time.Now()
		f.grow()
		f.wait(4 * time.Hour)
		f.checkConverged()
		if took := time.Since(began); took < 3*time.Hour {
			t.Errorf("three restarts took %s", took)
		}
		var order []spec.Address
		ops := slices.SortedFunc(maps.Values(maps.Collect(f.rec.State().Operations.All())),
			func(a, b *state.Operation) int { return a.Started.Compare(b.Started) })
		for _, op := range ops {
			if op.Action == state.Resize {
				order = append(order, op.Instance)
			}
		}
		if !slices.IsSorted(order) {
			t.Errorf("they were restarted in the order %v", order)
		}
		for id, op := range f.rec.State().Operations.All() {
			for other, o := range f.rec.State().Operations.All() {
				if id != other && op.Action == state.Resize && o.Action == state.Resize &&
					o.Started.Before(op.Started) && o.Ended.After(op.Started) {
					t.Errorf("%s began while %s was watched", id, other)
				}
			}
		}
	})
}

// A guest that fails soon after its restart is started with its old size, and the others aren't touched.
func TestRollingRestartStopsAtTheFirstFailure(t *testing.T) {
	for name, happens := range map[string]func(context.Context, hypervisor.Host, string) error{
		"it goes off": func(ctx context.Context, h hypervisor.Host, id string) error {
			return h.DestroyDomain(ctx, id)
		},
		"it reboots": sim.RebootGuest,
		"it stands still for a moment": func(ctx context.Context, h hypervisor.Host, id string) error {
			time.AfterFunc(time.Minute, func() { _ = h.ResumeDomain(ctx, id) })
			return h.PauseDomain(ctx, id)
		},
	} {
		t.Run(name+" after a resize", func(t *testing.T) {
			stopsAtTheFirstFailure(t, state.Resize, (*fleet).grow, happens)
		})
		if name == "it reboots" { // a rebuilt guest may do that once
			continue
		}
		t.Run(name+" after a rebuild", func(t *testing.T) {
			stopsAtTheFirstFailure(t, state.RebuildOrRestore, (*fleet).newImage, happens)
		})
	}
}

func stopsAtTheFirstFailure(
	t *testing.T, action state.Action, change func(*fleet), happens func(context.Context, hypervisor.Host, string) error,
) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, true)
		var once sync.Once
		f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
			if step == "healthy" && when == operation.Before {
				once.Do(func() { time.AfterFunc(time.Minute, func() { f.actByHand(op.Instance, happens) }) })
			}
		}
		f.startController()
		defer f.kill()
		f.wantInstances(3)
		f.watched()
		f.apply()
		before := f.disks()
		f.kept = map[string]bool{}
		for _, path := range before { // they may go back to these
			f.kept[path] = true
		}
		change(f)
		f.wait(4 * time.Hour)
		count := map[state.Phase]int{}
		for _, op := range f.rec.State().Operations.All() {
			if op.Action == action {
				count[op.Phase]++
			}
		}
		if count[state.Failed] != 1 || count[state.Cancelled] != 2 || f.runningTotal() != 3 {
			t.Errorf("%v, %d guests run\n%s", count, f.runningTotal(), f.dump())
		}
		for _, d := range f.world.Truth().Domains {
			if d.VCPUs != 1 || d.MemoryMiB != 1024 {
				t.Errorf("%s has %d vCPUs, %d MiB", d.Name, d.VCPUs, d.MemoryMiB)
			}
		}
		if now := f.disks(); !slices.Equal(now, before) {
			t.Errorf("they ran on %v, and run on %v", before, now)
		}
		f.checkInvariants()
	})
}

// TestOneOfABlockThatCannotStart: one instance's host has lost capacity since planning. The others are still restarted.
func TestOneOfABlockThatCannotStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, true)
		for i := range f.spec.Hosts { // use the capacity that the hosts report
			f.spec.Hosts[i].Capacity = nil
		}
		f.startController()
		defer f.kill()
		f.wantInstances(3)
		f.apply()
		f.grow()
		f.c.Halt()
		f.approve()
		first, _ := f.rec.State().Instances.Get("instance.vm[0]")
		host, _ := f.rec.State().Hosts.Get(string(first.Host))
		small := host.Inventory
		small.MemoryMiB = 1024
		f.kill()
		f.mustCommit(state.Command{
			SetInventory: &state.SetInventory{Host: host.Address, Name: host.Name, Claimed: true, Inventory: small},
		})
		f.startController()
		time.Sleep(time.Hour)
		count := map[state.Phase]int{}
		for _, op := range f.rec.State().Operations.All() {
			if op.Action == state.Resize {
				count[op.Phase]++
			}
		}
		if count[state.Done] != 2 || count[state.Cancelled] != 1 {
			t.Errorf("%v\n%s", count, f.dump())
		}
	})
}
