package operation

import (
	"context"
	"fmt"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// labelSnapshot writes beside the copy of a disk what it is.
func labelSnapshot(ctx context.Context, j *Job) error {
	if j.op.Snapshot == nil || j.made == nil {
		return fmt.Errorf("%w: there is no copy of the disk of %s", ErrInvalid, j.inst.Address)
	}
	return j.label(ctx, j.pool(), SnapshotLabel(j.world.Record.State(), j.op.Took(j.made, time.Now())))
}

// labelShelved writes beside the images what they are of.
func labelShelved(ctx context.Context, j *Job) error {
	st := j.world.Record.State()
	in, ok := st.Instances.Get(string(j.op.Instance))
	if !ok || len(j.images) == 0 {
		return fmt.Errorf("%w: there are no images of %s", ErrInvalid, j.inst.Address)
	}
	return j.label(ctx, j.shelf(), ShelvedLabel(st, in.Shelving(j.op.Pool, j.images, time.Now())))
}

func (j *Job) label(ctx context.Context, pool hypervisor.Pool, l Label) error {
	h, err := j.storageIn(ctx, j.inst.Host, pool)
	if err != nil {
		return err
	}
	return l.Write(ctx, h, pool)
}

// labelVolume writes beside a volume what it is.
func labelVolume(ctx context.Context, j *Job) error {
	v := *j.op.Volume
	v.Host = j.op.To
	h, err := j.storageIn(ctx, v.Host, portPool(v.Pool))
	if err != nil {
		return err
	}
	return VolumeLabel(j.world.Record.State(), &v).Write(ctx, h, portPool(v.Pool))
}

// labelReturning writes beside the images that their instance comes back, before anything can write to them or to
// copies: from then on its domain says what is newest.
func labelReturning(ctx context.Context, j *Job) error {
	return j.atImages(ctx, func(h hypervisor.Host, s *state.Shelved) error {
		l := ShelvedLabel(j.world.Record.State(), s)
		l.Returning = true
		return l.Write(ctx, h, portPool(s.Pool))
	})
}

// unlabel deletes the label of images from which an instance came back. Where they are on another host that doesn't
// answer now, their label goes with the next housekeeping, for they are in the trash then.
func unlabel(ctx context.Context, j *Job) error {
	err := j.atImages(ctx, func(h hypervisor.Host, s *state.Shelved) error {
		return disk.DropLabels(ctx, h, portPool(s.Pool), Label{Shelved: s}.Files()[0])
	})
	if s, ok := j.world.Record.State().Shelved.Get(string(j.op.Instance)); err != nil && ok && !s.InReach(j.inst.Host) {
		j.log.Warn("the label of its images stays for now", "error", err)
		return nil
	}
	return err
}

// atImages does something where the images are of an instance that comes back.
func (j *Job) atImages(ctx context.Context, do func(hypervisor.Host, *state.Shelved) error) error {
	s, ok := j.world.Record.State().Shelved.Get(string(j.op.Instance))
	if !ok {
		return fmt.Errorf("%w: %s isn't shelved", ErrInvalid, j.op.Instance)
	}
	h, err := j.imageHost(ctx, s)
	if err != nil {
		return err
	}
	return do(h, s)
}
