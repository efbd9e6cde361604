package journal

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// ImagePool returns the pool that receives the images of the disks, which a shelve or a revertible resize keeps.
func (j Journal) ImagePool() hypervisor.Pool { return disk.HostPool(j.Op.Pool) }

// DataDisks returns the disks whose content must be kept: the instance's own, except the config drive, which can be
// regenerated.
func (j Journal) DataDisks() []state.Disk {
	return j.Disks(hypervisor.DiskRoot, hypervisor.DiskEphemeral, hypervisor.DiskSwap)
}

// DiskImages returns the images of the given attempt, in the order of the disks.
func (j Journal) DiskImages(token string) []state.Disk {
	images := j.DataDisks()
	for i := range images {
		d := &images[i]
		d.Format = state.FormatAfterMove(*d, j.Instance.PoolOf(*d), j.Op.Pool)
		d.Path = j.imageCopyRef(j.ImagePool(), d.Role, token).Path()
		d.Pool = state.Pool{} // The image is not beside its disk.
	}
	return images
}

// ImageCopies returns the disks that an attempt makes from the images of a shelved instance, in the order of the
// images.
func (j Journal) ImageCopies(s *state.Shelved, token string) (disks []state.Disk) {
	for _, image := range s.Images {
		d := image.Disk
		d.Format = state.FormatAfterMove(d, s.Pool, j.Instance.Pool)
		d.Path = j.imageCopyRef(j.Pool(), d.Role, token).Path()
		disks = append(disks, d)
	}
	return disks
}

// ConvertsImages reports whether an unshelve makes disks that can't be compared with its images byte for byte.
func (j Journal) ConvertsImages() bool {
	return j.Shelved != nil && !j.Shelved.InReach(j.Instance.Host) &&
		!disk.AreFiles(disk.HostPool(j.Shelved.Pool), j.Pool())
}

// imageCopyRef refers to an attempt's image of a disk, or its copy of such an image.
func (j Journal) imageCopyRef(pool hypervisor.Pool, role, token string) disk.Ref {
	format := disk.TraitsOf(pool).Format
	name := disk.MovedName(j.Instance.UUID, hypervisor.DiskRole(role), j.Instance.Generation, token, format)
	return disk.Named(j.Instance.Host, pool, name)
}

// returningFiles returns the files of an undelete, an unshelve or a replica, never the shelved images themselves.
func (j Journal) returningFiles(token string) (files []File) {
	stage := j.stageAfter(StepCopied+token, "", "")
	if j.Op.Action == state.Create {
		files = append(files, j.ownFile(j.AttemptDisk(hypervisor.DiskConfig, token, 0), Offered, 0))
		// After "define", an undo begins only once the copies were found equal to the images.
		isCompared := j.IsCommitted("define") && j.UndoCause() != nil && !j.ConvertsImages()
		if stage == Filled && !isCompared {
			stage = j.stageAfter("", StepCopied+token, "define")
		}
	}
	if j.Shelved != nil && !j.IsCommitted(state.StepTaken) {
		for _, d := range j.ImageCopies(j.Shelved, token) {
			files = append(files, newFile(j.HomeRef(j.Instance.Host, d), d, stage, StartsBlank))
		}
	}
	return files
}
