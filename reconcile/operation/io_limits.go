package operation

import (
	"context"
	"errors"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// limitsOf returns the I/O limits of a disk. As in Nova, those of the flavor don't apply to further volumes.
func limitsOf(inst *state.Instance, d state.Disk) hypervisor.IOLimits {
	switch {
	case d.IsVolume() && !d.Volume.Boot:
		limits, _ := inst.Setup.LimitsOf(d.Volume.Address)
		return hypervisor.IOLimits(limits)
	case d.Role == string(hypervisor.DiskConfig):
		return hypervisor.IOLimits{}
	}
	return hypervisor.IOLimits(inst.Setup.OrNone().IO)
}

// disksWithNewLimits returns the disks whose limits aren't the recorded ones.
func (r *Runner) disksWithNewLimits() ([]state.Disk, error) {
	before, err := r.recordedInstance()
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(r.inst.Disks), func(d state.Disk) bool {
		return limitsOf(before, d) == limitsOf(r.inst, d)
	}), nil
}

func limitDisksStep() Step {
	return Step{
		Name: "limits", Does: "Give the disks of a running guest their new I/O limits.", Do: limitDisks,
		Is: func(_ context.Context, r *Runner) (bool, error) {
			disks, err := r.disksWithNewLimits()
			return err == nil && len(disks) == 0, err
		},
	}
}

func limitDisks(ctx context.Context, r *Runner) error {
	disks, err := r.disksWithNewLimits()
	for _, d := range disks {
		err := r.changeDomain(ctx, r.inst.Host, func(h hypervisor.Host) error {
			return h.LimitDisk(ctx, r.inst.UUID, d.Path, limitsOf(r.inst, d))
		})
		// A guest that is off or lacks the disk gets the limits from its definition.
		if err != nil && !errors.Is(err, hypervisor.ErrState) && !errors.Is(err, hypervisor.ErrNotFound) {
			return err
		}
	}
	return err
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
