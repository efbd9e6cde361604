package operation

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// healthyStep ends what interrupts one guest of several: the operation stays open meanwhile, so the next one isn't
// interrupted.
func healthyStep() Step {
	return Step{
		Name: "healthy", Does: "Watch it run for the update block's min_healthy_time, without a reboot.", Is: unwatched,
		Do: watchHealth,
	}
}

// unwatched: nobody said how long, the operation interrupts nobody, or the guest was off before.
func unwatched(_ context.Context, j *Job) (bool, error) {
	return j.desired.HealthyTime(j.op.Block) == 0 || j.op.Action != state.Reboot && !j.did("was-on"), nil
}

// watchHealth fails when the guest stops running before its time, or reboots: then it crashes as it comes up, or soon
// after. A rebuilt one may reboot once, as many images do when they first boot, and is watched from then on.
func watchHealth(ctx context.Context, j *Job) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var reboots atomic.Int32
	may := int32(0)
	if j.op.Action == state.Rebuild {
		may = 1
	}
	changed := j.listen(ctx, j.inst.Host, func(e hypervisor.Event) {
		if e.Kind == hypervisor.EventReboot {
			reboots.Add(1)
		}
	})
	for began, seen, lasts := time.Now(), int32(0), j.desired.HealthyTime(j.op.Block); ; {
		d, err := j.here(ctx)
		if err != nil {
			return err
		}
		if n := reboots.Load(); n > seen {
			began, seen = time.Now(), n
		}
		ran := time.Since(began)
		switch {
		case d.Power != hypervisor.PowerRunning:
			return fmt.Errorf("%w: it came up, and was %s before it had run for %s", ErrInvalid, d.Power, lasts)
		case seen > may:
			return fmt.Errorf("%w: it came up, and rebooted before it had run for %s", ErrInvalid, lasts)
		case ran >= lasts:
			return nil
		}
		j.report(planner.Progress{Step: "healthy", Message: fmt.Sprintf("watched until it has run for %s", lasts)})
		if err := j.waitFor(ctx, changed, min(j.times.Poll, lasts-ran)); err != nil {
			return err
		}
	}
}
