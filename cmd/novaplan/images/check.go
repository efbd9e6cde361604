package images

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/render"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// CheckPlan refuses a plan that brings a local image to hosts which can't be used: what apply would find out
// half-way is said before anybody is asked, where it is written.
func CheckPlan(ctx context.Context, c *cli.Context, folder *lang.Folder, plan *wire.Plan, mode state.Mode) error {
	if mode == state.Sim {
		return c.PrintDiagnostics(folder, checkRebuildSources(folder, plan))
	}
	uploads := map[spec.Address]bool{}
	for i := range plan.Changes {
		if ch := &plan.Changes[i]; ch.Action == "upload" {
			uploads[spec.Address(ch.Address)] = true
		}
	}
	var diags hcl.Diagnostics
	for i := range folder.Spec.Images {
		if image := &folder.Spec.Images[i]; uploads[image.Address] && IsLocal(image) {
			diags = diags.Extend(imageDiagnostic(folder, image, verifyImage(ctx, image)))
		}
	}
	if !diags.HasErrors() {
		diags = diags.Extend(checkFlavorSizes(folder, plan))
	}
	return c.PrintDiagnostics(folder, diags)
}

// checkRebuildSources warns of image files that aren't there and that instances are to be rebuilt from. A simulation
// needs no file, so a mistyped source looks like another image to it.
func checkRebuildSources(folder *lang.Folder, plan *wire.Plan) hcl.Diagnostics {
	rebuilt, used := map[string]bool{}, map[spec.Address]bool{}
	for i := range plan.Changes {
		if ch := &plan.Changes[i]; ch.Action == "rebuild" && ch.Reason.Code != planner.ReasonRequested {
			rebuilt[ch.Address] = true
		}
	}
	for i := range folder.Spec.Instances {
		if in := &folder.Spec.Instances[i]; rebuilt[string(in.Address)] {
			used[in.Image] = true
		}
	}
	var diags hcl.Diagnostics
	for i := range folder.Spec.Images {
		image := &folder.Spec.Images[i]
		if !used[image.Address] || !IsLocal(image) {
			continue
		}
		if _, err := os.Stat(image.Location); errors.Is(err, fs.ErrNotExist) {
			diags = diags.Append(&hcl.Diagnostic{
				Severity: hcl.DiagWarning, Summary: "Image file is missing",
				Detail: image.Location +
					" isn't there. Simulated instances are rebuilt all the same: check the spelling.",
				Subject: folder.Locate(image.Address, "source"),
			})
		}
	}
	return diags
}

// checkFlavorSizes finds instances that are to be built from a local image that their flavor's disk can't hold.
func checkFlavorSizes(folder *lang.Folder, plan *wire.Plan) hcl.Diagnostics {
	built := map[string]bool{}
	for i := range plan.Changes {
		if ch := &plan.Changes[i]; ch.Action == "create" {
			built[ch.Address] = true
		}
	}
	flavors, needs := spec.NewIndex(folder.Spec).Flavors, map[spec.Address]int64{}
	for i := range folder.Spec.Images {
		if image := &folder.Spec.Images[i]; IsLocal(image) {
			needs[image.Address], _ = inspectImage(image) // what is wrong with it was said where it counts
		}
	}
	var diags hcl.Diagnostics
	said := map[[2]spec.Address]bool{}
	for i := range folder.Spec.Instances {
		in := &folder.Spec.Instances[i]
		flavor, need, pair := flavors[in.Flavor], needs[in.Image], [2]spec.Address{in.Image, in.Flavor}
		if flavor == nil || flavor.Disk == 0 || int64(flavor.Disk)<<20 >= need || said[pair] ||
			!built[string(in.Address)] {
			continue
		}
		said[pair] = true
		diags = diags.Append(&hcl.Diagnostic{
			Severity: hcl.DiagError, Summary: "Flavor too small",
			Detail: fmt.Sprintf("%s needs a root disk of %d MiB, %s has %d MiB.",
				in.Image, (need+1<<20-1)>>20, in.Flavor, flavor.Disk),
			Subject: folder.Locate(in.Address, "flavor"),
		})
	}
	return diags
}

// CheckHeaders looks at the headers of the local images that are there. One that is not may be made later.
func CheckHeaders(folder *lang.Folder) hcl.Diagnostics {
	var diags hcl.Diagnostics
	for i := range folder.Spec.Images {
		image := &folder.Spec.Images[i]
		if !IsLocal(image) {
			continue
		}
		if _, err := inspectImage(image); !errors.Is(err, fs.ErrNotExist) {
			diags = diags.Extend(imageDiagnostic(folder, image, err))
		}
	}
	return diags
}

func IsLocal(image *spec.Image) bool { return platform.Rooted(image.Location) }

// verifyImage inspects an image and compares its checksum. The digest is remembered beside downloads, so that the
// file is read once. Where the spec says the digest, a host that has the image needs no file any more.
func verifyImage(ctx context.Context, image *spec.Image) error {
	_, err := inspectImage(image)
	switch {
	case errors.Is(err, fs.ErrNotExist) && image.Checksum != "":
		return nil
	case err != nil || image.Checksum == "":
		return err
	}
	dir, err := CacheDir()
	if err != nil {
		return nil // apply says so
	}
	store, err := disk.NewStore(dir, disk.StoreOptions{})
	if err != nil {
		return nil // a folder that only apply needs
	}
	_, err = store.Fetch(ctx, *image, nil)
	return err
}

// inspectImage looks at the header only, which is quick, and returns the bytes of the disk in it.
func inspectImage(image *spec.Image) (int64, error) {
	info, err := os.Stat(image.Location)
	if err != nil {
		return 0, err
	}
	if !info.Mode().IsRegular() {
		return 0, errors.New("not a regular file")
	}
	f, err := os.Open(image.Location)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	return disk.Inspect(f, info.Size(), image.Format)
}

// imageDiagnostic says at its line why an image can't be used; nil when err is.
func imageDiagnostic(folder *lang.Folder, image *spec.Image, err error) hcl.Diagnostics {
	if err == nil || errors.Is(err, context.Canceled) {
		return nil
	}
	attribute := "source"
	if errors.Is(err, disk.ErrChecksum) {
		attribute = "checksum"
	}
	why := strings.TrimPrefix(render.WithoutPath(err).Error(), image.Location+": ")
	why = strings.TrimPrefix(why, disk.ErrImage.Error()+": ")
	return hcl.Diagnostics{{
		Severity: hcl.DiagError, Summary: "Image can't be used",
		Detail:  image.Location + ": " + why + ".",
		Subject: folder.Locate(image.Address, attribute),
	}}
}
