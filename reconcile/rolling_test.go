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
func (l *lab) watched() {
	for i := range l.spec.Instances {
		l.spec.Instances[i].Update = &spec.Update{MaxParallel: 1, MinHealthyTime: time.Hour}
	}
}

// After a flavor change, each guest of a block is restarted only once the previous one has run long enough.
func TestRollingRestartWaitsForHealth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 3, true)
		l.startController()
		defer l.kill()
		l.wantInstances(3)
		l.watched()
		l.apply()
		began := time.Now()
		l.grow()
		l.wait(4 * time.Hour)
		l.checkConverged()
		if took := time.Since(began); took < 3*time.Hour {
			t.Errorf("three restarts took %s", took)
		}
		var order []spec.Address
		ops := slices.SortedFunc(maps.Values(maps.Collect(l.rec.State().Operations.All())),
			func(a, b *state.Operation) int { return a.Started.Compare(b.Started) })
		for _, op := range ops {
			if op.Action == state.Resize {
				order = append(order, op.Instance)
			}
		}
		if !slices.IsSorted(order) {
			t.Errorf("they were restarted in the order %v", order)
		}
		for id, op := range l.rec.State().Operations.All() {
			for other, o := range l.rec.State().Operations.All() {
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
			stopsAtTheFirstFailure(t, state.Resize, (*lab).grow, happens)
		})
		if name == "it reboots" { // a rebuilt guest may do that once
			continue
		}
		t.Run(name+" after a rebuild", func(t *testing.T) {
			stopsAtTheFirstFailure(t, state.Rebuild, (*lab).newImage, happens)
		})
	}
}

func stopsAtTheFirstFailure(
	t *testing.T, action state.Action, change func(*lab), happens func(context.Context, hypervisor.Host, string) error,
) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 3, true)
		var once sync.Once
		l.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
			if step == "healthy" && when == operation.Before {
				once.Do(func() { time.AfterFunc(time.Minute, func() { l.actByHand(op.Instance, happens) }) })
			}
		}
		l.startController()
		defer l.kill()
		l.wantInstances(3)
		l.watched()
		l.apply()
		before := l.disks()
		l.kept = map[string]bool{}
		for _, path := range before { // they may go back to these
			l.kept[path] = true
		}
		change(l)
		l.wait(4 * time.Hour)
		count := map[state.Phase]int{}
		for _, op := range l.rec.State().Operations.All() {
			if op.Action == action {
				count[op.Phase]++
			}
		}
		if count[state.Failed] != 1 || count[state.Cancelled] != 2 || l.runningTotal() != 3 {
			t.Errorf("%v, %d guests run\n%s", count, l.runningTotal(), l.dump())
		}
		for _, d := range l.world.Truth().Domains {
			if d.VCPUs != 1 || d.MemoryMiB != 1024 {
				t.Errorf("%s has %d vCPUs, %d MiB", d.Name, d.VCPUs, d.MemoryMiB)
			}
		}
		if now := l.disks(); !slices.Equal(now, before) {
			t.Errorf("they ran on %v, and run on %v", before, now)
		}
		l.checkInvariants()
	})
}

// disks lists the guests' current disks.
func (l *lab) disks() []string {
	var all []string
	for _, d := range l.world.Truth().Domains {
		all = append(all, d.Disks...)
	}
	slices.Sort(all)
	return all
}

// wait approves the plan and waits up to most for its operations.
func (l *lab) wait(most time.Duration) {
	l.t.Helper()
	ids := l.approve()
	deadline := time.Now().Add(most)
	for time.Now().Before(deadline) && l.rec.State().OpenOperations() > 0 {
		time.Sleep(time.Minute)
	}
	if l.rec.State().OpenOperations() > 0 {
		l.t.Fatalf("%v aren't done after %s\n%s", ids, most, l.dump())
	}
}

// actByHand does something to the domain of an instance behind the controller's back.
func (l *lab) actByHand(a spec.Address, do func(context.Context, hypervisor.Host, string) error) {
	for _, d := range l.world.Truth().Domains {
		if d.Stamp != nil && d.Stamp.Address == string(a) {
			if err := do(l.t.Context(), l.world.OpenDirect(d.Host), d.UUID); err != nil {
				l.t.Error(err)
			}
		}
	}
}

// TestOneOfABlockThatCannotStart: one instance's host has lost capacity since planning. The others are still restarted.
func TestOneOfABlockThatCannotStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 3, true)
		for i := range l.spec.Hosts { // use the capacity that the hosts report
			l.spec.Hosts[i].Capacity = nil
		}
		l.startController()
		defer l.kill()
		l.wantInstances(3)
		l.apply()
		l.grow()
		l.c.Halt()
		l.approve()
		first, _ := l.rec.State().Instances.Get("instance.vm[0]")
		host, _ := l.rec.State().Hosts.Get(string(first.Host))
		small := host.Inventory
		small.MemoryMiB = 1024
		l.kill()
		l.mustCommit(state.Command{
			SetInventory: &state.SetInventory{Host: host.Address, Name: host.Name, Claimed: true, Inventory: small},
		})
		l.startController()
		time.Sleep(time.Hour)
		count := map[state.Phase]int{}
		for _, op := range l.rec.State().Operations.All() {
			if op.Action == state.Resize {
				count[op.Phase]++
			}
		}
		if count[state.Done] != 2 || count[state.Cancelled] != 1 {
			t.Errorf("%v\n%s", count, l.dump())
		}
	})
}
