package images

import (
	"context"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/spec"
)

// wantsSparseDigest reports whether a local image of s is to get a sparse digest. Guests and hosts know an image by its
// digest, so it keeps the kind that the record has for it, or else the SHA-256 that this machine remembers.
func (r *listReader) wantsSparseDigest(ctx context.Context, s *spec.Spec, image *spec.Image) bool {
	if !disk.MayBeSparse(*image) {
		return false
	}
	all, err := r.inForce()
	for _, isFormer := range []func(was spec.Image) bool{
		func(was spec.Image) bool { return was.Address == image.Address },
		func(was spec.Image) bool { return was.FileName() == image.FileName() },
		func(was spec.Image) bool { // Both its block and its file may have been renamed.
			return !slices.ContainsFunc(s.Images, func(i spec.Image) bool { return i.Address == was.Address })
		},
	} {
		at := slices.IndexFunc(all, isFormer)
		if at >= 0 && all[at].Content() != "" && !spec.IsStandIn(all[at].Content()) {
			return spec.IsSparseDigest(all[at].Content())
		}
	}
	if r.Store.KnownDigest(*image) != "" {
		return false
	}
	// A command that can't read the record is about to fail, and must not hash all holes first.
	return err != nil && disk.IsSparse(*image) || r.maySkipHoles(ctx, *image)
}

// maySkipHoles reports whether a file is worth a sparse digest, and the record takes one.
func (id *Identifier) maySkipHoles(ctx context.Context, file spec.Image) bool {
	if id.Level == nil || !disk.IsSparse(file) {
		return false
	}
	level, err := id.Level(ctx)
	return err == nil && state.State{Level: level}.TakesSparseDigests()
}

// digestOf returns a digest of a local file, and shows its progress if it has to be read.
func (id *Identifier) digestOf(ctx context.Context, file spec.Image, isSparse bool) (string, error) {
	progress, done := id.startProgress(fmt.Sprintf("Reading %s once, to compute its checksum", file.Location))
	defer done()
	if isSparse {
		return id.Store.SparseDigest(ctx, file, progress)
	}
	return id.Store.Digest(ctx, file, progress)
}
