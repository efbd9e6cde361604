package journal

import "strconv"

// A step whose text ends with a space is a prefix. Its comment says what follows.

// An attempt commits these steps, each followed by its token.
const (
	StepAttempt = "files "  // files with this token may exist
	StepCopied  = "copied " // the files with this token are complete
)

// These steps are followed by the ID of a backup, before its first plain file is made and after the last is complete.
const (
	StepPacking = "packing "
	StepPacked  = "packed "
)

// One of these and its token says that an attempt streams the disks, and so which temporary files it has.
const (
	StepStream          = "streaming disks "
	StepStreamSnapshots = "streaming snapshots "
)

// StepLanded is committed once the guest of a live migration was seen running at the destination. The disk there is
// then known to be the newest, even if that host fails before the source can be read.
const StepLanded = "landed"

// StepOffAtDest is committed if the guest of a live migration was seen off at the destination without having landed. It
// may have run there unseen, so the files there go to the trash instead of being deleted.
const StepOffAtDest = "off at destination"

// StepFingerprints is followed by the attempt's token and the fingerprints, separated by spaces.
const StepFingerprints = "fingerprints "

// The disks of an adopted guest keep their paths in a migration, so a name doesn't prove whose a file is. An attempt
// commits these steps for such a file at the destination, each followed by the disk's position and the token.
const (
	StepFree     = "free "     // no file had the name, and the attempt is about to create one
	StepMade     = "made "     // it has created the file
	StepWhole    = "whole "    // the copy of a borrowed file is complete, and any guest may use it
	StepDropping = "dropping " // a deletion may have been sent
	StepReleased = "released " // its file is gone or was never made: one of that name is somebody else's
	StepLeft     = "left "     // a volume has the name, and it can't be known whether the attempt created it
)

// FileStep returns a step about the copy of disk i in an attempt.
func FileStep(prefix string, i int, token string) string {
	return prefix + strconv.Itoa(i) + " " + token
}

// StepFlat is committed like StepFree, before a FlatCopy is created.
const StepFlat = "flat "

// A move commits these steps. The first two are followed by a disk's position and a token, the others by the token.
const (
	StepMirror    = "mirror "    // a file may exist that the running guest's disk is mirrored into
	StepCopy      = "copy "      // a file may exist that the disk is copied into while nothing uses it
	StepSwitching = "switching " // the file is complete, and the host may have been told to use it
	StepSwitched  = "switched "  // the file is the disk
)

// StepRanAtSource is committed when the guest may have run at a migration's source after the final step, on a definition
// that arrived late. That definition may go again, or the host may fall silent.
const StepRanAtSource = "ran at source"

// StepUndoing is the prefix of the step that is committed before an undo does what rules out going forward.
// The cause follows the prefix.
const StepUndoing = "undoing: "

// StepProbe is followed by the token of the probes that may exist in the instance's shared pools.
const StepProbe = "probe "

// These steps are followed by the token of their attempt.
const (
	StepPausing = "pausing " // the guest was running, and may have been paused
	StepSizes   = "sizes "   // and by the sizes of the disks, in JSON
)
