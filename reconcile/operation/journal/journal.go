// Package journal reads the steps that an operation has committed, and derives from them the files that it may have
// made, and how far each has come. It asks no host. Begin at [Journal.Files].
//
// An attempt is one try at making a set of files. It has a unique token, which is part of their names. Each kind of
// operation has a source file here that derives those names.
//
// The steps (steps.go) and the names of the files are stored formats: an operation that an earlier release left open
// must find its files again.
package journal

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
)

// Journal is a view of an operation's committed steps.
type Journal struct {
	Op *state.Operation // the operation, with the steps that are committed so far
	// Instance is the working copy: the recorded instance with the changes that the operation is to make. It is nil for
	// an operation on a host.
	Instance *state.Instance
	Shelved  *state.Shelved // the instance's entry, if it is shelved
}

// Open returns the journal of a copy of an open operation. It fails if the record lacks what the operation works on.
func Open(st state.State, op state.Operation) (Journal, error) {
	j := Journal{Op: &op}
	if op.IsReleased() { // The record may have another guest by now, or none.
		j.Op.Volume, j.Instance = op.Backup.Released.Volume, new(op.Backup.Released.Guest)
		return j, nil
	}
	j.Op.Volume = withCurrentFile(st, op.Volume)
	if op.Instance == "" {
		if op.Action == state.MoveDisks || op.Kind == state.OfDisks || op.Volume != nil && op.Backup != nil {
			j.Instance = LoneVolume(op)
			j.Instance.Host = cmp.Or(op.From, op.To)
		}
		return j, nil
	}
	inst, err := workingCopy(st, op)
	if err != nil {
		return Journal{}, err
	}
	if op.Setup != nil {
		inst = inst.WithSetup(op.Setup)
	}
	if op.Action == state.Redefine && len(op.Buses) > 0 {
		inst = inst.WithBuses(op.Buses)
	}
	j.Instance = inst
	j.Shelved, _ = st.Shelved.Get(string(op.Instance))
	return j, nil
}

// StepsOf returns a journal without an instance, which knows the steps but not the files.
func StepsOf(op state.Operation) Journal { return Journal{Op: &op} }

// IsCommitted reports whether the step was committed, by this leader or an earlier one.
func (j Journal) IsCommitted(step string) bool { return slices.Contains(j.Op.Steps, step) }

// HasSteps reports whether any step was committed.
func (j Journal) HasSteps() bool { return len(j.Op.Steps) > 0 }

// StepsWith returns the rest of each step that begins with one of the prefixes, oldest first.
func (j Journal) StepsWith(prefixes ...string) (all []string) {
	for _, step := range j.Op.Steps {
		for _, prefix := range prefixes {
			if rest, ok := strings.CutPrefix(step, prefix); ok {
				all = append(all, rest)
			}
		}
	}
	return all
}

// AddStep adds to the operation a step that the record has accepted.
func (j Journal) AddStep(step string) { j.Op.Steps = append(slices.Clip(j.Op.Steps), step) }

// Attempts returns the tokens of the attempts at the present destination, oldest first. A migration that an older
// release began has no attempts, because its files have the source's names.
func (j Journal) Attempts() []string { return j.StepsWith(StepAttempt) }

// LastAttempt returns the token of the latest attempt, which must exist.
func (j Journal) LastAttempt() string {
	tokens := j.Attempts()
	return tokens[len(tokens)-1]
}

// CommittedFingerprints returns the fingerprints that an attempt has committed last.
func (j Journal) CommittedFingerprints(token string) (committed []string) {
	for _, list := range j.StepsWith(StepFingerprints + token + " ") {
		committed = strings.Fields(list)
	}
	return committed
}

// UndoCause returns the cause in the step StepUndoing, or nil if the operation is not being undone.
func (j Journal) UndoCause() error {
	if causes := j.StepsWith(StepUndoing); len(causes) > 0 {
		return errors.New(causes[0])
	}
	return nil
}
