package reconcile_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

func TestHostLossRollsBackOnlyLocalDisks(t *testing.T) {
	for _, shared := range [][2]bool{{false, false}, {false, true}, {true, false}, {true, true}} { // root, volume
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 2, shared[0])
			f.startController()
			defer f.kill()
			f.wantInstances(1)
			f.spec.Instances[0].OnHostLoss, f.spec.Instances[0].Pool = spec.LossRestore, "pool.vms"
			if f.volumes(1024, 0); shared[0] != shared[1] {
				f.spec.Volumes[0].Pool = f.addPoolOfTheOtherKind()
			}
			f.applyOnFirst()
			f.keepBackups()
			want := f.writeAll(1)
			f.do(backUp)
			for k, newest := range f.writeAll(2) {
				if shared[k] {
					want[k] = newest
				}
			}
			f.evacuateFirst()
			time.Sleep(10 * time.Minute)
			f.checkSees(fmt.Sprint("shared ", shared), want)
			if kept := f.rec.State().Trash.Len() > 0; kept == (shared[0] && shared[1]) {
				t.Errorf("shared %v: old disks in the trash: %t", shared, kept)
			}
		})
	}
}

// Ten rebuilds that take an hour fill the workers and the only other host's limit. Evacuations pass them, many at once.
func TestEvacuationsWaitForNoCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		var begun sync.Map
		f.opts.Parallelism = state.DefaultMaxIOOps
		f.opts.Trace = func(op state.Operation, _ string, _ operation.TracePoint) {
			if _, again := begun.Swap(op.ID, true); !again && op.Kind == state.Evacuate {
				time.Sleep(time.Minute)
			} else if !again && op.Kind.FromDead() {
				time.Sleep(time.Hour)
			}
		}
		f.startController()
		defer f.kill()
		f.wantInstances(50)
		f.spec.Flavors[0].RAM = 128
		f.spec.Scheduler.Ratios.CPU = 64
		local := f.addPoolOfTheOtherKind()
		for i := range f.spec.Instances {
			in := &f.spec.Instances[i]
			in.Priority, in.Pool = i, "pool.vms"
			if i >= 40 {
				in.Pool, in.OnHostLoss = local, spec.LossRebuild
			}
		}
		f.setMode(2, spec.ModeCordon)
		f.apply()
		f.setMode(2, spec.ModeActive)
		f.apply()
		f.evacuateFirst()
		time.Sleep(30 * time.Second)
		for op := range f.rec.State().Open() {
			priority := f.rec.State().Desired.Index.Instances[op.Instance].Priority
			if isFirst := priority >= 42 || priority >= 32 && priority < 40; isFirst != (op.Phase == state.Running) {
				t.Errorf("priority %d is %s", priority, op.Phase)
			}
		}
		time.Sleep(20 * time.Minute)
		if n := f.runningByHost()["kvm2"]; n != 40 {
			t.Errorf("%d are back before the first rebuild", n)
		}
		time.Sleep(3 * time.Hour)
	})
}

func TestDoctorForeseesFailoverByItsOwnReading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.opts.Switches = f.world
		f.spec.Fencing.Enabled, f.spec.Hosts[0].Fence = true, &spec.Fence{Agent: "fence_ipmilan"}
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.applyOnFirst()
		says := func(want string) {
			t.Helper()
			checks, err := f.c.Doctor(t.Context(), nil)
			if f.must(err); !strings.Contains(fmt.Sprint(checks), "failover "+want) {
				t.Errorf("got %v, want %q", checks, want)
			}
		}
		says("warning none of its guests would come back by itself: no server")
		go f.c.RunFencing(t.Context())
		time.Sleep(5 * time.Minute)
		says("ok 1 of 1 guests would come back by themselves")
		f.world.SetSwitchFault("kvm1", "", sim.SwitchSilent)
		says("warning none of its guests would come back by itself: fence_ipmilan")
	})
}
