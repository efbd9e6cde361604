package operation

import (
	"context"
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// hotResizeSteps add vCPUs, memory and disk space to a running guest. These can't be taken back, so after a failure the
// record counts them as allocated, and a later resize continues from there.
func hotResizeSteps() []Step {
	return []Step{
		checkDomainStep(),
		{Name: "plug",
			Does: "Record the change, then hot-plug vCPUs and memory. A guest that has stopped gets them at " +
				"its next start.", Is: wasResized, Do: hotplugResources},
		{Name: "grow", Does: "Record the new disk sizes, then grow the disks online.", Is: wasResized, Do: growDisks},
		{Name: "define", Does: "Define the domain with its new size, for its next start.", Is: wasResized,
			Do: defineResized, Undo: redefineAsBefore, Committed: true},
		{Name: "stamp", Does: "Write the stamp into the running domain too.", Do: restampResized},
	}
}

func hotplugResources(ctx context.Context, r *Runner) error {
	p, err := r.power(ctx, r.inst.Host)
	if err != nil {
		return err
	}
	if !p.Active() {
		return r.checkNotSuspended(p)
	}
	if r.isCommitted(state.StepPlugRefused) {
		return fmt.Errorf("%w: %s has refused to give its guest more", ErrInvalid, r.hostName(r.inst.Host))
	}
	first := !r.isCommitted(state.StepPlug)
	if first {
		if err := r.commitStep(ctx, state.StepPlug); err != nil {
			return err
		}
	}
	size := r.resizedInstance().Nominal()
	err = r.changeDomain(ctx, r.inst.Host, func(h hypervisor.Host) error {
		return r.callOnMemory(ctx, h, func(ctx context.Context, uuid string) error {
			return h.GrowDomain(ctx, uuid, size.VCPUs, size.MemoryMiB)
		})
	})
	if err != nil && first && !isUnanswered(err) { // No earlier call can still take effect.
		return errors.Join(err, r.commitPlugRefused(ctx))
	}
	return err
}

// commitPlugRefused commits that the guest has not grown, if that is so. Otherwise the record would count resources
// that the guest never got.
func (r *Runner) commitPlugRefused(ctx context.Context) error {
	d, err := r.requireDomain(ctx)
	if err != nil || d.VCPUs > r.inst.Size.VCPUs || d.MemoryMiB > r.inst.Size.MemoryMiB {
		return nil // The guest may have got a part.
	}
	return r.commitStep(ctx, state.StepPlugRefused)
}

func restampResized(ctx context.Context, r *Runner) error {
	after := *r
	after.inst = r.resizedInstance()
	return restamp(ctx, &after)
}

// redefineAsBefore restores the old definition. The guest may be running, so it also writes the live stamp, which holds
// the generation.
func redefineAsBefore(ctx context.Context, r *Runner) error {
	if err := defineDomain(ctx, r); err != nil {
		return err
	}
	return restamp(ctx, r)
}
