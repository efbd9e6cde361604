package journal

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// RestoredName returns the name of the file that replaces a disk in an attempt.
func (j Journal) RestoredName(d state.NamedDisk, token, format string) string {
	owner, role := j.Instance.UUID, hypervisor.DiskRole(d.Name)
	if d.IsVolume() {
		owner, role = d.Volume.UUID, hypervisor.DiskVolume
	}
	if j.Op != nil && j.Op.Action == state.RebuildOrRestore && j.Op.SourceSnapshot() != nil {
		s := j.Op.SourceSnapshot()
		for _, p := range s.Parts {
			isAlike := d.IsVolume() || p.Disk.Owner != "" || p.Of.Name == d.Name
			if isAlike && p.Returns(s, owner, j.Instance.Host, j.Instance.PoolOf(d.Disk)) {
				return disk.OverlayName(p.Disk, d.Index, j.Instance.Generation, token)
			}
		}
	}
	return disk.MovedName(owner, role, j.Instance.Generation, token, format)
}

// RelocatedRef refers to the file that an attempt makes for disk i, when a recovery takes the disk out of a lost pool.
func (j Journal) RelocatedRef(i int, token string) disk.Ref {
	d := j.Instance.Disks[i]
	named := state.NamedDisk{Name: d.Role, Disk: d}
	for _, data := range j.Instance.BackedUpDisks() {
		if data.Index == i {
			named = data
		}
	}
	return disk.Named(j.Instance.Host, disk.HostPool(j.Instance.PoolOf(d)), j.RestoredName(named, token, d.Format))
}

// HasRecordedReplacements reports whether an operation that exchanges disks, such as a rebuild, has committed the
// instance with its new disks.
func (j Journal) HasRecordedReplacements() bool {
	return j.Op.Action.ExchangesDisks() && (j.IsCommitted("disks") || j.IsCommitted(state.StepCopied))
}

// replacementFiles returns the files of an attempt to exchange the disks. The domain is defined with these files only
// after the step "cut".
func (j Journal) replacementFiles(token string) (files []File) {
	stage := Intended
	if token == j.LastAttempt() && j.HasRecordedReplacements() {
		stage = max(Filled, j.stageAfter("", "cut", "booted"))
	}
	switch {
	case j.Op.Action == state.Rescue:
		files = append(files, j.ownFile(j.AttemptDisk(hypervisor.DiskRescue, token, 0), stage, StartsBlank))
	case j.Op.Kind == "":
		for _, role := range []hypervisor.DiskRole{hypervisor.DiskRoot, hypervisor.DiskConfig} {
			files = append(files, j.ownFile(j.AttemptDisk(role, token, 0), stage, StartsBlank))
		}
	default:
		for _, d := range j.Instance.BackedUpDisks() {
			if j.Op.Kind == state.Restore {
				d.Format = j.Instance.PoolOf(d.Disk).Traits().Format
			}
			at := j.RefOf(j.Instance.Host, d.Disk).Sibling(j.RestoredName(d, token, d.Format))
			f := newFile(at, d.Disk, stage, JobTarget|Layered)
			f.Of = d.Index
			files = append(files, f)
		}
	}
	files = j.withRelocatedFiles(files, token, stage)
	return slices.DeleteFunc(files, func(f File) bool { return stage > Intended && !j.IsDisk(f.Ref) })
}

// withRelocatedFiles adds to an attempt's files the blank disks that it may have made in place of those in a lost pool.
func (j Journal) withRelocatedFiles(files []File, token string, stage Stage) []File {
	if !j.Op.Recovery.LeavesPool() {
		return files
	}
	for i, d := range j.Instance.Disks {
		if at := j.RelocatedRef(i, token); !d.Borrowed &&
			!slices.ContainsFunc(files, func(f File) bool { return f.Ref == at }) {
			files = append(files, newFile(at, d, stage, StartsBlank))
		}
	}
	return files
}
