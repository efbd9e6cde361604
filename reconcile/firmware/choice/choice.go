// Package choice decides which copy of a guest's firmware state counts, and what becomes of the state that its host
// has. It is pure. Begin at [Choose].
package choice

import "bytes"

// Part is one of the two files of the firmware state. Its value is its name in messages.
type Part string

// The parts.
const (
	Variables Part = "UEFI variables"
	TPM       Part = "TPM state"
)

// State is a guest's firmware state in the clear. A part that is missing is nil.
type State struct {
	Variables, TPM []byte
	TPMVersion     string
}

// Of returns the content of a part.
func (s State) Of(part Part) []byte {
	if part == TPM {
		return s.TPM
	}
	return s.Variables
}

// IsEmpty reports whether both parts are missing.
func (s State) IsEmpty() bool { return s.Variables == nil && s.TPM == nil }

// Or fills the missing parts from another state.
func (s State) Or(other State) State {
	if s.Variables == nil {
		s.Variables = other.Variables
	}
	if s.TPM == nil {
		s.TPM, s.TPMVersion = other.TPM, other.TPMVersion
	}
	return s
}

// Occasion is what an operation does with the guest.
type Occasion int

// The occasions.
const (
	Boot     Occasion = iota // a start or reboot, in a domain that stays defined
	Define                   // a restore or revert, or the repair of a lost domain
	Return                   // a return from the trash or the shelf
	Failover                 // a move away from a dead host
	Undo                     // the undo of an operation that has replaced the guest's state
)

// Facts are all that the choice depends on.
type Facts struct {
	Occasion   Occasion
	TPMVersion string // of the guest's TPM, or "" if it has none

	Requested State // the copy of a backup, snapshot, revert or reboot; in an undo, the guest's former state
	Current   State // the record's copy
	Backup    State // the copy in the guest's last backup

	BackupIsNewer     bool // than Current
	CurrentIsFinal    bool // Current was read when the guest's last domain was removed
	CurrentIsFromHere bool // Current was read on this host
	WasElsewhere      bool // the guest's images or its trash entry are recorded on another host
	CannotUndo        bool // the guest's own state can't be recorded before it is replaced

	// These facts concern the one part that Choice.Action is about.
	Part    Part
	OnHost  []byte
	Writing bool // the operation has committed that it begins to write the part
	Wrote   bool // the operation has committed that the host has the part, so the guest may have run since
}

// Standing says what the state on the guest's host is worth.
type Standing int

// The standings.
const (
	Newest   Standing = iota // It is the guest's latest state, and stays.
	Outdated                 // It is certainly from an earlier stay on that host.
	Doubtful                 // It is probably from an earlier stay, and is set aside before it is overwritten.
	Replaced                 // It is the guest's latest state, and is recorded for an undo before it is overwritten.
)

// Action is what happens to one part on the host.
type Action int

// The actions.
const (
	Leave    Action = iota // Nothing is done.
	Accept                 // The host's part counts as given.
	Write                  // The chosen part is written.
	Refill                 // The chosen part is written, with a warning that the host had lost it.
	Displace               // The host's part is set aside, and then the chosen part is written.
)

// Choice is the answer of Choose.
type Choice struct {
	Given    State // the copy that counts, unless the host's state is the Newest
	UnfitTPM bool  // the copy's TPM state is left out of Given, because the guest's TPM has another version
	Standing Standing
	Action   Action
}

// Choose decides which copy counts. The fields of its answer other than Action don't depend on the facts about a part.
func Choose(f Facts) Choice {
	c := Choice{Given: f.Current, Standing: Newest}
	switch {
	case f.Occasion == Failover && f.BackupIsNewer:
		c.Given, c.Standing = f.Requested.Or(f.Backup).Or(f.Current), Doubtful
	case f.Occasion == Failover:
		c.Given, c.Standing = f.Requested.Or(f.Current).Or(f.Backup), Doubtful
	case !f.Requested.IsEmpty() && f.CannotUndo:
		c.Given = f.Requested
	case !f.Requested.IsEmpty(), f.Occasion == Undo:
		c.Given, c.Standing = f.Requested, Replaced
	case f.WasElsewhere && f.CurrentIsFinal:
		c.Standing = Outdated
	// The guest ran elsewhere in an undone undelete, or this host has only the replica of its shelved images.
	case f.WasElsewhere, f.Occasion == Return && f.CurrentIsFinal && !f.CurrentIsFromHere:
		c.Standing = Doubtful
	}
	if c.Given.TPM != nil && (f.TPMVersion == "" || c.Given.TPMVersion != f.TPMVersion) {
		c.Given.TPM, c.UnfitTPM = nil, true
	}
	c.Action = chooseAction(f, c.Given.Of(f.Part), c.Standing)
	return c
}

func chooseAction(f Facts, given []byte, standing Standing) Action {
	isGuests := f.OnHost != nil && !f.Writing // Otherwise the file may be what an interrupted write has left.
	switch {
	case given == nil, f.Occasion == Undo && !f.Writing:
		return Leave
	case f.Occasion == Undo:
		return Write
	case f.OnHost != nil && f.Wrote, isGuests && standing == Newest && f.Occasion == Boot:
		return Leave
	case bytes.Equal(f.OnHost, given), isGuests && standing == Newest:
		return Accept
	case isGuests && standing == Doubtful:
		return Displace
	case standing == Newest && f.Occasion == Boot:
		return Refill
	}
	return Write
}
