package reconcile_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

func (l *lab) evacuateFirst() {
	l.t.Helper()
	l.world.SetCondition("kvm1", sim.Down)
	l.must(l.c.Fence(l.t.Context(), planner.FenceRequest{Host: "host.kvm1", By: "test", ByHand: true}))
	p, err := l.c.Evacuate(l.t.Context(), planner.Evacuation{Of: []spec.Address{"host.kvm1"}}, "test")
	if l.must(err); len(p.Operations) != len(l.spec.Instances) {
		l.t.Fatal(p.Errors, p.Warnings, p.Unplaced)
	}
}

func (l *lab) addPoolOfTheOtherKind() spec.Address {
	l.spec.Pools = append(l.spec.Pools, spec.Pool{
		Address: "pool.other", Name: "other", Type: spec.PoolDir, Path: "/srv/other", Shared: !l.spec.Pools[0].Shared,
	})
	return "pool.other"
}

func TestHostLossRollsBackOnlyLocalDisks(t *testing.T) {
	for _, shared := range [][2]bool{{false, false}, {false, true}, {true, false}, {true, true}} { // root, volume
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 2, shared[0])
			l.startController()
			defer l.kill()
			l.wantInstances(1)
			l.spec.Instances[0].OnHostLoss, l.spec.Instances[0].Pool = spec.LossRestore, "pool.vms"
			if l.volumes(1024, 0); shared[0] != shared[1] {
				l.spec.Volumes[0].Pool = l.addPoolOfTheOtherKind()
			}
			l.applyOnFirst()
			l.keepBackups()
			want := l.writeAll(1)
			l.do(backUp)
			for k, newest := range l.writeAll(2) {
				if shared[k] {
					want[k] = newest
				}
			}
			l.evacuateFirst()
			time.Sleep(10 * time.Minute)
			l.checkSees(fmt.Sprint("shared ", shared), want)
			if kept := l.rec.State().Trash.Len() > 0; kept == (shared[0] && shared[1]) {
				t.Errorf("shared %v: old disks in the trash: %t", shared, kept)
			}
		})
	}
}

// Ten rebuilds that take an hour fill the workers and the only other host's limit. Evacuations pass them, many at once.
func TestEvacuationsWaitForNoCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		var begun sync.Map
		l.opts.Parallelism = state.DefaultMaxIOOps
		l.opts.Trace = func(op state.Operation, _ string, _ operation.TracePoint) {
			if _, again := begun.Swap(op.ID, true); !again && op.Kind == state.Evacuate {
				time.Sleep(time.Minute)
			} else if !again && op.Kind.FromDead() {
				time.Sleep(time.Hour)
			}
		}
		l.startController()
		defer l.kill()
		l.wantInstances(50)
		l.spec.Flavors[0].RAM = 128
		l.spec.Scheduler.Ratios.CPU = 64
		local := l.addPoolOfTheOtherKind()
		for i := range l.spec.Instances {
			in := &l.spec.Instances[i]
			in.Priority, in.Pool = i, "pool.vms"
			if i >= 40 {
				in.Pool, in.OnHostLoss = local, spec.LossRebuild
			}
		}
		l.setMode(2, spec.ModeCordon)
		l.apply()
		l.setMode(2, spec.ModeActive)
		l.apply()
		l.evacuateFirst()
		time.Sleep(30 * time.Second)
		for op := range l.rec.State().Open() {
			priority := l.rec.State().Desired.Index.Instances[op.Instance].Priority
			if isFirst := priority >= 42 || priority >= 32 && priority < 40; isFirst != (op.Phase == state.Running) {
				t.Errorf("priority %d is %s", priority, op.Phase)
			}
		}
		time.Sleep(20 * time.Minute)
		if n := l.runningByHost()["kvm2"]; n != 40 {
			t.Errorf("%d are back before the first rebuild", n)
		}
		time.Sleep(3 * time.Hour)
	})
}

func TestDoctorForeseesFailoverByItsOwnReading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.opts.Switches = l.world
		l.spec.Fencing.Enabled, l.spec.Hosts[0].Fence = true, &spec.Fence{Agent: "fence_ipmilan"}
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.applyOnFirst()
		says := func(want string) {
			t.Helper()
			checks, err := l.c.Doctor(t.Context(), nil)
			if l.must(err); !strings.Contains(fmt.Sprint(checks), "failover "+want) {
				t.Errorf("got %v, want %q", checks, want)
			}
		}
		says("warning none of its guests would come back by itself: no server")
		go l.c.RunFencing(t.Context())
		time.Sleep(5 * time.Minute)
		says("ok 1 of 1 guests would come back by themselves")
		l.world.SetSwitchFault("kvm1", "", sim.SwitchSilent)
		says("warning none of its guests would come back by itself: fence_ipmilan")
	})
}
