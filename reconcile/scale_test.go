package reconcile_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// TestManyHosts carries out a fleet's worth of creates: each must be done once.
func TestManyHosts(t *testing.T) {
	hosts := 100
	if testing.Short() {
		hosts = 20
	}
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, hosts, true)
		l.startController()
		defer l.kill()
		l.wantInstances(10 * hosts)
		l.apply()
		if l.runningTotal() != 10*hosts {
			t.Errorf("%d guests run", l.runningTotal())
		}
		for _, op := range l.rec.State().Operations.All() {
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
		l := newLab(t, 2, true)
		l.world = sim.New(sim.Options{MigrationSpeed: 1 << 30})
		l.startController()
		defer l.kill()
		l.wantInstances(2 * guests)
		l.apply()
		l.setMode(1, spec.ModeDrain)
		before := l.rec.State().Index
		l.apply()
		if entries, moved := l.rec.State().Index-before, l.runningByHost()["kvm2"]-guests; moved != guests ||
			entries > 12*guests {
			t.Errorf("%d entries for %d migrations", entries, moved)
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
				l := newLab(b, size.hosts, true)
				l.startController()
				l.wantInstances(size.instances)
				began := time.Now()
				ids := l.approve()
				b.ReportMetric(time.Since(began).Seconds(), "s/approve")
				ctx, cancel := context.WithTimeout(b.Context(), 10*time.Minute)
				if err := l.c.AwaitOperations(ctx, ids); err != nil {
					b.Fatal(err)
				}
				cancel()
				if l.runningTotal() != size.instances {
					b.Fatalf("%d guests run", l.runningTotal())
				}
				l.kill()
			}
		})
	}
}
