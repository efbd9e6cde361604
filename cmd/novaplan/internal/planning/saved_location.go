package planning

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/images"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
)

// noServerError is the error for applying a server's plan without naming a server.
func (f *planFile) noServerError(path string) error {
	return &wire.Error{
		Code: wire.CodeInvalid,
		Message: fmt.Sprintf("%s was made with the server of fleet %q (cluster %s), and none is named here",
			path, f.Fleet, f.Cluster),
		Detail: []string{
			fmt.Sprintf("Name it with -addr or %s, or log in to it. The plan needs no folder: it runs there.",
				connect.EnvAddr),
		},
	}
}

// findDir finds the folder with the plan's record. It tries the original folder and, in case that was renamed or
// copied, the working directory and the plan file's folder.
func (f *planFile) findDir(ctx context.Context, path string) (string, error) {
	candidates := []string{f.Dir}
	for _, dir := range []string{".", filepath.Dir(path)} {
		if abs, err := filepath.Abs(dir); err == nil && !slices.Contains(candidates, abs) &&
			cluster.Exists(f.recordDir(abs)) {
			candidates = append(candidates, abs)
		}
	}
	if _, err := os.Stat(f.Dir); err == nil && len(candidates) == 1 {
		return f.Dir, nil
	}
	other := ""
	for _, dir := range candidates {
		switch is, err := f.matchesDir(ctx, dir); {
		case err != nil:
			return "", err
		case is:
			return dir, nil
		case other == "" && cluster.Exists(f.recordDir(dir)):
			other = dir
		}
	}
	if other != "" {
		return other, nil // OpenSaved reports the cluster mismatch.
	}
	_, err := os.Stat(f.Dir)
	if err == nil {
		err = errors.New("its record is gone")
	}
	where := "the folder"
	if here, _ := os.Hostname(); f.Machine != "" && f.Machine != here {
		where = "machine " + f.Machine
	}
	return "", &wire.Error{
		Code: wire.CodeInvalid, Message: fmt.Sprintf("%s was made for the spec in %s, which can't be reached: %v",
			path, f.Dir, render.WithoutPath(err)),
		Detail: []string{
			fmt.Sprintf("The record of fleet %q is beside that spec, and the plan works only with it: "+
				"go to %s and run novaplan apply with this file there.", f.Fleet, where),
			"A plan that was made with a server (-addr) can be applied from anywhere.",
		},
	}
}

func (f *planFile) recordDir(dir string) string {
	return connect.Location{Dir: dir, Simulate: f.Simulate}.RecordDir()
}

// matchesDir reports whether dir has the plan's record. If there is no record yet, or it cannot be read now, only the
// original folder matches.
func (f *planFile) matchesDir(ctx context.Context, dir string) (bool, error) {
	st, err := cluster.ReadOnly(ctx, f.recordDir(dir))
	var locked *cluster.LockedError
	switch {
	case errors.As(err, &locked):
		return dir == f.Dir, nil
	case errors.Is(err, cluster.ErrNoRecord), errors.Is(err, fs.ErrNotExist):
		_, err := os.Stat(dir)
		return f.Plan.Base == 0 && dir == f.Dir && err == nil, nil
	case ctx.Err() != nil:
		return false, ctx.Err()
	case err != nil:
		return dir == f.Dir, nil // Opening the record will report the error.
	}
	return st.ClusterID == f.Cluster, nil
}

// checkImagesExist fails if a local image that the plan uploads is missing, since a plan file holds only digests. It
// leaves plans for servers to UploadImages.
func (p *Proposal) checkImagesExist(path string) error {
	if p.Location.Simulate || p.Location.Server != nil {
		return nil
	}
	for _, source := range images.ExamineSources(p.Spec, p.Plan, p.Location.Mode()) {
		if source.Err != nil {
			return &wire.Error{Code: wire.CodeNotFound, Message: source.Refusal().Summary,
				Detail: []string{"A plan holds no disks. Put the file back as it was, or plan again."}}
		}
	}
	needed := images.Needed(p.Spec, p.Plan)
	for i := range p.Plan.Changes {
		ch := &p.Plan.Changes[i]
		for k := range p.Spec.Images {
			image := &p.Spec.Images[k]
			if ch.Action != "upload" || ch.Address != string(image.Address) || !images.IsLocal(image) ||
				!needed[image.Address] {
				continue
			}
			if _, err := os.Stat(image.Location); err != nil {
				digest := image.Checksum
				if digest == "" {
					digest = "no checksum in the spec"
				}
				return &wire.Error{
					Code: wire.CodeNotFound, Message: fmt.Sprintf("%s needs %s (%s, %s), which isn't there: %v",
						path, image.Location, image.Address, digest, render.WithoutPath(err)),
					Detail: []string{
						"A plan holds no images. Put the file back, or plan again with one that there is.",
					},
				}
			}
		}
	}
	return nil
}
