package operation

import "context"

// claimSteps claim a host for this cluster, using libvirt's compare-and-set.
func claimSteps() []Step {
	return []Step{
		{Name: "claim", Does: "Define the claim, unless another cluster has one.",
			Do: func(ctx context.Context, r *Runner) error {
				_, err := r.claimedHost(ctx, r.op.To)
				return err
			}},
		{Name: "verify", Does: "Read the claim back.", Do: func(ctx context.Context, r *Runner) error {
			r.base.DoubtClaim(r.op.To)
			_, err := r.claimedHost(ctx, r.op.To)
			return err
		}},
	}
}
