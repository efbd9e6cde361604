package operation

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// healthyStep watches a guest after an interruption. The operation stays open meanwhile, which keeps a rolling update
// from interrupting the next guest.
func healthyStep() Step {
	return Step{
		Name: "healthy", Does: "Check that the guest runs for min_healthy_time without rebooting.",
		Is: needsNoHealthWatch, Do: watchHealth,
	}
}

// needsNoHealthWatch reports whether the watch can be skipped: no min_healthy_time applies, or the guest was off
// before.
func needsNoHealthWatch(_ context.Context, r *Runner) (bool, error) {
	return r.desired.HealthyTime(r.op.Block) == 0 || r.op.Action != state.Reboot && !r.isCommitted("was-on"), nil
}

// watchHealth fails if the guest stops or reboots before min_healthy_time has passed, which suggests that it crashes on
// boot. A rebuilt guest may reboot once, as many images do on first boot; the time then starts again.
func watchHealth(ctx context.Context, r *Runner) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var reboots atomic.Int32
	allowedReboots := int32(0)
	if r.op.Action == state.Rebuild {
		allowedReboots = 1
	}
	changed := r.watchDomainEvents(ctx, r.inst.Host, func(e hypervisor.Event) {
		if e.Kind == hypervisor.EventReboot {
			reboots.Add(1)
		}
	})
	for began, seen := time.Now(), int32(0); ; {
		minHealthy := r.env.Record.State().CapTimeout(r.inst, r.desired.HealthyTime(r.op.Block))
		d, err := r.requireDomain(ctx)
		if err != nil {
			return err
		}
		if n := reboots.Load(); n > seen {
			began, seen = time.Now(), n
		}
		ran := time.Since(began)
		fail := func(what string) error {
			return errors.Join(fmt.Errorf("%w: it came up, and %s before it had run for %s", ErrInvalid, what, minHealthy),
				r.commitOnce(ctx, stepUnhealthy))
		}
		switch {
		case d.Power != hypervisor.PowerRunning:
			return fail("was " + string(d.Power))
		case seen > allowedReboots:
			return fail("rebooted")
		case ran >= minHealthy:
			return nil
		}
		r.report(planner.Progress{Step: "healthy", Message: fmt.Sprintf("watched until it has run for %s", minHealthy)})
		if err := r.waitFor(ctx, changed, min(r.times.Poll, minHealthy-ran)); err != nil {
			return err
		}
	}
}
