package operation

import (
	"context"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
)

// copyShelvedImagesSteps copy the images of a shelved instance to a second host, as an unshelve there would. The
// copies get no label, because that of the images names them.
func copyShelvedImagesSteps() []Step {
	return []Step{
		{Name: "copy", Does: "Copy the images to the destination, unless it has them.",
			Do: withShelved(copySecondSet), Undo: retireFiles},
		{Name: "verify", Does: "Read the destination's images back, and compare their checksums.",
			Do: withShelved(verifySecondSet)},
		{Name: "label", Does: "Name the copies in the label of the images.", Do: withShelved(labelSecondSet)},
	}
}

// withShelved passes a step the record's entry of the shelved instance.
func withShelved(do func(context.Context, *Runner, *state.Shelved) error) func(context.Context, *Runner) error {
	return func(ctx context.Context, r *Runner) error {
		s, ok := r.recordedShelved()
		if !ok || s.Instance.UUID != r.inst.UUID {
			return fmt.Errorf("%w: %s isn't shelved", ErrInvalid, r.op.Instance)
		}
		return do(ctx, r, s)
	}
}

func copySecondSet(ctx context.Context, r *Runner, s *state.Shelved) (err error) {
	if r.op.To != r.op.From {
		_, err = r.copyImagesToDisks(ctx, s)
	}
	return err
}

func verifySecondSet(ctx context.Context, r *Runner, s *state.Shelved) error {
	files := s.Sets()[0].Disks()
	if r.op.To != r.op.From {
		files = r.journal().ImageCopies(s, r.lastAttempt())
	}
	r.images = nil
	for i, d := range files {
		want := s.Images[i].Digest
		read, err := r.verifyCopy(ctx, r.journal().InPool(r.inst.Host, disk.NameOf(d.Path)), d, r.digestsLike(want))
		if err != nil {
			return err
		}
		if want != "" && read.Digest != want {
			return fmt.Errorf("%w: %s on %s has the checksum %s, not %s",
				ErrImage, d.Path, r.hostName(r.op.To), read.Digest, want)
		}
		r.images = append(r.images, read)
	}
	return nil
}

// labelSecondSet leaves the label to housekeeping if the source is gone. The copies are then all that is left.
func labelSecondSet(ctx context.Context, r *Runner, s *state.Shelved) error {
	h, err := r.imageHost(ctx, s)
	if err == nil {
		err = ShelvedLabel(r.env.Record.State(), s.WithImageCopies(&r.op, r.images)).Write(ctx, h, r.pool())
	}
	if err != nil && isUnanswered(err) {
		r.log.Warn("the label of its images doesn't name their replica yet", "error", err)
		return ctx.Err()
	}
	return err
}
