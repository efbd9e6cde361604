package journal

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Files returns the files that the operation may have made on its present hosts. The files of one disk are in the order
// of their attempts. Only a host knows which of its files exist.
func (j Journal) Files() []File {
	files := slices.Concat(j.createdFiles(), j.FilledFiles(), j.MovedFiles(), j.SharedProbes(), j.unpackedFiles(),
		j.sourceTops(), j.strideFiles())
	for _, token := range j.Attempts() {
		for _, f := range j.attemptFiles(token) {
			f.Attempt, f.Latest = token, token == j.LastAttempt()
			files = append(files, f)
		}
	}
	for i := range files {
		f := &files[i]
		f.Fingerprints = j.CommittedFingerprints(f.Attempt)
		if !f.Latest {
			f.Stage = min(f.Stage, Offered)
		}
	}
	return files
}

// FilesWhere returns the entries of Files for which keep returns true.
func (j Journal) FilesWhere(keep func(File) bool) []File {
	return slices.DeleteFunc(j.Files(), func(f File) bool { return !keep(f) })
}

// EntryOf returns the entry of a file, and whether the operation has made the file. Any other file gets an entry in the
// stage Offered, with the fingerprints of the last complete copy. In a live migration that stage is Filled, because
// libvirt has carried all writes to the destination, unless the guest has run at the source again.
func (j Journal) EntryOf(at disk.Ref) (f File, made bool) {
	if all := j.FilesWhere(func(f File) bool { return f.Ref == at }); len(all) > 0 {
		return all[len(all)-1], true
	}
	f = File{Ref: at, Of: -1, Stage: Offered}
	if j.Op.Kind == state.Live && !j.IsCommitted(StepRanAtSource) {
		f.Stage = Filled
	}
	for _, token := range j.StepsWith(StepCopied) {
		f.Attempt, f.Fingerprints = token, j.CommittedFingerprints(token)
	}
	return f, false
}

// createdFiles returns the disks of a new instance. A create commits nothing before it defines the domain.
func (j Journal) createdFiles() (files []File) {
	if j.Op.Action != state.Create || j.Op.Kind != "" {
		return nil
	}
	for _, d := range append(j.NewDisks(j.Instance.Size.DiskMiB*mib), j.NewDisk(hypervisor.DiskConfig, 0)) {
		files = append(files, j.ownFile(d, Offered, StartsBlank))
	}
	return files
}

// FilledFiles returns the files of a new or restored volume. No guest gets one before the operation has ended.
func (j Journal) FilledFiles() (files []File) {
	v, names := j.Op.Volume, j.Op.FilledFiles()
	for n, name := range names {
		d := state.Disk{Role: state.DiskVolume, Format: v.Format, Bytes: v.Bytes}
		f := newFile(disk.At(j.Op.To, v.Pool, name), d, Intended, Staged)
		if j.Op.Backup != nil {
			f.traits |= JobTarget | Layered
		}
		f.Latest = n == len(names)-1
		if j.Op.Action == state.CreateVolume && j.Op.Kind == "" && v.Pool.Traits().Thin {
			// The volume's name has no token, so only its content proves that it is new.
			f.Stage, f.traits = Offered, StartsBlank|Labelled
		} else if f.Latest {
			f.Stage = j.stageAfter("fill", "", "")
		}
		files = append(files, f)
	}
	return files
}

// attemptFiles returns the files whose names follow from the token of an attempt.
func (j Journal) attemptFiles(token string) (files []File) {
	stage := j.stageAfter(StepCopied+token, "", "")
	switch {
	case j.Op.Action == state.Migrate:
		return j.migratedFiles(token)
	case j.Op.Action.ExchangesDisks():
		return j.replacementFiles(token)
	case j.Op.Action == state.Create && j.Op.Revives():
		return j.revivedFiles(token)
	case j.Op.Action == state.Create, j.Op.Action == state.CopyShelvedImages:
		return j.returningFiles(token)
	case j.Op.Action == state.MoveSnapshot:
		return j.movedPartFiles(token, stage)
	case j.IsStreamed(token):
		return j.streamFiles(token)
	case j.Op.IsBackup():
		for n := range j.Subject().BackedUpDisks() {
			files = append(files, scratchFile(j.ScratchRef(token, n)))
		}
	case j.Op.Kind == state.OfDisks:
		for _, p := range j.Parts(token) {
			if p.IsBase() {
				files = append(files, j.baseFiles(p, token, stage)...)
				continue
			}
			files = append(files, newFile(p.To, p.Snapshot(), stage, JobTarget|Labelled))
			if p.Scratch.Name != "" {
				files = append(files, scratchFile(p.Scratch))
			}
		}
	case j.Op.IsSnapshot():
		for _, root := range j.Disks(hypervisor.DiskRoot) {
			files = append(files, j.ownFile(j.SnapshotFile(root, token), stage, JobTarget|Labelled))
		}
	case j.Op.Action == state.Shelve, j.Op.Kind == state.Revertible:
		for _, d := range j.DiskImages(token) {
			files = append(files, newFile(disk.At(j.Instance.Host, j.Op.Pool, d.Path), d, stage, JobTarget|Labelled))
		}
	}
	if j.Op.Action == state.Resize {
		for _, d := range j.addedDisks(token) {
			files = append(files, j.ownFile(d, Offered, StartsBlank))
		}
	}
	return files
}

// stageAfter returns the last stage whose step is committed. An empty name means that no step leads to that stage.
func (j Journal) stageAfter(filled, offered, current string) Stage {
	switch {
	case j.IsCommitted(current):
		return Current
	case j.IsCommitted(offered):
		return Offered
	case j.IsCommitted(filled):
		return Filled
	}
	return Intended
}
