package reconcile_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// TestManyHosts carries out a fleet's worth of creates: each must be done once.
func TestManyHosts(t *testing.T) {
	tier.Of(t, tier.Quick, tier.CI)
	hosts := 100
	if tier.Samples(t, tier.CI) {
		hosts = 20
	}
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, hosts, true)
		f.startController()
		defer f.kill()
		f.wantInstances(10 * hosts)
		f.apply()
		if f.runningTotal() != 10*hosts {
			t.Errorf("%d guests run", f.runningTotal())
		}
		for _, op := range f.rec.State().Operations.All() {
			if op.Phase != state.Done {
				t.Fatalf("%s %s is %s: %s", op.Action, op.Instance, op.Phase, op.Error)
			}
		}
	})
}

// Migrations that wait for their turn are not written to the log each time that another one ends.
func TestLogEntriesOfADrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const guests = 24
		f := newFleet(t, 2, true)
		f.world = sim.New(sim.Options{MigrationSpeed: 1 << 30})
		f.startController()
		defer f.kill()
		f.wantInstances(2 * guests)
		f.apply()
		f.setMode(1, spec.ModeDrain)
		before := f.rec.State().Index
		f.apply()
		if entries, moved := f.rec.State().Index-before, f.runningByHost()["kvm2"]-guests; moved != guests ||
			entries > 12*guests {
			t.Errorf("%d entries for %d migrations", entries, moved)
		}
	})
}

// buildCounter is a record that counts the instances in the commands of operations.
type buildCounter struct {
	reconcile.Record
	builds atomic.Int64
}

func (r *buildCounter) Propose(ctx context.Context, c state.Command) (state.Result, error) {
	if c.Step != nil && c.Step.Build != nil || c.Finish != nil && c.Finish.Build != nil {
		r.builds.Add(1)
	}
	return r.Record.Propose(ctx, c)
}

func TestACreateLogsItsInstanceOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const guests = 4
		f := newFleet(t, 2, true)
		counter := &buildCounter{Record: f.rec}
		f.record = counter
		f.startController()
		defer f.kill()
		f.wantInstances(guests)
		f.apply()
		if n := counter.builds.Load(); n != guests {
			t.Errorf("%d instances were logged for %d creates", n, guests)
		}
		for _, in := range f.rec.State().Instances.All() {
			if in.Phase != state.Active || len(in.Disks) == 0 || in.Machine == "" || in.CreatedAt.IsZero() {
				t.Errorf("the record is incomplete: %+v", in)
			}
		}
	})
}

// BenchmarkApply measures plan, approval and execution of all-new fleets on simulated hosts that take
// no time: what novaplan itself costs.
func BenchmarkApply(b *testing.B) {
	for _, size := range []struct {
		name             string
		instances, hosts int
	}{{"1000-100", 1000, 100}, {"10000-1000", 10000, 1000}} {
		b.Run(size.name, func(b *testing.B) {
			for range b.N {
				f := newFleet(b, size.hosts, true)
				f.startController()
				f.wantInstances(size.instances)
				began := time.Now()
				ids := f.approve()
				b.ReportMetric(time.Since(began).Seconds(), "s/approve")
				ctx, cancel := context.WithTimeout(b.Context(), 10*time.Minute)
				if err := f.c.AwaitOperations(ctx, ids); err != nil {
					b.Fatal(err)
				}
				cancel()
				if f.runningTotal() != size.instances {
					b.Fatalf("%d guests run", f.runningTotal())
				}
				f.kill()
			}
		})
	}
}
