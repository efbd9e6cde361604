package operation

import (
	"cmp"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Journal reads an operation's committed steps, and derives its files from them. It is pure: it asks no host.
type Journal struct {
	op      state.Operation
	inst    *state.Instance // working copy; nil for operations on hosts
	shelved *state.Shelved  // the instance's entry, if it is shelved
}

// NewJournal returns the journal of an open operation.
func NewJournal(st state.State, op state.Operation) (*Journal, error) {
	j := &Journal{op: op}
	j.op.Volume = withCurrentFile(st, op.Volume)
	if op.Instance == "" {
		if op.Action == state.MoveDisks || op.Kind == state.OfDisks || op.Volume != nil && op.Backup != nil {
			j.inst = loneVolume(j.op)
			j.inst.Host = cmp.Or(op.From, op.To)
		}
		return j, nil
	}
	inst, err := workingCopy(st, op)
	if err != nil {
		return nil, err
	}
	if op.Setup != nil {
		inst = inst.WithSetup(op.Setup)
	}
	j.inst = inst
	j.shelved, _ = st.Shelved.Get(string(op.Instance))
	return j, nil
}

// stepsOf returns a journal without an instance, which knows the steps but not the files.
func stepsOf(op state.Operation) *Journal { return &Journal{op: op} }

// isCommitted reports whether the step was committed, in this epoch or an earlier one.
func (j *Journal) isCommitted(step string) bool { return slices.Contains(j.op.Steps, step) }

func (j *Journal) hasSteps() bool { return len(j.op.Steps) > 0 }

func (j *Journal) addStep(step string) { j.op.Steps = append(slices.Clip(j.op.Steps), step) }

// stepsWith returns the rest of each step that begins with one of the prefixes, oldest first.
func (j *Journal) stepsWith(prefixes ...string) (all []string) {
	for _, step := range j.op.Steps {
		for _, prefix := range prefixes {
			if rest, ok := strings.CutPrefix(step, prefix); ok {
				all = append(all, rest)
			}
		}
	}
	return all
}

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

	traits fileTraits
}

// fileTraits say what retire has to consider besides a file's stage.
type fileTraits uint8

const (
	startsBlank fileTraits = 1 << iota // any write of the guest makes the file longer
	jobTarget                          // a block job of its host may be copying into it
	labelled                           // it may have a label
	layered                            // it may have temporary files that it was being merged from
	staged                             // it may have a temporary file that an image was being uploaded to
	namesake                           // it has an adopted disk's path, so the name doesn't prove that it is ours
)

func (f File) is(trait fileTraits) bool { return f.traits&trait != 0 }

// HoldsData reports whether the file is a disk or a copy of one, rather than a config drive or a temporary file.
func (f File) HoldsData() bool {
	role := disk.RoleOf(f.Ref.Name)
	return role != hypervisor.DiskConfig && role != roleFlat && !disk.IsAuxiliary(f.Ref.Name)
}

// stageAfter returns the last stage whose step is committed. An empty name means that no step leads to that stage.
func (j *Journal) stageAfter(filled, offered, current string) Stage {
	switch {
	case j.isCommitted(current):
		return Current
	case j.isCommitted(offered):
		return Offered
	case j.isCommitted(filled):
		return Filled
	}
	return Intended
}

// filesWhere returns the entries for which keep holds.
func (j *Journal) filesWhere(keep func(File) bool) []File {
	return slices.DeleteFunc(j.Files(), func(f File) bool { return !keep(f) })
}

// entryOf returns the entry of a file. One that the operation hasn't made counts as offered to the guest, with the
// fingerprints of the last complete copy, unless libvirt has carried all its writes to a migration's destination.
func (j *Journal) entryOf(at disk.Ref) (f File, made bool) {
	if all := j.filesWhere(func(f File) bool { return f.Ref == at }); len(all) > 0 {
		return all[len(all)-1], true
	}
	f = File{Ref: at, Of: -1, Stage: Offered}
	if j.op.Kind == state.Live && !j.isCommitted(stepRanAtSource) {
		f.Stage = Filled
	}
	for _, token := range j.stepsWith(stepCopiedPrefix) {
		f.Attempt, f.Fingerprints = token, j.committedFingerprints(token)
	}
	return f, false
}

// mayHaveProbed reports whether an attempt began before the step "apart" was committed.
func (j *Journal) mayHaveProbed(token string) bool {
	apart := slices.Index(j.op.Steps, "apart")
	return !j.op.Kind.FromDead() && (apart < 0 || slices.Contains(j.op.Steps[:apart], stepAttemptPrefix+token))
}
