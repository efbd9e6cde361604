package journal

import "strconv"

// A step whose text ends with a space is a prefix. Its comment says what follows.

// Any attempt commits these steps, each followed by the attempt's token.
const (
	StepAttempt = "files "  // files with this token may exist
	StepCopied  = "copied " // the files with this token are complete
)

// StepFingerprints is followed by the attempt's token and the fingerprints, separated by spaces.
const StepFingerprints = "fingerprints "

// StepUndoing is committed before an undo does something that rules out going forward. It is followed by the cause of
// the undo.
const StepUndoing = "undoing: "

// A rebuild on another host commits one of these steps before its first attempt, if the guest is to lose or get
// its config drive. The spec may change again while the operation is open, but its disks must not.
const (
	StepNoDrive  = "no config drive"
	StepNewDrive = "new config drive"
)

// A migration commits these steps.
const (
	// StepProbe is followed by the token of the probe files that may exist in the instance's shared pools.
	StepProbe = "probe "
	// StepSent is followed by the token of an attempt into whose files a live migration may have been sent.
	StepSent = "sent "
	// StepLanded says that the guest of a live migration was seen running at the destination. The disk there is then
	// known to be the newest, even if that host fails before the source can be read.
	StepLanded = "landed"
	// StepOffAtDest says that the guest of a live migration was seen off at the destination without having landed. The
	// guest may have run there unseen, so the files there go to the trash instead of being deleted.
	StepOffAtDest = "off at destination"
	// StepRanAtSource says that the guest may have run at the source after the final step, on a definition that arrived
	// late. It is committed because that definition may disappear again, or the host may fall silent.
	StepRanAtSource = "ran at source"
	// StepFlat says that a FlatCopy may exist. FileStep adds the disk's position and the token.
	StepFlat = "flat "
)

// The disks of an adopted guest keep their paths in a migration, so a name doesn't prove who owns a file. An attempt
// commits these steps for such a file at the destination. FileStep adds the disk's position and the token.
const (
	StepFree     = "free "     // no file had the name, and the attempt is about to create one
	StepMade     = "made "     // the attempt has created the file
	StepWhole    = "whole "    // the copy of a borrowed file is complete, and any guest may use it
	StepDropping = "dropping " // a deletion may have been sent
	StepReleased = "released " // the attempt's file is gone or was never made: a file of that name is somebody else's
	StepLeft     = "left "     // a volume has the name, and it can't be known whether the attempt created it
)

// A move between pools commits these steps. The first two are followed by a disk's position and a token, the others
// only by the token.
const (
	StepMirror    = "mirror "    // a file may exist that the running guest's disk is mirrored into
	StepCopy      = "copy "      // a file may exist that the disk is copied into while nothing uses it
	StepSwitching = "switching " // the file is complete, and the host may have been told to use it
	StepSwitched  = "switched "  // the file is the disk
)

// A snapshot of a guest or a volume commits these steps, each followed by the attempt's token.
const (
	StepPausing = "pausing " // the guest was running, and may have been paused
	StepSizes   = "sizes "   // the token is followed by the sizes of the disks, in JSON
)

// A backup that streams its disks commits one of these steps, followed by the attempt's token. The step says which
// temporary files the attempt has; see Journal.StreamRefs.
const (
	StepStream          = "streaming disks "     // the disks themselves are read
	StepStreamSnapshots = "streaming snapshots " // instant snapshots of the disks are read
)

// These are the steps of an attempt at a backup that walks its disks.
const (
	StepWalking     = "walking "     // and its token; see Journal.StrideRef
	StepPackingPart = "part-begun "  // and the ID of its backup, and the stem of a plain file that may exist
	StepPackedPart  = "part-packed " // and that stem
)

// StepBeside is followed by the token of an attempt whose temporary copies lie beside the disks; see Journal.BesideRef.
const StepBeside = "copying beside "

// A backup that its host writes commits these steps, each followed by the backup's ID.
const (
	StepPacking = "packing " // its plain files may exist
	StepPacked  = "packed "  // all of its plain files are complete
)

// FileStep returns a step about the copy of disk i in an attempt.
func FileStep(prefix string, i int, token string) string {
	return prefix + strconv.Itoa(i) + " " + token
}
