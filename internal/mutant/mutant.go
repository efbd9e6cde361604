// Package mutant lists the bugs that can be planted on purpose to show that the simulation (internal/test/simulation) finds
// them. All the constants are false in a normal build. internal/test/simulation/mutants sets planted in a copy of this file,
// and runs the simulation with that copy.
package mutant

const planted = ""

const (
	// ActBeforeCommit begins an operation before its start is known to be committed to the record.
	ActBeforeCommit = planted == "act_before_commit"
	// BlankAtTakeover empties the disks of the fleet in the takeover that follows the restore of an old record.
	BlankAtTakeover = planted == "blank_at_takeover"
	// ChangeThroughAnyHost creates and deletes the volumes of a shared volume group through the host that needs them.
	ChangeThroughAnyHost = planted == "change_through_any_host"
	// ComparePaths takes a file for unused unless a domain names it as a disk, by the very same path.
	ComparePaths = planted == "compare_paths"
	// DetachBeforeStop pulls a volume out of a running guest that the same plan shuts down.
	DetachBeforeStop = planted == "detach_before_stop"
	// DropBackupParent records the changes of a disk as a full backup.
	DropBackupParent = planted == "drop_backup_parent"
	// DropGeneration accepts any existing domain of an instance as the one to be defined, regardless of its generation.
	DropGeneration = planted == "drop_generation"
	// FenceOnTimeout takes a host for off if its fence device doesn't answer either.
	FenceOnTimeout = planted == "fence_on_timeout"
	// ForgetInFlight counts a moving instance only on its current host, not on its destination.
	ForgetInFlight = planted == "forget_in_flight"
	// HideGaps lists nothing that a plan finds unreached as needing attention.
	HideGaps = planted == "hide_gaps"
	// HideInterruption doesn't say in a plan that a cold migration interrupts its guest.
	HideInterruption = planted == "hide_interruption"
	// IgnoreAutostart starts a guest elsewhere, although its dead host will start it again when it returns.
	IgnoreAutostart = planted == "ignore_autostart"
	// IgnoreHigher plans and acts on a domain even though its generation is ahead of the record.
	IgnoreHigher = planted == "ignore_higher"
	// IgnoreHold prunes a backup although it is held.
	IgnoreHold = planted == "ignore_hold"
	// IgnoreReturn keeps a host fenced although it gives signs of life.
	IgnoreReturn = planted == "ignore_return"
	// LoseEvent observes a host once, and afterwards only when the host sends an event.
	LoseEvent = planted == "lose_event"
	// PlaceBeforeRevoke retries a failed attempt on another host before the attempt is undone.
	PlaceBeforeRevoke = planted == "place_before_revoke"
	// RebootAfterMove restarts a guest once its live migration has arrived.
	RebootAfterMove = planted == "reboot_after_move"
	// RebootForBackup restarts a guest before it is backed up.
	RebootForBackup = planted == "reboot_for_backup"
	// RollBackSnapshot takes the recorded files for a guest's disks, although an external snapshot has covered them.
	RollBackSnapshot = planted == "roll_back_snapshot"
	// SkipBlocklist gives a fenced host's disks in Ceph to others, although it may only be cut off.
	SkipBlocklist = planted == "skip_blocklist"
	// SkipLastRound moves a guest live onto its replica without what it wrote just before it got its layers.
	SkipLastRound = planted == "skip_last_round"
	// SkipMerge takes a round's changes for merged into the replica.
	SkipMerge = planted == "skip_merge"
	// SkipReadBack takes a host for off, and so evacuates it, once its switch has accepted the command.
	SkipReadBack = planted == "skip_read_back"
	// SkipTPM doesn't give a host the saved state of a guest's TPM.
	SkipTPM = planted == "skip_tpm"
	// MergeIntoNeededBase merges an overlay into the base of a discarded snapshot, although other files stand on it.
	MergeIntoNeededBase = planted == "merge_into_needed_base"
	// SkipZeroing takes a logical volume that an interrupted attempt has left for filled.
	SkipZeroing = planted == "skip_zeroing"
	// TrustDeadline assumes that a host that doesn't answer before the deadline holds nothing.
	TrustDeadline = planted == "trust_deadline"
	// TrustLocalPool deletes a file of the trash by its path, and asks only the host on which it was given up.
	TrustLocalPool = planted == "trust_local_pool"
	// TrustOldCopy takes a complete copy of a disk for current, although its source may have been written since.
	TrustOldCopy = planted == "trust_old_copy"
	// TrustOldLeader takes a host for off because an earlier leader has recorded that it would switch it off.
	TrustOldLeader = planted == "trust_old_leader"
	// TrustOneSupply switches and reads only the first device of a level.
	TrustOneSupply = planted == "trust_one_supply"
	// TrustUnfinished goes on with an unfinished backup as if the guest had written nothing since.
	TrustUnfinished = planted == "trust_unfinished"
	// UndoDeletesUsedDisk undoes an operation by deleting its new disks, although the guest may have written to them.
	UndoDeletesUsedDisk = planted == "undo_deletes_used_disk"
)
