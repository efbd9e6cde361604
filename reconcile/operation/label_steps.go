package operation

import (
	"context"
	"fmt"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// labelSnapshot writes the label of a new snapshot.
func labelSnapshot(ctx context.Context, r *Runner) error {
	if r.op.Snapshot == nil || r.snapshot == nil {
		return fmt.Errorf("%w: there is no copy of the disk of %s", ErrInvalid, r.inst.Address)
	}
	if r.op.Snapshot.IsForDownload() { // A rebuilt record must not take it for a snapshot to keep.
		return nil
	}
	return r.writeLabel(ctx, disk.HostPool(r.snapshot.Pool),
		SnapshotLabel(r.env.Record.State(), r.op.Took(r.snapshot, time.Now())))
}

// labelShelved writes the label of a shelved instance's images.
func labelShelved(ctx context.Context, r *Runner) error {
	if r.inst.IsVolumeBacked() && len(r.journal().DataDisks()) == 0 {
		return nil
	}
	st := r.env.Record.State()
	in, ok := r.instanceIn(st)
	if !ok || len(r.images) == 0 {
		return fmt.Errorf("%w: there are no images of %s", ErrInvalid, r.inst.Address)
	}
	return r.writeLabel(ctx, r.journal().ImagePool(), ShelvedLabel(st, st.ShelvedBy(&r.op, in, r.images, time.Now())))
}

func (r *Runner) writeLabel(ctx context.Context, pool hypervisor.Pool, l Label) error {
	h, err := r.storageHostFor(ctx, r.inst.Host, pool)
	if err != nil {
		return err
	}
	return l.Write(ctx, h, pool)
}

// labelVolume writes the label of a volume.
func labelVolume(ctx context.Context, r *Runner) error {
	v := *r.op.Volume
	v.Host = r.op.To
	h, err := r.storageHostFor(ctx, v.Host, disk.HostPool(v.Pool))
	if err != nil {
		return err
	}
	return VolumeLabel(r.env.Record.State(), &v).Write(ctx, h, disk.HostPool(v.Pool))
}

// labelReturning marks the images' label as Returning, before anything can write to the images or their copies. From
// then on the instance's domain identifies the newest disks.
func labelReturning(ctx context.Context, r *Runner) error {
	return r.withImageHost(ctx, func(h hypervisor.Host, s *state.Shelved) error {
		l := ShelvedLabel(r.env.Record.State(), s)
		l.Returning = true
		return l.Write(ctx, h, disk.HostPool(s.Pool))
	})
}

// deleteShelvedLabel deletes the label of an unshelved instance's images. If they are on another host and that fails,
// the next housekeeping deletes the label, because the images are in the trash by then.
func deleteShelvedLabel(ctx context.Context, r *Runner) error {
	if r.oldSideErr != nil { // It is marked as returning, so the domain outranks it.
		r.warn("the label of its images is not deleted: " + r.oldSideErr.Error())
		return nil
	}
	err := r.withImageHost(ctx, func(h hypervisor.Host, s *state.Shelved) error {
		return disk.DropLabels(ctx, h, disk.HostPool(s.Pool), Label{Shelved: s}.Files()[0])
	})
	if s, ok := r.recordedShelved(); err != nil && ok && !s.InReach(r.inst.Host) {
		r.log.Warn("the label of its images stays for now", "error", err)
		return nil
	}
	return err
}

// withImageHost calls do with a host that can reach the shelved instance's images, if it has any.
func (r *Runner) withImageHost(ctx context.Context, do func(hypervisor.Host, *state.Shelved) error) error {
	s, ok := r.recordedShelved()
	if !ok {
		return fmt.Errorf("%w: %s isn't shelved", ErrInvalid, r.op.Instance)
	}
	if len(s.Images) == 0 {
		return nil
	}
	h, err := r.imageHost(ctx, s)
	if err != nil {
		return err
	}
	return do(h, s)
}
