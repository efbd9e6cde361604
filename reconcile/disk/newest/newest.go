// Package newest decides which of two copies of a guest's disks counts. An operation that moves or replaces disks has
// an old side and a new side. Package operation observes both, and [Judge] answers from those facts alone.
package newest

// Stage is how far an operation has got, according to the record.
type Stage int

// The stages, in order.
const (
	Copying   Stage = iota // The new files are not known to be complete.
	Offered                // They are complete, and somebody could start the guest on them by hand.
	Switching              // A host may have been told to change over to them.
	Current                // The guest was seen to have changed over.
)

// Domain is the state of the domain that has a side's files, as disks or as their backing files.
type Domain string

// The states of a domain.
const (
	Unread    Domain = "unread"    // The host can't be read, so the guest may run there.
	Fenced    Domain = "fenced"    // The host can't be read, and is known to be off.
	Absent    Domain = "undefined" // There is no such domain.
	Off       Domain = "off"       // It is defined, or is the halted end of a live migration.
	Suspended Domain = "suspended" // Its saved memory belongs to these files.
	Active    Domain = "active"    // It is running or paused.
	Astray    Domain = "astray"    // It has the files of neither side.
)

// Written says whether a side has changed since the two were equal.
type Written string

// The values of Written.
const (
	No    Written = "no"
	Yes   Written = "yes"
	Maybe Written = "unknown"
)

// Side is what is known of one copy.
type Side struct {
	Domain  Domain
	Written Written // of the files that exist
	Missing bool    // One of its files is known to be gone.
	Revived bool    // It was seen with a domain or new writes after the operation had left it.
}

// IsInUse reports whether a guest's memory depends on the side's files.
func (s Side) IsInUse() bool { return s.Domain == Active || s.Domain == Suspended }

// String describes the side for a message.
func (s Side) String() string {
	text := string(s.Domain)
	if s.Domain == Astray {
		text = "using other files"
	}
	switch s.Written {
	case Yes:
		text += " and was written after it was copied"
	case Maybe:
		text += " and may have been written"
	}
	if s.Missing {
		text += ", with a disk missing"
	}
	return text
}

// Facts is all that Judge goes by.
type Facts struct {
	Stage    Stage
	Old, New Side
}

// Answer names the side that the guest must go on with.
type Answer string

// The answers. After Both and Unknown, only an operator can choose.
const (
	Old     Answer = "old"
	New     Answer = "new"
	Both    Answer = "both" // Each side has something that the other lacks.
	Unknown Answer = "unknown"
)

// Judge returns the side that counts. One that is in use does, because whoever started the guest has chosen it. The
// other side may then still have writes of its own, so an answer never permits a deletion by itself.
func Judge(f Facts) Answer {
	mayStillRun := func(s Side) bool { return s.Domain == Unread && (s.Revived || s.Written == Yes) }
	switch {
	case f.Old.Domain == Astray, f.New.Domain == Astray, mayStillRun(f.Old), mayStillRun(f.New):
		return Unknown
	case f.Old.IsInUse() && f.New.IsInUse():
		return Both
	case f.Old.IsInUse():
		return Old
	case f.New.IsInUse():
		return New
	case f.Old.Domain == Unread, f.New.Domain == Unread:
		return Unknown
	}
	return judgeFiles(withPresumptions(f))
}

// withPresumptions takes a side for unwritten if the operation has not let the guest run there, and nothing suggests
// that a person did. Otherwise the death of either host would freeze every move.
func withPresumptions(f Facts) Facts {
	lacksSigns := func(s Side) bool { return s.Written == Maybe && s.Domain != Off && !s.Revived }
	if f.Stage == Copying && f.New.Written == Maybe || f.Stage == Offered && f.Old.Domain == Off && lacksSigns(f.New) {
		f.New.Written = No
	}
	if f.Stage == Current && lacksSigns(f.Old) {
		f.Old.Written = No
	}
	return f
}

// judgeFiles decides for a guest that runs nowhere.
func judgeFiles(f Facts) Answer {
	oldSuffices := !f.Old.Missing && f.New.Written == No
	newSuffices := !f.New.Missing && f.Old.Written == No && f.Stage != Copying
	// A file that is gone may have been written first, unless the operation had a reason to delete it.
	if f.New.Missing && f.Stage != Copying {
		oldSuffices = oldSuffices && f.Stage != Current && (f.Old.Domain != Absent || f.Old.Written != No)
	}
	if f.Old.Missing {
		newSuffices = newSuffices && (f.Stage == Current || f.Old.Domain == Absent)
	}
	switch {
	case newSuffices && (!oldSuffices || f.Stage >= Switching):
		return New
	case oldSuffices:
		return Old
	case f.Old.Written == Yes && f.New.Written == Yes:
		return Both
	}
	return Unknown
}
