package state

import "slices"

// Action is the type of an operation.
type Action string

// The actions. Each has its rows in actionTable, and all but Barrier have steps in reconcile/operation.
const (
	Create     Action = "create"    // build and start (or leave off) at To
	Terminate  Action = "terminate" // stop, undefine, disks to the trash, at From
	Migrate    Action = "migrate"   // From -> To, Kind says how
	StartUp    Action = "start"     // boot a shut-off guest, with regenerated XML
	Stop       Action = "stop"      // ACPI, then hard
	Pause      Action = "pause"
	Resume     Action = "resume"
	Suspend    Action = "suspend"  // managed save
	Redefine   Action = "redefine" // correct the definition without interrupting the guest
	CacheImage Action = "cache"    // precache Image in Pool on To
	ClaimHost  Action = "claim"    // claim the host To
	Unclaim    Action = "unclaim"  // release the host From, which left the spec
	Forget     Action = "forget"   // drop the instance and its stamp, but leave the guest alone
	Adopt      Action = "adopt"    // record and stamp a guest that is on To already
	Reboot     Action = "reboot"   // Kind says how
	Resize     Action = "resize"   // change the size on the same host
	Rescue     Action = "rescue"   // boot from a fresh disk, its own root disk second
	Unrescue   Action = "unrescue" // boot from its own root disk again, the fresh one to the trash
	Shelve     Action = "shelve"   // turn the disks into images in Pool and free the host
	Confirm    Action = "confirm"  // confirm a resize: the kept disks go to the trash
	// Revert restores the disks and size from before a resize, or the disks from before a rebuild or restore.
	Revert Action = "revert"

	// SnapshotOrBackup copies disks while their guest goes on. See Operation.IsSnapshot and Operation.IsBackup.
	SnapshotOrBackup Action = "snapshot"
	// RebuildOrRestore gives an instance new disks on its host, from its image or else from a backup or snapshot. The
	// old ones go to the trash. See Operation.IsRebuild and Operation.IsRestore.
	RebuildOrRestore Action = "rebuild"
	// RecreateDomain defines and starts a missing domain from the recorded disks. Despite its stored name, it reads no
	// backup.
	RecreateDomain Action = "restore"

	// Rewire gives an instance the NICs and the traffic filter of Operation.Build. Until it ends, the instance holds
	// both its old and its new addresses.
	Rewire Action = "rewire"

	// For volume actions, Operation.Volume is the resulting volume and Operation.Instance the instance that has or gets
	// it.
	CreateVolume Action = "create-volume" // at To
	DeleteVolume Action = "delete-volume" // its file goes to the trash
	GrowVolume   Action = "grow-volume"
	Attach       Action = "attach"
	Detach       Action = "detach"
	// RestoreVolume gives an unattached volume a new file at To, from the Snapshot and Disk of Operation.Backup.
	RestoreVolume Action = "restore-volume"

	// MoveDisks moves Operation.Volume, or else the instance's own disks, to Operation.Pool. A volume that no instance
	// has goes from From to To, which may be the same host.
	MoveDisks Action = "move-disks"

	// MoveSnapshot copies the snapshot of Operation.Move to the pools of its guest or volume, or to those of the same names
	// on To if that is Named. Its old files then go to the trash.
	MoveSnapshot Action = "move-snapshot"

	// CopyShelvedImages copies the images of a shelved instance from From to To, or only verifies them if these are
	// the same host. Its images on any other host then go to the trash. Despite its stored name, it has nothing to do
	// with a [Replica].
	CopyShelvedImages Action = "replicate"

	// PlaceReplica puts the Replica of an instance on To, or gives it up if To is empty. It copies nothing.
	PlaceReplica Action = "place-replica"

	// PutBack makes the files again that an instance has lost, and that hold none of its data: its host's copy of its
	// image, its config drive and its swap.
	PutBack Action = "put-back"

	// DeliverKey gives a running guest Operation.Key through its agent, and removes the keys that it was given before.
	DeliverKey Action = "deliver-key"

	// CheckReady waits until a guest is ready. It changes nothing on a host, so other operations may run beside it.
	CheckReady Action = "check-ready"

	// Barrier does nothing. Many operations wait for it instead of for the many that it waits for. It has no steps: its
	// start is its end.
	Barrier Action = "barrier"

	// TendBackups is the action that verifies, holds, releases, discards or scans backups. It concerns no instance.
	TendBackups Action = "backups"
)

// Actions returns all actions.
func Actions() (all []Action) {
	for _, row := range actionTable {
		all = append(all, row.action)
	}
	return all
}

// Redefines reports whether an action redefines an instance's domain on the same host, which raises its generation.
func (a Action) Redefines() bool { return a.row().domain != noRedefinition }

// ExchangesDisks reports whether an action replaces disks of an instance. The recorded instance keeps its old disks
// until the operation is done.
func (a Action) ExchangesDisks() bool { return a.row().domain == exchangesDisks }

// Interrupts reports whether every variant of an action interrupts a running guest that remains in the spec.
func (a Action) Interrupts() bool {
	all := a.row().variants
	return len(all) > 0 && !slices.ContainsFunc(all, func(v variantRow) bool { return !v.guest.Interrupts() })
}

// isRolling reports whether an action is applied to a block a few instances at a time, until the first failure.
func (a Action) isRolling() bool { return bool(a.row().rolling) }

// IgnoresDisks reports whether an action works whichever disks of its own an adopted guest has.
func (a Action) IgnoresDisks() bool { return a.row().disks == ignoresDisks }

// UsesRecordedDisks reports whether an action copies, grows or trashes the disks that the record has for an adopted
// guest, without replacing them by new disks on the same host. The domain must then still use those disks.
func (a Action) UsesRecordedDisks() bool { return a.row().disks == usesRecordedDisks }

// Activity returns the state that an instance shows during an action, or "" for the state of its domain. That state
// can mislead: a guest that is being created is paused for a moment, although no user paused it.
func (a Action) Activity() string { return a.row().activity }
