package journal

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Stage says how far a file has come.
type Stage int

// These are the stages, in the order in which a file passes them.
const (
	Intended Stage = iota // the file may exist, with any content
	Filled                // it is complete, and no domain has had it
	Offered               // a domain may have had it, so it may hold the guest's writes
	Current               // it has become the guest's disk
)

// File is an entry of a journal: a file that the operation may have made.
type File struct {
	Disk    state.Disk // the file as the record would describe it
	Ref     disk.Ref   // its host, pool and name
	Of      int        // the position of the instance's disk that it is to replace, or -1
	Attempt string     // the token of the attempt that made it, if any
	Latest  bool       // no later attempt has replaced it
	Stage   Stage
	// Fingerprints are the fingerprints of the copies and their sources that the file's attempt has committed.
	Fingerprints []string

	traits Traits
}

// Traits say what has to be considered besides a file's stage, before it is deleted.
type Traits uint8

// These are the traits that a file can have.
const (
	StartsBlank Traits = 1 << iota // any write of the guest makes the file longer
	JobTarget                      // a block job of its host may be copying into it
	Labelled                       // it may have a label
	Layered                        // it may have temporary files that it was being merged from
	Staged                         // it may have a temporary file that an image was being uploaded to
	Namesake                       // it has an adopted disk's path, which doesn't prove that the operation made it
)

// Is reports whether the file has any of these traits.
func (f File) Is(trait Traits) bool { return f.traits&trait != 0 }

// HoldsData reports whether the file is a disk or a copy of one, rather than a config drive or a temporary file.
func (f File) HoldsData() bool {
	role := disk.RoleOf(f.Ref.Name)
	return role != hypervisor.DiskConfig && role != roleFlat && !disk.IsAuxiliary(f.Ref.Name)
}

// newFile returns the entry of a file that replaces no disk and belongs to the latest attempt.
func newFile(at disk.Ref, d state.Disk, stage Stage, traits Traits) File {
	d.Path = at.Path()
	return File{Disk: d, Ref: at, Of: -1, Latest: true, Stage: stage, traits: traits}
}

// ownFile returns the entry of a disk on the instance's host.
func (j Journal) ownFile(d state.Disk, stage Stage, traits Traits) File {
	return newFile(j.RefOf(j.Instance.Host, d), d, stage, traits)
}

// scratchFile returns the entry of a temporary file that a disk is copied into.
func scratchFile(at disk.Ref) File {
	return newFile(at, state.Disk{Role: "scratch", Format: disk.CopyFormat}, Intended, JobTarget)
}

// probeFile returns the entry of a probe file; see ProbeName.
func probeFile(at disk.Ref) File {
	return newFile(at, state.Disk{Role: string(roleProbe), Format: disk.FileFormat}, Intended, 0)
}
