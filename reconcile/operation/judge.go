package operation

import "github.com/novaplan/novaplan/cluster/state"

// EndState is the observed state of the domain at one end of a migration.
type EndState string

// The states of an end.
const (
	Unread   EndState = "unread"   // the host does not answer
	Gone     EndState = "gone"     // no such domain
	Off      EndState = "off"      // defined, no process
	On       EndState = "on"       // running, or paused for a reason other than migration
	Leaving  EndState = "leaving"  // being migrated away
	Arriving EndState = "arriving" // being migrated in, not running yet
	Halted   EndState = "halted"   // paused by a migration that did not end
	Strange  EndState = "strange"  // not ours, saved, stuck in post-copy, or of an unknown generation
)

// Verdict says how a migration continues, given the states of its two ends.
type Verdict string

// The verdicts.
const (
	Proceed      Verdict = "proceed"       // do (or repeat) the migration
	Arrived      Verdict = "arrived"       // the guest is at the destination: finish
	Wait         Verdict = "wait"          // a migration is in progress: observe again
	Undo         Verdict = "undo"          // the guest stays at the source: clean up the destination
	ResumeSource Verdict = "resume-source" // resume the guest at the source, then undo
	ResumeDest   Verdict = "resume-dest"   // resume the guest at the destination
	Freeze       Verdict = "freeze"        // the guest's location is unknown: change nothing
)

// Judge returns the verdict for the two ends of a migration. landed is true if the guest has been seen running at the
// destination.
type Judge func(kind state.Kind, landed bool, source, destination EndState) Verdict
