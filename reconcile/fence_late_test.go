package reconcile_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// stoppedAfterIntent is the record of a process that is stopped for an hour when it has committed the stage fencing.
type stoppedAfterIntent struct{ *cluster.Memory }

func (r stoppedAfterIntent) Propose(ctx context.Context, c state.Command) (state.Result, error) {
	if c.SetFencing != nil && c.SetFencing.Stage == state.HostFencing && c.SetFencing.Evidence != "" {
		defer time.Sleep(time.Hour)
	}
	return r.Memory.Propose(ctx, c)
}

func TestAnOldIntentSwitchesNothingOff(t *testing.T) {
	withFencing(t, func(f *fleet) { f.record = stoppedAfterIntent{f.rec} }, func(f *fleet) {
		err := f.c.Fence(f.t.Context(), planner.FenceRequest{Host: "host.kvm1"})
		if now := f.world.HostTruth("kvm1").Condition; err == nil || now != sim.Up {
			f.t.Errorf("kvm1 is %q: %v", now, err)
		}
	})
}

// A fenced host is on again for just long enough to be reached by an operation that has been waiting for it.
func TestNoGuestStartsOnAFencedHost(t *testing.T) {
	withFencing(t, func(f *fleet) {
		f.setPower(spec.Stopped)
		flicker := sync.OnceFunc(func() {
			if err := f.c.Fence(f.t.Context(), planner.FenceRequest{Host: "host.kvm1"}); err != nil {
				f.t.Error(err)
			}
			time.Sleep(100 * time.Millisecond)
			f.world.SetSwitchFault("kvm1", "", sim.SwitchSilent)
			f.world.SetCondition("kvm1", sim.Up)
			time.AfterFunc(100*time.Millisecond, func() { f.world.SetCondition("kvm1", sim.Cut) })
		})
		f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
			if op.Action == state.StartUp && op.From == "host.kvm1" && step == "start" && when == operation.Before {
				flicker()
			}
		}
	}, func(f *fleet) {
		f.setPower(spec.Running)
		f.approve()
		time.Sleep(5 * time.Minute)
		if f.wantStage(state.HostFenced, ""); f.runningByHost()["kvm1"] > 0 {
			f.t.Error("a guest runs on the fenced host")
		}
	})
}
