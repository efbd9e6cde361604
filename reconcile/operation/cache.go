package operation

import (
	"context"
	"fmt"
	"path"

	"github.com/novaplan/novaplan/cluster/state"
)

// cacheSteps keep an image ready where nothing is built from it yet. Nothing undoes them: what was brought is found by
// the next who wants it, and what was brought in part is made good or given up then.
func cacheSteps() []Step {
	return []Step{{Name: "image", Does: "Bring the image into the host's pool, once.", Do: cacheImage}}
}

func cacheImage(ctx context.Context, j *Job) error {
	image := j.wantedImage(j.op.Image)
	if image == nil {
		return fmt.Errorf("%w: %s is not in the spec any more", ErrInvalid, j.op.Image)
	}
	pool := portPool(j.op.Pool)
	h, err := j.storageIn(ctx, j.op.To, pool)
	if err != nil {
		return err
	}
	got, err := j.world.Images.EnsureImage(ctx, h, pool, j.known(*image), j.transfer("image "+image.Name))
	if err != nil {
		return err
	}
	j.cached = &state.CachedImage{Host: j.op.To, Pool: j.op.Pool, Volume: path.Base(got.Path),
		Image: image.Address, Source: image.Location, Checksum: image.Checksum}
	if j.world.Record.State().Level >= state.LevelContent {
		j.cached.Digest = got.Digest
	}
	return nil
}
