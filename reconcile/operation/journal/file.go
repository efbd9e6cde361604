package journal

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Stage says how far a file has come.
type Stage int

// The stages, in the order in which a file passes them.
const (
	Intended Stage = iota // the file may exist, with any content
	Filled                // it is complete, and no domain has had it
	Offered               // a domain may have had it, so it may hold the guest's writes
	Current               // it has become the guest's disk
)

// File is an entry of a journal: a file that the operation may have made.
type File struct {
	Disk    state.Disk
	Ref     disk.Ref
	Of      int    // the position of the instance's disk that it is to replace, or -1
	Attempt string // the token of the attempt that made it, if any
	Latest  bool   // no later attempt has replaced it
	Stage   Stage
	// Fingerprints are those that its attempt has committed, of the copies and of their sources.
	Fingerprints []string

	traits Traits
}

// Traits say what has to be considered besides a file's stage, before it is deleted.
type Traits uint8

// The traits.
const (
	StartsBlank Traits = 1 << iota // any write of the guest makes the file longer
	JobTarget                      // a block job of its host may be copying into it
	Labelled                       // it may have a label
	Layered                        // it may have temporary files that it was being merged from
	Staged                         // it may have a temporary file that an image was being uploaded to
	Namesake                       // it has an adopted disk's path, so the name doesn't prove that it is ours
)

// Is reports whether the file has any of these traits.
func (f File) Is(trait Traits) bool { return f.traits&trait != 0 }

// HoldsData reports whether the file is a disk or a copy of one, rather than a config drive or a temporary file.
func (f File) HoldsData() bool {
	role := disk.RoleOf(f.Ref.Name)
	return role != hypervisor.DiskConfig && role != roleFlat && !disk.IsAuxiliary(f.Ref.Name)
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

// FilesWhere returns the entries for which keep holds.
func (j Journal) FilesWhere(keep func(File) bool) []File {
	return slices.DeleteFunc(j.Files(), func(f File) bool { return !keep(f) })
}

// EntryOf returns the entry of a file. One that the operation hasn't made counts as offered to the guest, with the
// fingerprints of the last complete copy, unless libvirt has carried all its writes to a migration's destination.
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
