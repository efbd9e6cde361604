package state

import "github.com/novaplan/novaplan/spec"

// The record stores a backup under the action of snapshots, and a restore under that of rebuilds, creates or
// migrations. This file tells them apart.

// The kinds of operations that have a BackupJob.
const (
	// MakeBackup is the kind of a SnapshotOrBackup that copies all disks, or one volume, to a BackupStore.
	MakeBackup Kind = "elsewhere"
	// Restore is the kind of a RebuildOrRestore that replaces disks by those of a backup or snapshot, and of a create
	// that Revives.
	Restore Kind = "backup"
	// RestoreElsewhere is the kind of a migration whose source is dead, and whose disks come from Operation.Backup or
	// from a replica; see IsFailover.
	RestoreElsewhere Kind = "restore"

	VerifyBackups  Kind = "verify"
	DiscardBackups Kind = "discard"
	ScanBackups    Kind = "scan" // record the backups that a store has
	HoldBackups    Kind = "hold"
	ReleaseBackups Kind = "release"
)

// BackupJob holds the parameters of an operation on backups.
type BackupJob struct {
	Subject spec.Address `json:"subject,omitempty"` // of a TendBackups
	IDs     []string     `json:"ids,omitempty"`     // the backups to tend, or the one to restore
	Disk    string       `json:"disk,omitempty"`    // the only disks to restore; see ParseDiskChoices
	Store   BackupStore  `json:"store,omitzero"`    // to write to, to scan, or to prefer in a restore
	Asked   bool         `json:"asked,omitempty"`   // a command wants the backup, not the schedule
	// CopyTo is the bucket that gets a copy of the new backup, if any.
	CopyTo BackupStore `json:"copy_to,omitzero"`
	// Note is that of the holds to set.
	Note string `json:"note,omitempty"`
	// By is who has approved a TendBackups. The record sets it.
	By string `json:"by,omitempty"`
	// Without has the UUIDs of the attached volumes that a backup leaves out.
	Without []string `json:"without,omitempty"`
	// Full ends the chain early, to spread full copies over the nights.
	Full bool `json:"full,omitempty"`
	// Snapshot is what a restore brings back instead of a backup.
	Snapshot *DiskSnapshot `json:"snapshot,omitempty"`
	// Fills is set on a restore whose plan found the disks that it replaces empty. It needs levelDefaults.
	Fills bool `json:"fills,omitempty"`
	// Into says for a RestoreElsewhere which disk of the backup, by its name, goes to which position in Instance.Disks.
	Into map[string]int `json:"into,omitempty"`
	// Released is set by the step StepReadPrefix. After the operation's end, see UnstoredBackups.
	Released *Released `json:"released,omitempty"`
	// Awaited replaces its stack's part of State.Awaited when the operation is approved.
	Awaited []spec.Address `json:"awaited,omitempty"`
}

// BackupOperation returns the operation that makes a backup. The caller sets its Instance or Volume, and From.
func BackupOperation(job *BackupJob, reason Reason) Operation {
	return Operation{Action: SnapshotOrBackup, Kind: MakeBackup, Backup: job, Reason: reason}
}

// RestoreOperation returns the operation that restores disks of an instance on its own host. The caller sets its
// Instance and From.
func RestoreOperation(in *Instance, job *BackupJob, reason Reason) Operation {
	return Operation{Action: RebuildOrRestore, Kind: Restore, Build: new(*in), Backup: job, Reason: reason}
}

// IsBackup reports whether an operation makes a backup, by the schedule or on request.
func (o *Operation) IsBackup() bool { return o.Kind == MakeBackup }

// IsSnapshot reports whether an operation takes a snapshot.
func (o *Operation) IsSnapshot() bool { return o.Action == SnapshotOrBackup && !o.IsBackup() }

// IsScheduledCopy reports whether an operation makes a backup or a snapshot that is due by a backup block.
func (o *Operation) IsScheduledCopy() bool {
	return o.Snapshot != nil && o.Snapshot.ScheduledFor != "" || o.IsBackup() && o.Backup != nil && !o.Backup.Asked
}

func (o *Operation) isBackupOrScheduledSnapshot() bool { return o.IsScheduledCopy() || o.IsBackup() }

// IsRestore reports whether an operation gives an instance the disks of a backup, snapshot or replica, on whichever
// host, or Revives a volume. The restore of a volume that exists is the action RestoreVolume.
func (o *Operation) IsRestore() bool { return o.Kind == Restore || o.Kind == RestoreElsewhere }

// IsRebuild reports whether an operation gives an instance a new root disk from its image, on its own host.
func (o *Operation) IsRebuild() bool { return o.Action == RebuildOrRestore && o.Kind == "" }

// Revives reports whether the operation creates an instance or a volume with the identity and the data of a backup.
func (o *Operation) Revives() bool {
	return o.Kind == Restore && (o.Action == Create || o.Action == CreateVolume)
}

// BackedUp returns the instance or the volume of which an operation makes a backup.
func (o *Operation) BackedUp() spec.Address {
	o = o.WithGuest()
	if o.Volume != nil {
		return o.Volume.Address
	}
	return o.Instance
}
