package operation

import (
	"context"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Other tools change a domain's disks at any time, above all by external snapshots. The recorded file is then
// yesterday's. Two guards keep operations from treating it as the disk: every step that reads the domain checks it
// (Runner.watchesDisks), and so does every definition (Runner.checkDefinable).

// reliesOnRecordedDisks reports whether the steps that are still to come take the recorded files for the guest's disks.
// Once the domain is defined as the operation wants it, an overlay on its disks is left to the next plan.
func (r *Runner) reliesOnRecordedDisks(seq Sequence) bool {
	if slices.Contains([]state.Action{state.Create, state.Adopt, state.Forget, state.Pause}, r.op.Action) {
		return false
	}
	isDefined := r.op.Action != state.Migrate && (r.begun["define"] || r.isCommitted("define"))
	return !isDefined && !r.isPastFinalStep(seq.Steps)
}

// usesThroughOverlays reports whether uses holds for a domain's disks, or for the files below an external snapshot.
func (r *Runner) usesThroughOverlays(
	ctx context.Context, host spec.Address, d *hypervisor.Domain, uses func(*hypervisor.Domain) bool,
) (bool, error) {
	if uses(d) {
		return true, nil
	}
	if d.Next != nil && !slices.Equal(d.Next.Disks, d.Disks) { // The chains may be those of its next start.
		return false, nil
	}
	h, err := r.host(ctx, host)
	if err != nil {
		return false, err
	}
	backing, err := h.BackingFiles(ctx, d.UUID)
	deep := *d
	deep.Disks = slices.Concat(d.Disks, backing)
	return err == nil && uses(&deep), err
}

// checkDefinable fails if defining inst, on any host, would take the guest off the files that it has been writing to.
func (r *Runner) checkDefinable(ctx context.Context, inst *state.Instance) error {
	in, ok := r.instanceIn(r.env.Record.State())
	if !ok || r.op.Action == state.Create || mutant.RollBackSnapshot {
		return nil
	}
	for _, d := range inst.Disks {
		if r.op.Action == state.RecreateDomain && r.env.Record.State().IsBaseOn(inst.Host, d.Path) { // They come from its plan.
			return fmt.Errorf("%w: %s holds a snapshot now; plan again", hostwork.ErrOtherDisks, d.Path)
		}
	}
	if r.op.Kind.FromDead() && inst.Host != in.Host { // The dead host can't merge the layers on shared disks.
		shared := slices.DeleteFunc(slices.Clone(inst.Disks), func(d state.Disk) bool { return !inst.PoolOf(d).Shared })
		if err := r.guest().MergeLayersOn(ctx, inst.Host, shared); err != nil {
			return err
		}
	}
	if layers := in.LayersOn(in.Disks); len(layers) > 0 && !r.op.Kind.FromDead() {
		return fmt.Errorf("%w: %s is not merged into %s yet; plan again",
			hostwork.ErrOtherDisks, layers[0].Top, layers[0].Base)
	}
	d, err := r.findDomain(ctx, in.Host, max(in.Generation, inst.Generation))
	switch {
	case d != nil && d.Power == hypervisor.PowerSaved && r.op.Action.ExchangesDisks() && inst == r.inst &&
		!r.isCommitted("define") && !r.usesReplacements(d):
		return r.suspendedError()
	case d != nil:
		return r.guest().CheckDisksInUse(ctx, in.Host, d)
	case r.op.Kind.FromDead() && (err == nil || isSilent(err)),
		(r.op.Action == state.RecreateDomain || r.op.Recovery != nil && inst == r.inst) && err == nil:
		return r.checkNoOverlay(ctx, in, inst)
	}
	return err
}

// checkNoFormerDisk fails if the guest would boot from a file that it has given up. A definition that takes effect late
// brings such a file back.
func checkNoFormerDisk(ctx context.Context, r *Runner) error {
	st := r.env.Record.State()
	if r.inst.Generation == 1 || st.Trash.Len()+st.Snapshots.Len() == 0 {
		return nil
	}
	h, err := r.host(ctx, r.inst.Host)
	if err != nil {
		return err
	}
	d, err := h.GetDomain(ctx, r.inst.UUID)
	if err != nil || d.Power != hypervisor.PowerOff {
		return err
	}
	recorded, err := r.recordedInstance() // An undo starts it on these disks, not on those of the working copy.
	for _, file := range d.Disks {
		if !slices.ContainsFunc(r.inst.Disks, func(d state.Disk) bool { return d.Path == file }) && st.IsBaseOn(r.inst.Host, file) {
			return fmt.Errorf("%w: domain %s names %s, which holds a snapshot; plan again", ErrInvalid, d.Name, file)
		}
		if err == nil && isFormerFile(st, r.inst, file) && isFormerFile(st, recorded, file) {
			return fmt.Errorf("%w: domain %s names %s, which was replaced and is in the trash; plan again",
				ErrInvalid, d.Name, file)
		}
	}
	return err
}

// isFormerFile reports whether a file in the trash has held one of an instance's disks or volumes.
func isFormerFile(st state.State, in *state.Instance, file string) bool {
	isFile := func(d state.Disk) bool { return d.Path == file }
	if slices.ContainsFunc(in.Disks, isFile) {
		return false
	}
	for _, trash := range st.Trash.All() { // The entry of a volume doesn't name its guest.
		if in.IsOwnFile(file) && slices.ContainsFunc(trash.Files(), isFile) {
			return true
		}
	}
	return st.FormerDisk(in, []state.Disk{{Path: file}}) != ""
}
