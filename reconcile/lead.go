package reconcile

import (
	"context"
	"log/slog"
	"slices"
	"time"

	loops "github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/task"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
)

// LeadOptions configures [Controller.Lead].
type LeadOptions struct {
	Drift driftcontrol.Options
	// AwaitSettings, if not nil, returns once the record has its initial settings. Until then only approved operations
	// and fencing run, because the defaults may allow more automatic changes than the configuration does.
	AwaitSettings func(context.Context) error
	// Tasks are the caller's own tasks. They begin after AwaitSettings, and end with the controller's.
	Tasks []task.Task
}

// Tasks returns the table of the controller's tasks.
func (c *Controller) Tasks() *task.Table { return c.opts.Tasks }

// Lead does all the work of a cluster's leader: it carries out operations and the wishes of API clients, fences hosts,
// and runs the drift controller. When one of these loops ends, it ends the others and returns.
func (c *Controller) Lead(ctx context.Context, opts LeadOptions) error {
	settled := make(chan struct{})
	settle := func(ctx context.Context) error {
		if opts.AwaitSettings != nil {
			if err := opts.AwaitSettings(ctx); err != nil {
				return err
			}
		}
		task.Report(ctx, nil)
		close(settled)
		<-ctx.Done()
		return ctx.Err()
	}
	repair := func(ctx context.Context) error { return c.RunDriftController(ctx, opts.Drift) }
	first := append(c.executingTasks(),
		task.Task{Name: "fencing", About: "fences and evacuates dead hosts", Loop: c.RunFencing, IsVital: true},
		task.Task{Name: "settings", About: "gives a new record its first settings", Loop: settle, IsVital: true},
	)
	later := slices.Concat(c.repairingTasks(repair), opts.Tasks, []task.Task{
		{Name: "api-stacks", About: "carries out what API clients ask for", Loop: c.RunOwnedStacks, IsVital: true},
	})
	for i := range later {
		later[i].Ready = settled
	}
	return c.Tasks().Run(ctx, append(first, later...)...)
}

// Watch is Lead without a server, so it neither fences nor serves API clients. repair must run the drift controller.
func (c *Controller) Watch(ctx context.Context, repair task.Func) error {
	return c.Tasks().Run(ctx, append(c.executingTasks(), c.repairingTasks(repair)...)...)
}

// executingTasks carry out what was approved.
func (c *Controller) executingTasks() []task.Task {
	return []task.Task{
		{Name: "operations", About: "carries out approved operations", Loop: c.Run, IsVital: true},
		{Name: "site", About: "follows a shutdown or start of the site", Loop: c.RunSite, IsVital: true},
	}
}

// repairingTasks change hosts unasked.
func (c *Controller) repairingTasks(repair task.Func) []task.Task {
	return []task.Task{
		{Name: "repairs", About: "observes hosts and repairs drift", Loop: repair, IsVital: true},
		{Name: "dhcp-entries", About: "updates DHCP in libvirt networks", Loop: c.RunReservations, IsVital: true,
			HasOwnAlert: true}, // that of dhcp-check
		{Name: "replicas", About: "sends the changes of disks to their replicas", Loop: c.RunReplicas, IsVital: true,
			HasOwnAlert: true}, // that of a replica which is behind
	}
}

// restartDelay is the pause before a controller that ended is replaced, while its member still leads.
const restartDelay = 250 * time.Millisecond

// WhileLeading calls lead, and again whenever it returns, until lost is closed or ctx ends. Each call should run
// [Controller.Lead] on a new controller, which relies only on its own observations.
func WhileLeading(ctx context.Context, lost <-chan struct{}, log *slog.Logger, lead func(context.Context) error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	go func() {
		select {
		case <-lost:
			stop()
		case <-ctx.Done():
		}
	}()
	for ctx.Err() == nil {
		if err := lead(ctx); ctx.Err() == nil {
			log.Warn("the controller's loop ended, it begins again", "error", err)
			_ = loops.Sleep(ctx, restartDelay) // The loop condition checks ctx.
		}
	}
}
