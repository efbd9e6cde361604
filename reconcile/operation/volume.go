package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// createVolumeSteps create a volume. An existing file of its name may hold data from before the record was lost, so
// only one that was seen to be missing enters the journal.
func createVolumeSteps() []Step {
	return []Step{
		{Name: "make", Does: "Create the volume's file unless it exists.", Do: createVolume, Undo: retireFiles},
		{Name: "label", Does: "Write the label that identifies the file if the record is lost.", Do: labelVolume},
	}
}

// undeleteVolumeSteps restore a volume from the trash. It stays there until the operation finishes.
func undeleteVolumeSteps() []Step {
	return []Step{
		{Name: "file", Does: "Check that the volume's file exists.", Is: volumeExists, Do: failVolumeMissing},
		{Name: "label", Does: "Write the label that identifies the file if the record is lost.", Do: labelVolume},
	}
}

// deleteVolumeSteps only check that the volume is unused. The record moves it to the trash, and housekeeping deletes
// it.
func deleteVolumeSteps() []Step {
	return []Step{{Name: "unused", Does: "Verify that no domain uses the volume.", Do: checkVolumeUnused}}
}

func growVolumeSteps() []Step {
	return []Step{
		{Name: "grow", Does: "Grow the file, through the hypervisor if the guest is running. Write the request ID " +
			"into the domain's stamp.", Is: hasGrown, Do: growVolume},
	}
}

// attachSteps attach a volume to an instance, hot-plugging it if the guest is running. The definition changes
// afterwards, so that a refusal leaves everything as it was.
func attachSteps() []Step {
	return []Step{
		checkDomainStep(),
		notSuspendedStep(),
		secondHostStep(),
		{Name: "plug", Does: "Hot-plug the volume if the guest is running.", Is: isPlugged, Do: plugVolume,
			Undo: undoPlug},
		{Name: "define", Does: "Add the volume to the domain's definition.", Is: hasGeneration, Do: defineDomain},
		{Name: "stamp", Does: "Write the stamp into the running domain too.", Do: restamp},
	}
}

func detachSteps() []Step {
	return []Step{
		checkDomainStep(),
		notSuspendedStep(),
		{Name: "unplug", Does: "Ask a running guest to release the volume, and repeat until it does.", Is: isUnplugged,
			Do: unplugVolume},
		{Name: "define", Does: "Remove the volume from the domain's definition.", Is: hasGeneration, Do: defineDomain},
		{Name: "stamp", Does: "Write the stamp into the running domain too.", Do: restamp},
	}
}

// notSuspendedStep fails for a guest that was suspended since the plan. It would resume with the devices that it had.
// An attach that was interrupted goes on, because these may include its volume.
func notSuspendedStep() Step {
	return Step{Name: "awake", Does: "Verify that the guest is not suspended.", Do: doNothing,
		Is: func(ctx context.Context, r *Runner) (bool, error) {
			p, err := r.power(ctx, r.inst.Host)
			if err == nil && !(r.resumed && r.op.Action == state.Attach) {
				err = r.checkNotSuspended(p)
			}
			return err == nil, err
		}}
}

// checkNotSuspended fails if a new definition wouldn't reach the guest, because its managed save has the old one.
func (r *Runner) checkNotSuspended(p hypervisor.Power) error {
	if p == hypervisor.PowerSaved {
		return fmt.Errorf("%w: %s is suspended, and resumes with the devices that it had; resume it with %s, or "+
			"with state = \"running\" if its block says otherwise, and apply again",
			ErrInvalid, r.inst.Address, advise.Command("start %s", r.inst.Address))
	}
	return nil
}

func createVolume(ctx context.Context, r *Runner) error {
	v := r.op.Volume
	exists, err := volumeExists(ctx, r)
	if err == nil && !exists {
		err = r.commitOnce(ctx, state.StepFilling+disk.NameOf(v.Path))
	}
	if err != nil {
		return err
	}
	h, err := r.storageHostFor(ctx, r.op.To, disk.HostPool(v.Pool))
	if err != nil {
		return err
	}
	made, err := disk.EnsureVolume(ctx, h, disk.HostPool(v.Pool),
		disk.Volume{Name: disk.NameOf(v.Path), Format: v.Format, Bytes: v.Bytes})
	r.warnIfExposed(made)
	return err
}

func volumeExists(ctx context.Context, r *Runner) (bool, error) {
	v := r.op.Volume
	return r.fileExists(ctx, disk.At(r.op.To, v.Pool, v.Path))
}

func failVolumeMissing(_ context.Context, r *Runner) error {
	v := r.op.Volume
	return fmt.Errorf("%w: %s is missing on %s, it can't come back; %s",
		ErrInvalid, v.Path, r.hostName(r.op.To), r.adviseLostTrash(v.Address))
}

func hasGrown(ctx context.Context, r *Runner) (bool, error) {
	v := r.op.Volume
	h, err := r.storageHostFor(ctx, r.volumeHost(), disk.HostPool(v.Pool))
	if err != nil {
		return false, err
	}
	got, err := disk.At(r.volumeHost(), v.Pool, v.Path).Get(ctx, h)
	return err == nil && got.Bytes >= v.Bytes && v.Pool.Traits().Grows, err // See growOnline.
}

// volumeHost returns the host through which to reach the volume. For an attached volume that is its instance's current
// host.
func (r *Runner) volumeHost() spec.Address {
	if r.inst != nil {
		return r.inst.Host
	}
	return r.op.From
}

func growVolume(ctx context.Context, r *Runner) error {
	v := r.op.Volume
	h, err := r.storageHostFor(ctx, r.volumeHost(), disk.HostPool(v.Pool))
	if err != nil {
		return err
	}
	if r.inst != nil {
		d, err := r.requireDomain(ctx)
		if err != nil {
			return err
		}
		if err := r.stampRequest(ctx, d); err != nil {
			return err
		}
		if d.Power.Active() {
			return r.growOnline(ctx, h, disk.At(r.inst.Host, v.Pool, v.Path), v.Path, v.Bytes)
		}
	}
	return disk.At(r.volumeHost(), v.Pool, v.Path).Grow(ctx, h, v.Bytes)
}

// attachmentState reports whether the domain is active and whether it has the volume.
func (r *Runner) attachmentState(ctx context.Context) (runs, has bool, err error) {
	d, err := r.requireDomain(ctx)
	if err == nil && r.op.Action == state.Detach { // It may be suspended while it is asked to release the volume.
		err = r.checkNotSuspended(d.Power)
	}
	if err != nil {
		return false, false, err
	}
	return d.Power.Active(), slices.Contains(d.Disks, r.op.Volume.Path), nil
}

func isPlugged(ctx context.Context, r *Runner) (bool, error) {
	runs, has, err := r.attachmentState(ctx)
	return err == nil && (!runs || has), err
}

func isUnplugged(ctx context.Context, r *Runner) (bool, error) {
	runs, has, err := r.attachmentState(ctx)
	return err == nil && !(runs && has), err
}

func plugVolume(ctx context.Context, r *Runner) error {
	disks := r.domainDisks(r.inst)
	i := slices.IndexFunc(disks, func(d hypervisor.Disk) bool { return d.Path == r.op.Volume.Path })
	if i < 0 {
		return fmt.Errorf("%w: %s has no path", ErrInvalid, r.op.Volume.Address)
	}
	h, err := r.storageHostFor(ctx, r.inst.Host, disk.HostPool(r.op.Volume.Pool))
	if err != nil {
		return err
	}
	if err := r.checkSoleWriter(ctx, r.inst.Host, disks[i].Path); err != nil {
		return err
	}
	err = h.AttachDisk(ctx, r.inst.UUID, disks[i])
	if r.resumed || errors.Is(err, hypervisor.ErrUnknown) {
		if err := r.commitOnce(ctx, state.StepUnanswered); err != nil {
			return err
		}
	}
	if errors.Is(err, hypervisor.ErrExists) || errors.Is(err, hypervisor.ErrState) {
		return nil
	}
	return err
}

// undoPlug returns errArrived for a paused guest with the volume. It can't release a disk, and nothing would resume it
// while the operation is open.
func undoPlug(ctx context.Context, r *Runner) error {
	d, err := r.requireDomain(ctx)
	if err != nil {
		return err
	}
	if d.Power == hypervisor.PowerPaused && slices.Contains(d.Disks, r.op.Volume.Path) {
		return errArrived
	}
	return unplugVolume(ctx, r)
}

// unplugVolume repeats the request until the guest has released the disk. It fails if the guest doesn't, because the
// guest may still write to it.
func unplugVolume(ctx context.Context, r *Runner) error {
	began := time.Now()
	var asked time.Time
	for {
		if gone, err := isUnplugged(ctx, r); err != nil || gone {
			return err
		}
		if r.op.WhileOff {
			return r.startedMeanwhileError()
		}
		if time.Since(began) > max(r.shutdownTimeout(), r.times.Off) {
			return fmt.Errorf("the guest doesn't let go of %s within its shutdown_timeout: "+
				"is it mounted or still booting? It keeps it", r.op.Volume.Address)
		}
		if time.Since(asked) >= r.times.Resend {
			err := r.changeDomain(ctx, r.inst.Host, func(h hypervisor.Host) error {
				return h.DetachDisk(ctx, r.inst.UUID, r.op.Volume.Path)
			})
			if err != nil && !errors.Is(err, hypervisor.ErrNotFound) && !errors.Is(err, hypervisor.ErrRefused) {
				return err // ErrRefused is tolerated because it also means that a request is pending.
			}
			asked = time.Now()
		}
		if err := r.access().Wait(ctx, r.pollInterval(began)); err != nil {
			return err
		}
	}
}
