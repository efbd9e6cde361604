package operation

import (
	"context"
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// hotResizeSteps give a guest more of what it has while it runs. What it was given can't be taken away from it: when
// this fails, the record counts it, and a later resize goes on from there.
func hotResizeSteps() []Step {
	return []Step{
		look(),
		{Name: "plug",
			Does: "Plug in vCPUs and memory, having committed that. A guest that went off has them from its " +
				"next start.", Is: resizedOnce, Do: plugMore},
		{Name: "grow", Does: "Grow disks under the guest, having committed that.", Is: resizedOnce, Do: growDisks},
		{Name: "define", Does: "Define it with its new size for its next start, and commit that.", Is: resizedOnce,
			Do: defineResized, Undo: redefineAsBefore, Committed: true},
		{Name: "stamp", Does: "Write the stamp into the running domain too.", Do: restampResized},
	}
}

func plugMore(ctx context.Context, j *Job) error {
	off, err := isOff(ctx, j)
	if err != nil || off {
		return err
	}
	if j.did(state.StepPlugRefused) {
		return fmt.Errorf("%w: %s has refused to give its guest more", ErrInvalid, j.hostName(j.inst.Host))
	}
	first := !j.did(state.StepPlug)
	if first {
		if err := j.record(ctx, state.StepPlug); err != nil {
			return err
		}
	}
	size := j.resized().Nominal()
	err = j.act(ctx, j.inst.Host, func(h hypervisor.Host) error {
		return h.GrowDomain(ctx, j.inst.UUID, size.VCPUs, size.MemoryMiB)
	})
	if err != nil && first && !silent(err) { // nothing was asked for before that may still come
		return errors.Join(err, j.noteRefused(ctx))
	}
	return err
}

// noteRefused commits that a guest has no more than before, if so: else it would be counted with what it never got.
func (j *Job) noteRefused(ctx context.Context) error {
	d, err := j.here(ctx)
	if err != nil || d.VCPUs > j.inst.Size.VCPUs || d.MemoryMiB > j.inst.Size.MemoryMiB {
		return nil // it may have some of it
	}
	return j.record(ctx, state.StepPlugRefused)
}

func restampResized(ctx context.Context, j *Job) error {
	after := *j
	after.inst = j.resized()
	return restamp(ctx, &after)
}

// redefineAsBefore is define for a guest that may run: its stamp says the generation too.
func redefineAsBefore(ctx context.Context, j *Job) error {
	if err := define(ctx, j); err != nil {
		return err
	}
	return restamp(ctx, j)
}
