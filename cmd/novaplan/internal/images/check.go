package images

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"sync"

	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// CheckPlan prints diagnostics for unusable local images that the plan needs, and fails if there are errors. Otherwise
// the apply would only find them halfway through.
func CheckPlan(
	ctx context.Context, c *cli.Context, folder *lang.Folder, plan *wire.Plan, mode state.Mode, servers Uploads,
) error {
	if mode == state.Sim {
		diags := checkRebuildSources(folder, plan).Extend(checkPlaceholders(folder, plan))
		return c.PrintDiagnostics(folder, diags.Extend(checkOrigins(folder, plan)))
	}
	uploads := Needed(folder.Spec, plan)
	var diags hcl.Diagnostics
	for i := range folder.Spec.Images {
		image := &folder.Spec.Images[i]
		if uploads[image.Address] && IsLocal(image) && !servers.isOnlyOnServers(image.Address) {
			err := verifyImage(ctx, image)
			if errors.Is(err, fs.ErrNotExist) && servers.server != nil {
				err = lackingError(folder.Spec, plan, image.Address)
			}
			diags = diags.Extend(imageDiagnostic(folder, image, err))
		}
	}
	if !diags.HasErrors() {
		diags = diags.Extend(checkFlavorSizes(folder, plan)).Extend(checkOrigins(folder, plan))
	}
	return c.PrintDiagnostics(folder, diags)
}

// checkPlaceholders refuses placeholders that a plan for simulated hosts would upload. Any other file will do there.
func checkPlaceholders(folder *lang.Folder, plan *wire.Plan) (diags hcl.Diagnostics) {
	uploads := Needed(folder.Spec, plan)
	for i := range folder.Spec.Images {
		if image := &folder.Spec.Images[i]; uploads[image.Address] {
			diags = diags.Extend(imageDiagnostic(folder, image, findPlaceholder(image)))
		}
	}
	return diags
}

// findPlaceholder fails if an image is a local file that only stands in for the real one, as a Git LFS pointer does.
func findPlaceholder(image *spec.Image) error {
	if !IsLocal(image) {
		return nil
	}
	return disk.FindPlaceholder(*image)
}

// lackingError says who needs an image that the servers lack as well, and what to do.
func lackingError(s *spec.Spec, plan *wire.Plan, image spec.Address) error {
	guests, needer := spec.NewIndex(s).Instances, "this plan"
	for i := range plan.Changes {
		if in := guests[spec.Address(plan.Changes[i].Address)]; in != nil && in.Image == image {
			needer = string(in.Address)
			break
		}
	}
	return fmt.Errorf("neither this machine nor the servers have the file, and %s needs it. Run %s in a folder "+
		"that has it, which uploads it, or make the source a URL with a checksum", needer, advise.Command("apply"))
}

// findCarried returns the images that a plan needs only for guests that change hosts. Those get them from a host.
func findCarried(s *spec.Spec, p *wire.Plan) map[spec.Address]bool {
	index, carried := spec.NewIndex(s), map[spec.Address]bool{}
	for i := range p.Changes {
		ch := &p.Changes[i]
		in := index.Instances[spec.Address(ch.Address)]
		if in == nil || len(ch.Operations) == 0 {
			continue
		}
		for _, ref := range in.References() {
			a := *ref
			image := index.Images[a]
			if was, known := carried[a]; image == nil || known && !was {
				continue
			}
			switch plan.ChangeAction(ch.Action) {
			case plan.ActMigrateLive, plan.ActMigrateCold:
				carried[a] = true
			case plan.ActEvacuate, plan.ActRebuildElsewhere:
				carried[a] = !image.IsConverted() && !image.IsCompressed()
			case plan.ActTerminate, plan.ActStop, plan.ActScheduledCopy, plan.ActContinue:
			default:
				carried[a] = false
			}
		}
	}
	return carried
}

// Needed returns the images whose files a plan needs, to copy them to a pool or into a volume.
func Needed(s *spec.Spec, p *wire.Plan) map[spec.Address]bool {
	sent := map[spec.Address]bool{}
	carried := sync.OnceValue(func() map[spec.Address]bool { return findCarried(s, p) })
	for i := range p.Changes {
		ch := &p.Changes[i]
		if a := spec.Address(ch.Address); ch.Action == "upload" && !carried()[a] ||
			ch.Action == "create-volume" && ch.Reason.Code != plan.ReasonLostFleet {
			sent[a] = true
		}
	}
	for _, v := range s.Volumes {
		sent[v.Image] = sent[v.Image] || sent[v.Address]
	}
	return sent
}

// CheckConverter prints an error for each image that the plan needs converted if this machine can't do that, and then
// fails. It is for a controller that runs in this process.
func CheckConverter(c *cli.Context, folder *lang.Folder, plan *wire.Plan) error {
	var diags hcl.Diagnostics
	uploads := Needed(folder.Spec, plan)
	for i := range folder.Spec.Images {
		if image := &folder.Spec.Images[i]; image.IsConverted() && uploads[image.Address] {
			_, err := disk.FindConverter()
			diags = diags.Extend(imageDiagnostic(folder, image, err))
		}
	}
	return c.PrintDiagnostics(folder, diags)
}

// checkRebuildSources warns about missing image files that instances would be rebuilt from. A simulation reads no
// files, so it takes a mistyped source for a new image.
func checkRebuildSources(folder *lang.Folder, p *wire.Plan) hcl.Diagnostics {
	rebuilt, used := map[string]bool{}, map[spec.Address]bool{}
	for i := range p.Changes {
		if ch := &p.Changes[i]; ch.Action == "rebuild" && ch.Reason.Code != plan.ReasonRequested {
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

// checkFlavorSizes reports new instances whose root disk is too small for their local image.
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
			needs[image.Address], _ = disk.InspectLocal(*image) // Errors that matter were reported already.
		}
	}
	var diags hcl.Diagnostics
	reported := map[[2]spec.Address]bool{}
	for i := range folder.Spec.Instances {
		in := &folder.Spec.Instances[i]
		flavor, need, pair := flavors[in.Flavor], needs[in.Image], [2]spec.Address{in.Image, in.Flavor}
		if flavor == nil || flavor.Disk == 0 || int64(flavor.Disk)<<20 >= need || reported[pair] ||
			!built[string(in.Address)] {
			continue
		}
		reported[pair] = true
		sized := in.Flavor
		if sized.IsDerived() {
			sized = in.Address
		}
		diags = diags.Append(&hcl.Diagnostic{
			Severity: hcl.DiagError, Summary: "Flavor too small",
			Detail: fmt.Sprintf("%s needs a root disk of %d MiB, %s has %d MiB.",
				in.Image, (need+1<<20-1)>>20, sized, flavor.Disk),
			Subject: folder.Locate(in.Address, "disk"),
		})
	}
	return diags
}

// CheckHeaders checks the headers of local images. It skips missing files, which may be built later.
func CheckHeaders(folder *lang.Folder) hcl.Diagnostics {
	var diags hcl.Diagnostics
	for i := range folder.Spec.Images {
		image := &folder.Spec.Images[i]
		if !IsLocal(image) {
			continue
		}
		if _, err := disk.InspectLocal(*image); !errors.Is(err, fs.ErrNotExist) {
			diags = diags.Extend(imageDiagnostic(folder, image, err))
		}
		all := func(spec.Address) bool { return true }
		diags = diags.Extend(checkOrigin(folder, image, disk.LocalOrigin(*image), all))
	}
	return diags
}

// IsLocal reports whether an image is a file rather than a URL.
func IsLocal(image *spec.Image) bool { return platform.Rooted(image.Location) }

// verifyImage checks an image's header and checksum. The store remembers the digest, so the file is read only once. An
// image with a checksum may be missing, because hosts can already have it.
func verifyImage(ctx context.Context, image *spec.Image) error {
	_, err := disk.InspectLocal(*image)
	switch {
	case errors.Is(err, fs.ErrNotExist) && image.Checksum != "":
		return nil
	case err != nil || image.Checksum == "":
		return err
	}
	dir, err := CacheDir()
	if err != nil {
		return nil // Apply reports the missing cache folder.
	}
	store, err := disk.NewStore(dir, disk.StoreOptions{})
	if err != nil {
		return nil // Only apply needs the store.
	}
	_, err = store.Fetch(ctx, *image, nil)
	return err
}

// imageDiagnostic turns err into a diagnostic at the image's source or checksum. It returns nil for no error or a
// cancellation.
func imageDiagnostic(folder *lang.Folder, image *spec.Image, err error) hcl.Diagnostics {
	if err == nil || errors.Is(err, context.Canceled) {
		return nil
	}
	attribute := "source"
	if errors.Is(err, disk.ErrChecksum) {
		attribute = "checksum"
	}
	reason := strings.TrimPrefix(render.WithoutPath(err).Error(), image.Location+": ")
	reason = strings.TrimPrefix(reason, disk.ErrImage.Error()+": ")
	return hcl.Diagnostics{{
		Severity: hcl.DiagError, Summary: "Image can't be used",
		Detail:  spec.WithoutLogins(image.Location) + ": " + reason + ".",
		Subject: folder.Locate(image.Address, attribute),
	}}
}
