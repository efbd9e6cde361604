package images

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// checkOrigins reports the parts of imported machines that a plan's new disks omit, for local images.
func checkOrigins(folder *lang.Folder, plan *wire.Plan) hcl.Diagnostics {
	made, used := map[spec.Address]bool{}, map[spec.Address]bool{}
	for i := range plan.Changes {
		if ch := &plan.Changes[i]; slices.Contains([]string{"create", "rebuild", "create-volume"}, string(ch.Action)) {
			made[spec.Address(ch.Address)] = true
		}
	}
	for i := range folder.Spec.Instances {
		if in := &folder.Spec.Instances[i]; made[in.Address] {
			used[in.Image] = true
		}
	}
	for _, v := range folder.Spec.Volumes {
		used[v.Image] = used[v.Image] || made[v.Address]
	}
	var diags hcl.Diagnostics
	for i := range folder.Spec.Images {
		if image := &folder.Spec.Images[i]; used[image.Address] && IsLocal(image) {
			origin := disk.LocalOrigin(*image)
			diags = diags.Extend(checkOrigin(folder, image, origin, func(v spec.Address) bool { return made[v] }))
			if origin.Appliance != nil && len(origin.Appliance.Media) > 0 {
				diags = diags.Append(&hcl.Diagnostic{
					Severity: hcl.DiagWarning, Summary: "ISO is not imported",
					Subject: folder.Locate(image.Address, "source"),
					Detail: fmt.Sprintf("The machine had %s in a drive. If it is needed, make that file the source of "+
						"an image, and give the instance a cdrom block.",
						strings.Join(origin.Appliance.Media, " and ")),
				})
			}
		}
	}
	return diags.Extend(checkVolumeOrigins(folder, plan))
}

// checkVolumeOrigins warns of the volumes that a plan fills from a disk which lacks its machine's latest writes, or
// whose instance lacks that machine's hardware.
func checkVolumeOrigins(folder *lang.Folder, plan *wire.Plan) (diags hcl.Diagnostics) {
	told := map[string]bool{}
	for _, v := range filledVolumes(folder.Spec, plan) {
		boots := func(in spec.Instance) bool { return in.BootVolume() == v.Address }
		file := new(v.File())
		if IsLocal(file) && (!told[file.Location] || slices.ContainsFunc(folder.Spec.Instances, boots)) {
			origin := disk.LocalOrigin(*file)
			if told[file.Location] {
				origin.Newer = nil
			}
			told[file.Location] = true
			diags = diags.Extend(checkOrigin(folder, file, origin, func(spec.Address) bool { return false }))
		}
	}
	return diags
}

// checkOrigin warns of the parts of an imported machine that the spec omits, and refuses the selected volumes if they
// can't be filled from the image.
func checkOrigin(
	folder *lang.Folder, image *spec.Image, origin disk.Origin, selected func(volume spec.Address) bool,
) (diags hcl.Diagnostics) {
	for _, o := range origin.Omissions(folder.Spec, image) {
		diags = diags.Append(&hcl.Diagnostic{
			Severity: hcl.DiagWarning, Summary: o.Title, Subject: folder.Locate(image.Address, "source"),
			Detail: strings.TrimSpace(o.Detail + "\n\n" + o.Paste),
		})
	}
	for i := range folder.Spec.Volumes {
		if v := &folder.Spec.Volumes[i]; v.Image == image.Address && selected(v.Address) {
			diags = diags.Extend(checkVolume(folder, v, image, origin))
		}
	}
	return diags
}

// checkVolume reports a volume whose disk the image lacks, or that is too small for it.
func checkVolume(folder *lang.Folder, v *spec.Volume, image *spec.Image, origin disk.Origin) hcl.Diagnostics {
	var need int64
	if a := origin.Appliance; a != nil && len(a.Disks) > 0 {
		n, err := a.Find(v.Disk)
		if err != nil {
			return hcl.Diagnostics{{
				Severity: hcl.DiagError, Summary: "No such disk", Subject: folder.Locate(v.Address, "disk"),
				Detail: fmt.Sprintf("%s: %v.", image.FileName(), err),
			}}
		}
		need = a.Disks[n].Capacity
	} else if !image.IsAppliance() {
		need, _ = disk.InspectLocal(*image) // The image's own check reports errors.
	}
	if need <= int64(v.Size)<<20 {
		return nil
	}
	return hcl.Diagnostics{{
		Severity: hcl.DiagError, Summary: "Volume too small", Subject: folder.Locate(v.Address, "size"),
		Detail: fmt.Sprintf("Its disk in %s needs %d MiB, %s has %d MiB.",
			image.FileName(), (need+1<<20-1)>>20, v.Address, v.Size),
	}}
}
