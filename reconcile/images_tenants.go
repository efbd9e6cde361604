package reconcile

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/spec"
)

// checkImageSources adds an error for each new URL of a tenant that the server doesn't fetch from, and a warning for
// each that is in force.
func (c *Controller) checkImageSources(st state.State, desired *spec.Spec, p *plan.Plan) {
	if c.opts.CheckSource == nil || desired.TenantName() == "" {
		return
	}
	inForce := map[string]bool{}
	for _, image := range st.Whole().Files() {
		if image.Address.Tenant() == desired.TenantName() {
			inForce[image.Location] = true
		}
	}
	for _, image := range desired.Files() {
		if _, isFilled := st.Volumes.Get(string(image.Address)); isFilled && inForce[image.Location] ||
			!spec.IsURL(image.Location) {
			continue
		}
		err := c.opts.CheckSource(image.Location)
		if err == nil {
			continue
		}
		m := plan.Message{
			Code: plan.CodeImageSource, Address: image.Address, Source: image.Source,
			Blocks:  !inForce[image.Location],
			Summary: fmt.Sprintf("%s can't be fetched: %v", image.Address, err),
			Detail:  []string{"Put the image elsewhere, or ask an admin to allow this place."},
		}
		if m.Blocks {
			p.Errors = append(p.Errors, m)
		} else {
			p.Warnings = append(p.Warnings, m)
		}
	}
}

// ImageAllowance returns the limits of a tenant's image. stored is what its uploads leave of upload_quota.
func ImageAllowance(st state.State, image spec.Address, stored int64) disk.Allowance {
	a := disk.Allowance{Stored: stored, Disk: disk.Unlimited, Usable: disk.Unlimited}
	if q := st.QuotaOf(image.Tenant()); q != nil {
		if limit, ok := q.Limits[spec.QuotaDisk]; ok && limit >= 0 {
			a.Disk = min(limit, disk.Unlimited>>20) << 20
		}
	}
	if largest := largestDiskFrom(st, image); largest > 0 {
		a.Usable = largest << 20
	}
	return a
}

// largestDiskFrom returns the MiB of the largest disk that is made from an image, or 0 if no disk bounds the image.
func largestDiskFrom(st state.State, address spec.Address) int64 {
	if v := st.Wanted().Index.Volumes[address]; v != nil && !new(v.File()).IsAppliance() {
		return int64(v.Size)
	}
	image := st.WantedImage(address)
	if image == nil || image.Precache != nil || image.IsAppliance() || image.Format == spec.FormatISO {
		return 0
	}
	var sizes []int64 // 0 is a disk that takes the image's size
	note := func(root, rescue spec.Address, size int64) {
		if rescue == address {
			sizes = append(sizes, 0)
		} else if root == address {
			sizes = append(sizes, size)
		}
	}
	for i := range st.Desired.Spec.Instances {
		in := &st.Desired.Spec.Instances[i]
		if flavor := st.Desired.Index.Flavors[in.Flavor]; flavor != nil {
			note(in.Image, in.RescueImage, int64(flavor.Disk))
		}
	}
	for i := range st.Desired.Spec.Volumes {
		note(st.Desired.Spec.Volumes[i].Image, "", int64(st.Desired.Spec.Volumes[i].Size))
	}
	for _, in := range st.Instances.All() {
		note(in.Image, in.Rescue, in.Size.DiskMiB)
	}
	for op := range st.Open() {
		if op.Build != nil {
			note(op.Build.Image, op.Build.Rescue, op.Build.Size.DiskMiB)
		}
	}
	if len(sizes) == 0 || slices.Contains(sizes, 0) {
		return 0
	}
	return slices.Max(sizes)
}
