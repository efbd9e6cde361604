package journal

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// RevivedDisks returns the own disks that an attempt makes for an instance which is created from a backup. Their names
// have the token, because the UUID is used again if the create fails and is repeated.
func (j Journal) RevivedDisks(token string) (disks []state.Disk) {
	for _, d := range j.NewDisks(j.Instance.Size.DiskMiB * mib) {
		disks = append(disks, j.AttemptDisk(hypervisor.DiskRole(d.Role), token, d.Bytes))
	}
	return disks
}

// revivedFiles returns the files of an attempt to create an instance from a backup.
func (j Journal) revivedFiles(token string) []File {
	files := []File{j.ownFile(j.AttemptDisk(hypervisor.DiskConfig, token, 0), Offered, 0)}
	for _, d := range j.RevivedDisks(token) {
		files = append(files, j.ownFile(d, j.stageAfter("", StepCopied+token, ""), JobTarget))
	}
	return files
}
