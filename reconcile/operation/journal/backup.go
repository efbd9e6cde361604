package journal

import (
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Subject returns what is backed up: the instance, or one volume in the form of an instance. If Journal.Instance has a
// domain, that domain has the subject's disks open.
func (j Journal) Subject() *state.Instance {
	if j.Op.Volume != nil {
		return j.Op.Volume.AsInstance()
	}
	if j.Op.Backup != nil && len(j.Op.Backup.Without) > 0 {
		return j.Instance.WithoutVolumes(j.Op.Backup.Without)
	}
	return j.Instance
}

// ScratchPool returns the pool of a backup's temporary copies, unless those lie beside the disks. That is the store's
// pool if there is one.
func (j Journal) ScratchPool() hypervisor.Pool {
	if where := j.Op.Backup.Store; where.InPool() {
		return disk.HostPool(where.Pool)
	}
	return disk.HostPool(j.Subject().Pool.FilePool())
}

// ScratchRef refers to an attempt's temporary copy of the n-th disk.
func (j Journal) ScratchRef(token string, n int) disk.Ref {
	if j.IsCommitted(StepBeside + token) {
		return j.BesideRef(token, n)
	}
	return disk.Named(j.Instance.Host, j.ScratchPool(), disk.ScratchName(j.Instance.UUID, token, n))
}

// BesideRef refers to a temporary file for the n-th disk that the guest's writes may wait for. It lies beside the disk
// if that is a file, and otherwise with the other files of the instance.
func (j Journal) BesideRef(token string, n int) disk.Ref {
	d, name := j.Subject().BackedUpDisks()[n].Disk, disk.ScratchName(j.Instance.UUID, token, n)
	if at := j.RefOf(j.Instance.Host, d); disk.AreFiles(at.Pool) && !strings.HasPrefix(d.Path, "/dev/") {
		return at.Sibling(name)
	}
	return disk.Named(j.Instance.Host, disk.HostPool(j.Instance.Pool.FilePool()), name)
}

// StrideRef refers to the temporary file that has one stride of the n-th disk after the other.
func (j Journal) StrideRef(token string, n int) disk.Ref {
	return j.BesideRef(token, n).Sibling(disk.ScratchName(j.Instance.UUID, token, len(j.Subject().BackedUpDisks())+n))
}

// strideFiles returns the entries of the attempts that walk disks.
func (j Journal) strideFiles() (files []File) {
	for _, token := range j.StepsWith(StepWalking) {
		for n := range j.Subject().BackedUpDisks() {
			files = append(files, scratchFile(j.StrideRef(token, n)))
		}
	}
	return files
}

// StreamRefs returns the temporary volumes of an attempt that streams the n-th disk. scratch keeps the blocks that the
// guest overwrites meanwhile. snapshot is the disk's instant snapshot, or the zero Ref if the attempt takes none.
func (j Journal) StreamRefs(token string, n int) (scratch, snapshot disk.Ref) {
	if !j.IsCommitted(StepStreamSnapshots + token) {
		return j.BesideRef(token, n), disk.Ref{}
	}
	at := j.RefOf(j.Instance.Host, j.Subject().BackedUpDisks()[n].Disk)
	return at.FileBeside(disk.ScratchName(j.Instance.UUID, token, n)),
		at.Snapshot(disk.PartName(j.Instance.UUID, token, n))
}

// IsStreamed reports whether an attempt streams the disks.
func (j Journal) IsStreamed(token string) bool {
	return j.IsCommitted(StepStream+token) || j.IsCommitted(StepStreamSnapshots+token)
}

// streamFiles returns the entries of an attempt that streams. They are deleted before the guest is released.
func (j Journal) streamFiles(token string) (files []File) {
	if j.Op.IsReleased() {
		return nil
	}
	for n, d := range j.Subject().BackedUpDisks() {
		scratch, snapshot := j.StreamRefs(token, n)
		if files = append(files, scratchFile(scratch)); snapshot.Name != "" {
			kept := state.Disk{Role: "scratch", Format: d.Format, Bytes: d.Bytes}
			files = append(files, newFile(snapshot, kept, Intended, JobTarget|Labelled))
		}
	}
	return files
}

// unpackedFiles returns the plain files of the backups that the host has not finished. The files of a finished backup
// belong to the store, and are deleted only with that backup.
func (j Journal) unpackedFiles() (files []File) {
	for _, id := range j.StepsWith(StepPacking) {
		if j.IsCommitted(StepPacked + id) {
			continue
		}
		for n := range j.Subject().BackedUpDisks() {
			files = append(files, scratchFile(j.PlainRef(id, state.DiskStem(id, n))))
		}
	}
	for _, text := range j.StepsWith(StepPackingPart) {
		if id, stem, _ := strings.Cut(text, " "); !j.IsCommitted(StepPackedPart + stem) {
			files = append(files, scratchFile(j.PlainRef(id, stem)))
		}
	}
	return files
}

// SubfolderStep returns the prefix of the step that names the subfolder of a backup before any file is made there.
func SubfolderStep(id string) string { return "subfolder of " + id + " " }

// StoreOf returns where an attempt puts the backup with an ID. A pool is reached through the instance's host.
func (j Journal) StoreOf(id string) state.BackupStore {
	where := j.Op.Backup.Store
	if where.InPool() {
		where.Host = j.Instance.Host
	}
	for _, dir := range j.StepsWith(SubfolderStep(id)) {
		where.Dir = dir
	}
	return where
}

// PlainRef refers to the plain file with a stem, which the attempt at the backup with an ID puts into a pool.
func (j Journal) PlainRef(id, stem string) disk.Ref {
	where := j.StoreOf(id)
	return disk.At(where.Host, where.Subpool(), backup.PlainFile(stem))
}
