package journal

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/reconcile/disk"
)

// These steps end with the host and the path of a disk that a migration deletes. The last of them counts.
const (
	stepDeleting         = "deleting "            // The deletion is about to be sent.
	stepDeletionAnswered = "deletion answered "   // No deletion is under way any more.
	stepDeletionLost     = "unanswered deletion " // Operations that earlier releases began have this after the call.
)

func deletionSuffix(at disk.Ref) string { return " " + string(at.Host) + " " + at.Path() }

// DeletingStep returns the step to commit before a file's deletion is sent. A number makes the step unique.
func (j Journal) DeletingStep(at disk.Ref) string {
	return fmt.Sprint(stepDeleting, len(j.DeletionSteps(at)), deletionSuffix(at))
}

// DeletionAnsweredStep returns the step that takes a DeletingStep back.
func (j Journal) DeletionAnsweredStep(at disk.Ref) string {
	return fmt.Sprint(stepDeletionAnswered, len(j.DeletionSteps(at)), deletionSuffix(at))
}

// MayBeDeleted reports whether a deletion of the file may have been sent, and is not known to have been answered.
func (j Journal) MayBeDeleted(at disk.Ref) bool {
	steps := j.DeletionSteps(at)
	return len(steps) > 0 && !strings.HasPrefix(steps[len(steps)-1], stepDeletionAnswered)
}

// DeletionSteps returns the steps about deletions of the file, oldest first.
func (j Journal) DeletionSteps(at disk.Ref) []string {
	return slices.DeleteFunc(slices.Clone(j.Op.Steps), func(step string) bool {
		isDeletion := strings.HasPrefix(step, stepDeleting) || strings.HasPrefix(step, stepDeletionAnswered) ||
			strings.HasPrefix(step, stepDeletionLost)
		return !isDeletion || !strings.HasSuffix(step, deletionSuffix(at))
	})
}
