package spec

// Shift is what comes of a move to or from an address that is in use: between elements of one list, or when blocks are
// given each other's names. Such moves are made all at once or not at all. "" is any other move.
type Shift string

// The choices.
const (
	ShiftNow  Shift = "now"  // with the revision that has it
	ShiftDone Shift = "done" // not by this revision: an earlier one made it, or what is there doesn't ask for it
)
