package operation

import (
	"context"
	"errors"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// isLimited reports whether the flavor's I/O limits apply to a disk. As in Nova, they don't to further volumes.
func isLimited(d state.Disk) bool {
	return d.Volume.Boot || !d.IsVolume() && d.Role != string(hypervisor.DiskConfig)
}

func limitsOf(inst *state.Instance, d state.Disk) hypervisor.IOLimits {
	if !isLimited(d) {
		return hypervisor.IOLimits{}
	}
	return hypervisor.IOLimits(inst.Setup.OrNone().IO)
}

func limitDisksStep() Step {
	return Step{
		Name: "limits", Does: "Give the disks of a running guest their new I/O limits.", Do: limitDisks,
		Is: func(_ context.Context, r *Runner) (bool, error) {
			before, err := r.recordedInstance()
			return err == nil && before.Setup.OrNone().IO == r.inst.Setup.OrNone().IO, err
		},
	}
}

func limitDisks(ctx context.Context, r *Runner) error {
	for _, d := range r.inst.Disks {
		if !isLimited(d) {
			continue
		}
		err := r.changeDomain(ctx, r.inst.Host, func(h hypervisor.Host) error {
			return h.LimitDisk(ctx, r.inst.UUID, d.Path, limitsOf(r.inst, d))
		})
		// A guest that is off or lacks the disk gets the limits from its definition.
		if err != nil && !errors.Is(err, hypervisor.ErrState) && !errors.Is(err, hypervisor.ErrNotFound) {
			return err
		}
	}
	return nil
}

func tuneStep() Step {
	return Step{
		Name: "tune", Does: "Give the vCPUs and NICs of a running guest their new limits.", Do: tuneDomain,
		Is: func(_ context.Context, r *Runner) (bool, error) {
			before, err := r.recordedInstance()
			return err == nil && before.Setup.OrNone().Tuning == r.inst.Setup.OrNone().Tuning, err
		},
	}
}

func tuneDomain(ctx context.Context, r *Runner) error {
	before, err := r.recordedInstance()
	if err != nil {
		return err
	}
	d, err := r.requireDomain(ctx)
	if err != nil || !d.Power.Active() {
		return err
	}
	h, err := r.claimedHost(ctx, r.inst.Host)
	if err != nil {
		return err
	}
	// ErrState counts as a failure here, because libvirt reports a host without cgroups in the same way.
	return h.TuneDomain(ctx, r.inst.UUID, d.MACs, before.Setup.OrNone().Tuning, r.inst.Setup.OrNone().Tuning)
}
