package state

import (
	"fmt"
	"time"
)

// These texts go into the history, which is a part of the record. So a new wording needs a level.

// describeOperation begins with the operation's name, and goes on with where it works or on what.
func (t *transition) describeOperation(op *Operation) string {
	name := op.Name()
	switch {
	case t.Level < levelDefaults:
		return t.describeEarlierOperation(op)
	case op.Action == Migrate, op.Action == MoveSnapshot:
		return fmt.Sprintf("%s %s -> %s", name, op.From, op.To)
	case op.IsScheduledCopy() && !op.IsBackup():
		return "scheduled " + name
	case op.IsBackup(), op.Kind == Restore:
		return name
	case op.Action == TendBackups:
		return name + " backups"
	case op.Action == CacheImage:
		return name + " " + op.Image.Short()
	case op.Kind == Rebuilt && len(op.Swaps) > 0: // It may undo a restore or a failover.
		return name + " to earlier disks"
	case op.Kind == Rebuilt:
		return name + " of a rebuild"
	case op.Action == Resize:
		return name + " to " + op.Flavor.Short()
	case op.Volume != nil && op.Instance != "":
		return name + " " + string(op.Volume.Address)
	case op.To != "" && op.Instance != "" || op.Kind.Returns():
		return name + " on " + string(op.To)
	}
	return name
}

// describeEarlierOperation has the words of the levels below levelDefaults, which all members must write alike.
func (t *transition) describeEarlierOperation(op *Operation) string {
	switch {
	case op.Reverts:
		return fmt.Sprintf("revert %s -> %s", op.From, op.To)
	case op.IsFailover():
		return fmt.Sprintf("failover %s -> %s", op.From, op.To)
	case op.Action == PlaceReplica && op.To == "":
		return "removal of the replica"
	case op.Kind.FromDead():
		return fmt.Sprintf("%s %s -> %s", op.Kind, op.From, op.To)
	case op.Kind.Returns():
		return fmt.Sprintf("%s on %s", op.Kind, op.To)
	case op.Action == Migrate:
		return fmt.Sprintf("%s-migrate %s -> %s", op.Kind, op.From, op.To)
	case op.IsScheduledCopy() && !op.IsBackup() && t.Level >= levelIdentity:
		return "scheduled snapshot"
	case op.IsScheduledCopy(), op.IsBackup():
		return "backup"
	case op.Kind == Restore:
		return "restore"
	case op.Action == TendBackups:
		return string(op.Kind) + " of backups"
	case op.Action == MoveSnapshot:
		return fmt.Sprintf("move %s -> %s", op.From, op.To)
	case op.Action == CacheImage:
		return "cache " + op.Image.Short()
	case op.Kind == Rebuilt && len(op.Swaps) > 0 && t.Level >= levelDrift: // It may undo a restore or a failover.
		return "revert to earlier disks"
	case op.Kind == Rebuilt:
		return "revert of a rebuild"
	case op.Action == CheckReady:
		return "readiness check"
	case op.Action == Reboot:
		return string(op.Kind) + " reboot"
	case op.Action == Resize:
		return "resize to " + op.Flavor.Short()
	case op.Volume != nil && op.Instance != "":
		return fmt.Sprintf("%s %s", op.Action, op.Volume.Address)
	case op.To != "" && op.Instance != "":
		return fmt.Sprintf("%s on %s", op.Action, op.To)
	}
	return string(op.Action)
}

// describeSource names the backup or snapshot that an operation has restored, if any.
func (t *transition) describeSource(op *Operation) string {
	switch {
	case t.Level < levelDefaults, op.Backup == nil, op.IsFailover(), !op.IsRestore() && op.Action != RestoreVolume:
	case op.Backup.Snapshot != nil && op.Backup.Snapshot.Trash != "":
		return ", from the trash"
	case op.Backup.Snapshot != nil:
		return ", from " + string(op.Backup.Snapshot.Address.Local())
	case len(op.Backup.IDs) > 0:
		return ", from the backup " + op.Backup.IDs[0]
	}
	return ""
}

// describeSuccess returns the details for a successful operation's event: its duration, a forced power-off and its
// reason.
func (t *transition) describeSuccess(op *Operation) string {
	text := " in " + t.Time.Sub(op.Started).Round(time.Second).String()
	if op.hasStep(StepForced) {
		text += ", with its power cut because it didn't shut down in time"
		if t.Level >= levelRealSize {
			text += " (see shutdown_timeout)"
		}
	}
	if op.Reason.Message != "" {
		text += ": " + op.Reason.Message
	}
	return text
}
