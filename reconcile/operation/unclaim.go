package operation

import (
	"context"
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// unclaimSteps release a host that left the spec.
func unclaimSteps() []Step {
	return []Step{
		{Name: "look", Does: "Check that the host has no domain of this cluster left.", Is: hasNoOwnDomains,
			Do: doNothing},
		{Name: "clear", Do: clearHost,
			Does: "Remove the unused images, libvirt pools, filters, certificates and Ceph keys, and name what stays."},
		{Name: "release", Does: "Remove the claim, unless the host was declared gone.",
			Do: func(ctx context.Context, r *Runner) error {
				h, err := r.host(ctx, r.op.From)
				if err != nil {
					return err
				}
				r.dropReservations(ctx, h)
				err = h.ReleaseClaim(ctx, r.cluster)
				if errors.Is(err, hypervisor.ErrNotFound) || r.isHostGone(err) {
					return nil
				}
				return err
			}},
	}
}

// clearHost removes what novaplan has put on a host and nothing uses. The files come first, because that takes the
// pools.
func clearHost(ctx context.Context, r *Runner) error {
	h, err := r.host(ctx, r.op.From)
	if err != nil {
		return err
	}
	defer r.env.ForgetPools(map[spec.Address]bool{r.op.From: true}) // The host may be added again.
	ours, err := r.mayClear(ctx, h)
	if ours && err == nil { // Unlike the rest, this is never given up: other hosts would delete what guests here use.
		err = r.env.Disown(ctx, r.op.From, h)
	}
	if err == nil {
		err = r.clearWith(ctx, h, func(ctx context.Context) ([]string, error) { return r.env.Vacate(ctx, r.op.From) })
	}
	if err == nil {
		err = r.clearWith(ctx, h, func(ctx context.Context) ([]string, error) { return nil, h.DeleteCredentials(ctx) })
	}
	if tidier, ok := h.(hypervisor.Tidier); ok && err == nil {
		err = r.clearWith(ctx, h, func(ctx context.Context) ([]string, error) {
			if r.env.Record.State().HostMode(r.op.From) != "" { // The host has been put back, and needs its pools.
				return nil, nil
			}
			return tidier.Tidy(ctx)
		})
	}
	if r.isHostGone(err) {
		r.warn("The host doesn't answer, so novaplan's files stay there. " + adviseRemovalByHand)
		return nil
	}
	return err
}

const adviseRemovalByHand = "docs/start/installation.md says how to remove them."

// clearAttempts is how often a part of the clearing is tried on a host that answers.
const clearAttempts = 3

// clearWith calls remove until it succeeds, and reports what it has left. It fails only if the host doesn't answer or
// mustn't be changed: trouble with a pool never keeps a host in the fleet.
func (r *Runner) clearWith(
	ctx context.Context, h hypervisor.Host, remove func(context.Context) (left []string, err error),
) error {
	var failure error
	told := map[string]bool{}
	for attempt := 1; ; attempt++ {
		if ours, err := r.mayClear(ctx, h); err != nil || !ours {
			return err
		}
		if attempt > clearAttempts || hypervisor.TimedOut(failure) != "" {
			r.warn(fmt.Sprintf("Some of novaplan's things may stay on the host: %v. %s", failure, adviseRemovalByHand))
			return nil
		}
		var left []string
		left, failure = remove(ctx)
		for _, message := range left {
			if !told[message] { // Unlike warnings, notes that differ only in a name are all printed.
				r.log.Info(message)
				r.report(planner.Progress{Step: state.StepNote, Message: message})
			}
			told[message] = true
		}
		if failure == nil {
			return nil
		}
	}
}

// mayClear reports whether the host still has our claim. It never writes the claim, because a call that
// took effect late would claim the released host again.
func (r *Runner) mayClear(ctx context.Context, h hypervisor.Host) (bool, error) {
	claim, err := h.GetClaim(ctx)
	switch {
	case errors.Is(err, hypervisor.ErrNotFound):
		return false, nil
	case err != nil, claim.Cluster != r.cluster:
		return false, err
	case claim.Epoch > min(r.op.Epoch, r.env.Record.State().Epoch):
		return false, r.access().EnsureClaim(ctx, r.op.From, h) // It says whether the leader or the record is outdated.
	}
	return true, r.base.CheckLeader()
}

// isHostGone reports whether the host being released gave no answer and is written off.
func (r *Runner) isHostGone(err error) bool {
	return isSilent(err) && planner.WrittenOff(r.env.Record.State(), r.op.From)
}

func hasNoOwnDomains(ctx context.Context, r *Runner) (bool, error) {
	h, err := r.host(ctx, r.op.From)
	if err != nil {
		return false, err
	}
	domains, err := h.ListDomains(ctx)
	if r.isHostGone(err) {
		return true, nil
	}
	if isSilent(err) {
		return false, withRemedy(DeclareGone, fmt.Errorf(
			"%w; if it is off for good, run %s", err, advise.Command("takeover -host-gone %s", r.op.From)))
	}
	if err != nil {
		return false, err
	}
	for _, d := range domains {
		if d.Stamp != nil && d.Stamp.Cluster == r.cluster {
			return false, fmt.Errorf("%w: %s still has %s (%s)",
				ErrInvalid, r.hostName(r.op.From), d.Name, d.Stamp.Address)
		}
	}
	return true, nil
}
