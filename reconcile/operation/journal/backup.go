package journal

import (
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// ScratchPool returns the pool of the temporary files. If it can be helped, that is not one that guests write to.
func (j Journal) ScratchPool() hypervisor.Pool {
	if where := j.Op.Backup.Store; where.InPool() {
		return disk.HostPool(where.Pool)
	}
	return disk.HostPool(j.Subject().Pool.FilePool())
}

// ScratchRef refers to an attempt's temporary copy of the n-th disk.
func (j Journal) ScratchRef(token string, n int) disk.Ref {
	return disk.Named(j.Instance.Host, j.ScratchPool(), disk.ScratchName(j.Instance.UUID, token, n))
}

// unpackedFiles returns the plain files of backups that the host has not finished. Finished ones belong to the store,
// where only package tend deletes them.
func (j Journal) unpackedFiles() (files []File) {
	for _, id := range j.StepsWith(StepPacking) {
		if j.IsCommitted(StepPacked + id) {
			continue
		}
		for n := range j.Subject().BackedUpDisks() {
			files = append(files, scratchFile(disk.Named(j.Instance.Host, j.ScratchPool(), backup.PlainFile(id, n))))
		}
	}
	return files
}

// StreamRefs returns the file for the blocks that the guest overwrites in the n-th disk while an attempt streams it,
// and the disk's instant snapshot, if the attempt takes one. The file lies beside a disk that is a file itself.
func (j Journal) StreamRefs(token string, n int) (scratch, snapshot disk.Ref) {
	d, name := j.Subject().BackedUpDisks()[n].Disk, disk.ScratchName(j.Instance.UUID, token, n)
	switch at := j.RefOf(j.Instance.Host, d); {
	case j.IsCommitted(StepStreamSnapshots + token):
		return at.FileBeside(name), at.Snapshot(disk.PartName(j.Instance.UUID, token, n))
	case disk.AreFiles(at.Pool) && !strings.HasPrefix(d.Path, "/dev/"):
		return at.Sibling(name), disk.Ref{}
	}
	return disk.Named(j.Instance.Host, disk.HostPool(j.Instance.Pool.FilePool()), name), disk.Ref{}
}

func (j Journal) isStreamed(token string) bool {
	return j.IsCommitted(StepStream+token) || j.IsCommitted(StepStreamSnapshots+token)
}

// streamFiles returns the entries of an attempt that streams.
func (j Journal) streamFiles(token string) (files []File) {
	for n, d := range j.Subject().BackedUpDisks() {
		scratch, snapshot := j.StreamRefs(token, n)
		if files = append(files, scratchFile(scratch)); snapshot.Name != "" {
			kept := state.Disk{Role: "scratch", Format: d.Format, Bytes: d.Bytes}
			files = append(files, newFile(snapshot, kept, Intended, JobTarget|Labelled))
		}
	}
	return files
}

// Subject returns what a backup is of: the instance, or one volume. The domain of j.Instance, if any, has its disks open.
func (j Journal) Subject() *state.Instance {
	if j.Op.Volume != nil {
		return j.Op.Volume.AsInstance()
	}
	return j.Instance
}
