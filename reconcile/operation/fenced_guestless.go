package operation

import (
	"cmp"
	"context"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
)

// endGuestlessIfFenced ends an operation on a host, an image or a detached volume, if the host on which it works is
// fenced and doesn't answer. A volume that was moving there stays at its source, since no guest has had the copy.
func (r *Runner) endGuestlessIfFenced(ctx context.Context, seq Sequence) (Outcome, bool) {
	host, v := cmp.Or(r.op.To, r.op.From), r.op.Volume
	if r.inst != nil && r.op.Action != state.MoveDisks || r.op.Instance != "" || !r.isFenced(host) {
		return Outcome{}, false
	}
	h, err := r.host(ctx, host)
	if err == nil {
		_, err = h.GetClaim(ctx)
	}
	if !isSilent(err) {
		return Outcome{}, false
	}
	cause := fmt.Errorf("%s is marked as fenced: %w", r.hostName(host), err)
	switch {
	case v != nil && v.Pool.Shared && !v.Pool.Traits().Locks && !r.env.Record.State().IsPoweredOff(host):
		return Outcome{End: Parked, Err: fmt.Errorf("%w; %s", cause, state.AdvisePowerOff(r.hostName(host)))}, true
	case r.op.Action == state.MoveDisks:
		if r.isCommitted(stepDecided) { // The copy is complete, and may be all that is left of the volume.
			if exists, err := r.fileExists(ctx, r.refOf(r.inst.Host, r.inst.Disks[0])); err != nil || !exists {
				return Outcome{End: Parked, Err: withRemedy(ReviveHost, fmt.Errorf(
					"%w; the volume's old file can't be read either, so bring that host back", cause))}, true
			}
		}
		return Outcome{End: Undone, Err: cause, Left: r.strandedDisks(host)}, true
	case r.isPastFinalStep(seq.Steps): // Housekeeping writes the label.
		if err := r.stopRevoking(ctx); err != nil {
			return Outcome{End: Lost, Err: err}, true
		}
		return Outcome{End: Complete}, true
	}
	for _, f := range r.journal().Files() {
		if err := r.abandonFile(ctx, f, cause, cause.Error()); err != nil {
			return Outcome{End: Lost, Err: err}, true
		}
	}
	return Outcome{End: Undone, Err: cause}, true
}
