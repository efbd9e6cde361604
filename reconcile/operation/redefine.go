package operation

import (
	"context"

	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// redefineSteps replace the domain's definition. A running guest keeps running and gets the new definition at its next
// start. Only its stamp, media, limits, shared CPUs and the networks of its NICs change immediately.
func redefineSteps() []Step {
	return []Step{
		checkDomainStep(),
		{Name: "define", Does: "Replace the persistent definition. If the host refuses, the old one remains.",
			Is: hasGeneration, Do: redefine},
		{Name: "stamp", Does: "Write the stamp into the running domain too.", Do: restamp},
		unlessOnlyAutostart(confineStep()),
		unlessOnlyAutostart(replugStep()),
		changeMediaStep(),
		limitDisksStep(),
		tuneStep(),
	}
}

// unlessOnlyAutostart skips a step if the operation only switches autostart, which leaves all edits as they are.
func unlessOnlyAutostart(s Step) Step {
	is := s.Is
	s.Is = func(ctx context.Context, r *Runner) (bool, error) {
		if plan.KeepsDefinition(&r.op) {
			return true, nil
		}
		return is(ctx, r)
	}
	return s
}

func hasGeneration(ctx context.Context, r *Runner) (bool, error) {
	d, err := r.requireDomain(ctx)
	return err == nil && (mutant.DropGeneration || d.Stamp.Generation == r.inst.Generation), err
}

func restamp(ctx context.Context, r *Runner) error {
	stamp, err := r.stamp(r.inst)
	if err != nil {
		return err
	}
	return r.changeDomain(ctx, r.inst.Host, func(h hypervisor.Host) error {
		return h.SetStamp(ctx, r.inst.UUID, stamp)
	})
}
