package operation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// resizeSteps shut a guest down and resize it on its host. After a failure it runs again with its old size, except that
// disks which have grown stay larger.
func resizeSteps() []Step {
	return []Step{
		checkDomainStep(),
		{Name: "was-on", Does: "Record whether the guest is running, so that it is restarted even after a failure.",
			Record: commitWasOnIfPlanned, Do: doNothing, Undo: restartIfWasOn},
		shutdownStep(wasStopped),
		committedCutStep(),
		{Name: "grow", Does: "Record the new disk sizes, then grow existing disks and create added ones.",
			Is: wasResized, Do: growDisks, Undo: retireFiles},
		{Name: "define", Does: "Define the domain with its new size.", Is: wasResized, Do: applyNewSize,
			Undo: restoreOldSize, Committed: true},
		{Name: "start", Does: "Verify leadership and start the guest if it was running.", Is: isRestarted,
			Do: startGuest, Undo: stopResized},
		{Name: "verify", Does: "Verify that the guest is running.", Is: isRestarted, Do: verifyRunning},
		healthyStep(),
	}
}

// commitWasOnIfPlanned is commitWasOn, but fails if the guest is running although the plan announced no interruption,
// or was suspended since. After the step "cut", going on interrupts nothing.
func commitWasOnIfPlanned(ctx context.Context, r *Runner) error {
	if r.isCommitted("cut") {
		return commitWasOn(ctx, r)
	}
	p, err := r.power(ctx, r.inst.Host)
	if err == nil && r.changesHardware() {
		err = r.checkNotSuspended(p)
	}
	if err != nil {
		return err
	}
	if !p.Active() || r.op.Block != "" || r.isCommitted("was-on") {
		return commitWasOn(ctx, r)
	}
	return fmt.Errorf("%w: %s was off when this was planned, and runs now", ErrInvalid, r.inst.Address)
}

func wasResized(_ context.Context, r *Runner) (bool, error) { return r.isCommitted("define"), nil }

// isRestarted reports whether the guest is running, or was off before.
func isRestarted(ctx context.Context, r *Runner) (bool, error) {
	if !r.isCommitted("was-on") {
		return true, nil
	}
	return hasPower(hypervisor.PowerRunning)(ctx, r)
}

// stopResized stops the guest if it may have started with the new size.
func stopResized(ctx context.Context, r *Runner) error {
	if !r.isCommitted("define") {
		return nil
	}
	return r.stopForUndo(ctx)
}

// stopForUndo stops the guest. If somebody has started it, the end of the undo starts it again.
func (r *Runner) stopForUndo(ctx context.Context) error {
	if err := commitWasOn(ctx, r); err != nil {
		return err
	}
	if err := r.shutdown(ctx); err != nil {
		return err
	}
	if may, err := r.mayCutPower(ctx); !may {
		return err
	}
	return r.destroyDomain(ctx, r.inst.Host, r.inst.Generation)
}

func growDisks(ctx context.Context, r *Runner) error {
	if r.journal().NeedsNewDisks() && len(r.journal().Attempts()) == 0 {
		if err := r.beginAttempt(ctx); err != nil {
			return err
		}
	}
	for _, d := range r.resizedInstance().Disks {
		if d.Role == string(hypervisor.DiskConfig) || d.IsVolume() || d.Role == state.DiskData || d.Borrowed {
			continue
		}
		if err := r.growDisk(ctx, d); err != nil {
			return fmt.Errorf("disk %s: %w", disk.NameOf(d.Path), err)
		}
	}
	return nil
}

// growDisk grows a disk to the size of d, or creates it if the instance didn't have it.
func (r *Runner) growDisk(ctx context.Context, d state.Disk) error {
	if r.isAddedDisk(d) {
		return r.ensureVolume(ctx, d, Image{})
	}
	at := r.refOf(r.inst.Host, d)
	h, err := r.storageHostFor(ctx, at.Host, at.Pool)
	if err != nil {
		return err
	}
	seen, err := at.Get(ctx, h)
	v := disk.Unmask(seen, d.Format)
	mustTellGuest := r.op.Kind == state.Hot && !disk.TraitsOf(at.Pool).Grows && !slices.Contains(r.inst.Disks, d)
	if err != nil || v.Bytes > d.Bytes-mib && !mustTellGuest { // Sizes are recorded in whole MiB.
		return err
	}
	if seen.Format != v.Format && r.op.Kind != state.Hot {
		return fmt.Errorf("%w: libvirt takes this raw disk for %s; grow it with `truncate`", ErrInvalid, seen.Format)
	}
	off, err := isOff(ctx, r)
	if err == nil && !off && r.op.Kind != state.Hot {
		err = r.startedMeanwhileError()
	}
	if err == nil && !disk.TraitsOf(at.Pool).Grows { // The record must not count a size that the disk can't get.
		err = at.Grow(ctx, h, d.Bytes)
	}
	if err == nil {
		err = r.commitOnce(ctx, state.StepGrow)
	}
	if err != nil {
		return err
	}
	if !off {
		return r.growOnline(ctx, h, at, d.Path, d.Bytes)
	}
	return at.Grow(ctx, h, d.Bytes)
}

// growOnline grows the disk that a running guest has under a path. Where disks don't grow, an administrator has
// extended it, and the guest only learns of that.
func (r *Runner) growOnline(ctx context.Context, h hypervisor.Host, at disk.Ref, path string, bytes int64) error {
	if !disk.TraitsOf(at.Pool).Grows {
		v, err := at.Get(ctx, h)
		if err != nil {
			return err
		}
		if v.Bytes < bytes {
			return at.Grow(ctx, h, bytes)
		}
		bytes = v.Bytes
	}
	return h.ResizeDisk(ctx, r.inst.UUID, path, bytes)
}

// resizedInstance returns the instance with its new size.
func (r *Runner) resizedInstance() *state.Instance {
	inst := *r.inst
	inst.Size, inst.Spare, inst.Flavor, inst.Kept, inst.Reverted = r.op.Size, r.op.Spare, r.op.Flavor,
		r.revertPoint(), nil
	inst.Disks, inst.Assignment = slices.Clone(inst.Disks), r.op.Assignment
	for _, want := range r.journal().WantedDiskSizes() {
		at := slices.IndexFunc(inst.Disks, func(d state.Disk) bool { return d.Role == string(want.Role) })
		switch {
		case at >= 0 && want.MiB*mib-inst.Disks[at].Bytes >= mib:
			inst.Disks[at].Bytes = want.MiB * mib
		case at < 0 && want.MiB > 0 && len(r.journal().Attempts()) > 0:
			added := r.journal().AttemptDisk(want.Role, r.lastAttempt(), want.MiB*mib)
			inst.Disks = slices.Insert(inst.Disks, configDriveIndex(inst.Disks), added)
		}
	}
	return &inst
}

// configDriveIndex returns the index of the config drive, or len(disks). Adding a disk there preserves the positions of
// the disks before it.
func configDriveIndex(disks []state.Disk) int {
	if at := slices.IndexFunc(disks, func(d state.Disk) bool {
		return d.Role == string(hypervisor.DiskConfig)
	}); at >= 0 {
		return at
	}
	return len(disks)
}

func defineResized(ctx context.Context, r *Runner) error {
	after := *r
	after.inst = r.resizedInstance()
	return defineDomain(ctx, &after)
}

// applyNewSize defines the domain, and fails if the guest was started or suspended before that, and so has its old
// hardware.
func applyNewSize(ctx context.Context, r *Runner) error {
	if err := defineResized(ctx, r); err != nil {
		return err
	}
	d, err := r.requireDomain(ctx)
	if err == nil && d.Power == hypervisor.PowerSaved && r.resumed && r.changesHardware() {
		d, err = r.resumeToSeeSize(ctx)
	}
	switch {
	case err != nil || !r.changesHardware():
		return err
	case d.Power.Active() && !r.hasNewSize(d):
		return r.startedMeanwhileError()
	}
	return r.checkNotSuspended(d.Power)
}

// resumeToSeeSize resumes a guest that may have been started with the new size. Only the running guest shows what it
// has. If it stays suspended, an undo could take an added disk away from under its saved memory.
func (r *Runner) resumeToSeeSize(ctx context.Context) (*hypervisor.Domain, error) {
	refused := r.startDomain(ctx)
	if isUnanswered(refused) || errors.Is(refused, ErrLost) {
		return nil, refused
	}
	d, err := r.requireDomain(ctx)
	if err == nil && d.Power == hypervisor.PowerSaved && r.journal().NeedsNewDisks() {
		return nil, fmt.Errorf("%w: it may have the added disk, and is still suspended (%w); resume it on %s with "+
			"`virsh start %[4]s`, or discard its memory with `virsh managedsave-remove %[4]s`",
			ErrFrozen, cmp.Or(refused, errors.New("it was saved again after its start")), r.hostName(r.inst.Host), r.inst.UUID)
	}
	return d, cmp.Or(err, refused)
}

func (r *Runner) startedMeanwhileError() error {
	return fmt.Errorf("%w: %s runs again: somebody else has started it", ErrInvalid, r.inst.Address)
}

// restoreOldSize restores the old definition, and then stops a guest that was started with the new one. In that order,
// no later start gets the new size.
func restoreOldSize(ctx context.Context, r *Runner) error {
	if err := defineDomain(ctx, r); err != nil {
		return err
	}
	d, err := r.requireDomain(ctx)
	mayHaveNewSize := r.isCommitted("cut") && r.changesHardware() && (r.resumed || r.isCommitted("define"))
	if err == nil && d.Power == hypervisor.PowerSaved && mayHaveNewSize {
		d, err = r.resumeToSeeSize(ctx)
	}
	switch {
	case d != nil && d.Power == hypervisor.PowerSaved: // It has no added disk, so a refusal holds up nothing.
		return nil
	case err != nil || !d.Power.Active():
		return err
	case r.isCommitted("cut") && r.hasNewSize(d): // Without a cut, it has that size from a failed hot resize.
		return r.stopForUndo(ctx)
	}
	return restamp(ctx, r) // A definition doesn't change the stamp of a running guest.
}

// changesHardware reports whether the resize may do more than grow existing disks.
func (r *Runner) changesHardware() bool {
	was, now := r.inst.Nominal(), r.resizedInstance().Nominal()
	return was.VCPUs != now.VCPUs || was.MemoryMiB != now.MemoryMiB || r.journal().NeedsNewDisks() ||
		r.inst.Assignment != nil || r.op.Assignment != nil
}

// hasNewSize reports whether a domain has the vCPUs, the memory or a disk that only the resize gives it.
func (r *Runner) hasNewSize(d *hypervisor.Domain) bool {
	resized := r.resizedInstance()
	was, now := r.inst.Nominal(), resized.Nominal()
	return d.VCPUs == now.VCPUs && d.VCPUs != was.VCPUs ||
		d.MemoryMiB == now.MemoryMiB && d.MemoryMiB != was.MemoryMiB ||
		slices.ContainsFunc(resized.Disks, func(x state.Disk) bool {
			return r.isAddedDisk(x) && slices.Contains(d.Disks, x.Path)
		})
}

func (r *Runner) isAddedDisk(d state.Disk) bool {
	return !slices.ContainsFunc(r.inst.Disks, func(had state.Disk) bool { return had.Path == d.Path })
}
