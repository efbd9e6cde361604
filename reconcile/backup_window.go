package reconcile

import (
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
)

// checkBackupWindow returns an error if a scheduled backup has waited until its window closed. One that precedes
// another operation, such as a rebuild, is made all the same.
func checkBackupWindow(st state.State, op *state.Operation, now time.Time) error {
	if op.Phase != state.Pending || !op.IsScheduledCopy() {
		return nil
	}
	rules := st.Desired.BackupRules(op.Subject())
	if rules == nil || rules.Schedule().IsOpen(now) {
		return nil
	}
	for other := range st.Open() {
		if slices.Contains(other.After, op.ID) {
			return nil
		}
	}
	command := advise.Command("snapshot %s", op.Subject())
	if rules.HasPlace() {
		command = advise.Command("backup %s", op.Subject())
	}
	return fmt.Errorf("its window has closed, and it comes first in the next; %s makes one now", command)
}
