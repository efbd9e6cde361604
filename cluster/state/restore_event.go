package state

import (
	"fmt"
	"time"

	"github.com/novaplan/novaplan/internal/advise"
)

// describeRollback says how far a restore has taken a dead host's guest back, and how to get its newer disks.
// It returns "" for other evacuations.
func (t *transition) describeRollback(op *Operation) string {
	if t.Level < levelRealSize || op.Kind != RestoreElsewhere || op.Backup == nil && !op.OntoReplica {
		return ""
	}
	text := ""
	if op.OntoReplica {
		text = fmt.Sprintf("; the replica is %s old", t.Time.Sub(op.DataAt).Round(time.Second))
	} else {
		for _, id := range op.Backup.IDs {
			if b, ok := t.Backups.Get(id); ok {
				text = fmt.Sprintf("; the backup is %s old", t.Time.Sub(b.At).Round(time.Second))
			}
		}
	}
	if op.Doubt != "" {
		text += ", and was taken although " + op.Doubt
	}
	if t.Level >= levelFailover && t.IsProtected(op.Instance) {
		return text + "; the trash holds the newer disks, and " + advise.Command("status") + " says how to read them"
	}
	if t.Level >= levelFailover {
		return text + fmt.Sprintf("; the trash holds the newer disks: once its old host is back, %s goes back to them, "+
			"and %s says how to read them instead", advise.Command("revert %s", op.Instance), advise.Command("status"))
	}
	if in, ok := t.Instances.Get(string(op.Instance)); ok && in.TrashRetention > 0 {
		text += fmt.Sprintf("; for %s after its old host is back, %s fetches the newer disks",
			in.TrashRetention, advise.Command("revert %s", op.Instance))
	}
	return text
}
