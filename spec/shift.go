package spec

// Shift is the planner's decision on a move to or from an address that is in use, as when elements shift in a list or
// blocks swap names. Such moves are made all at once or not at all. Any other move has the zero value.
type Shift string

// The planner's decisions on a shift.
const (
	ShiftNow  Shift = "now"  // This revision makes the move.
	ShiftDone Shift = "done" // An earlier revision made the move, or the record doesn't call for it.
)
