package operation

import (
	"context"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hostwork"
)

// stepNoPostCopy is committed before a migration starts without the post-copy that the spec asks for. It tells a later
// run to hurry that migration in another way.
const stepNoPostCopy = "no post-copy"

// routeStep fails a migration that can't work before any image is uploaded for it. A resumed run may find the guest on
// its way, so it looks for the route only if it has to send the guest.
func routeStep() Step {
	return Step{
		Name: state.StepRoute,
		Does: "Give both hosts the certificates that they lack. Unless that was done recently, send a tiny probe " +
			"to the destination to test its address, port, certificates and support for post-copy.",
		Is: func(_ context.Context, r *Runner) (bool, error) { return r.resumed, nil },
		Do: func(ctx context.Context, r *Runner) error { return r.ensureRoute(ctx) },
	}
}

// ensureRoute sets r.route, and warns if the route deviates from the settings. A live migration has no second way,
// so the hosts' certificates are read first. A later call renews them if the authority has changed meanwhile.
func (r *Runner) ensureRoute(ctx context.Context) error {
	departures := r.env.Record.State().Departures
	if r.route != nil && r.departures == departures {
		return nil
	}
	r.env.DoubtCertificates(r.op.From, r.op.To)
	route, err := r.access().FindRoute(ctx, r.op.From, r.op.To)
	if err != nil {
		return err
	}
	if route.Address != "" && !r.isCommitted(hostwork.StepAddressed) {
		if err := r.commitStep(ctx, hostwork.StepAddressed); err != nil {
			return err
		}
	}
	if route.Bypassed != "" {
		r.warnOfRoute(fmt.Sprintf("its data goes to %s, because the host name %s doesn't work from %s",
			route.Via, route.Bypassed, r.hostName(r.op.From)))
	}
	if route.NoPostCopy && r.allowsPostCopy() {
		if err := r.commitStep(ctx, stepNoPostCopy); err != nil {
			return err
		}
		if route.Encrypted {
			r.warnOfRoute("an encrypted migration can't use post-copy, so at a timeout the guest is paused instead")
		} else {
			r.warnOfRoute(fmt.Sprintf("%s doesn't accept post-copy, so at a timeout the guest is paused instead; "+
				"`novaplan doctor` says how to mend that", r.hostName(r.op.To)))
		}
	}
	r.route, r.departures = &route, departures
	return nil
}

func (r *Runner) warnOfRoute(message string) {
	r.log.Warn("the migration deviates from its settings", "how", message)
	r.report(planner.Progress{Step: state.StepRoute, Message: message})
}
