// Package mutant has the bugs that are planted on purpose, to show that the simulation finds them; see
// docs/simulation.md. None is in a build. internal/simulation/mutants names one in planted, in a copy of this file, and
// simulates with that.
package mutant

const planted = ""

const (
	// ActBeforeCommit begins an operation without knowing that its start is in the record.
	ActBeforeCommit = planted == "act_before_commit"
	// DropGeneration takes any definition of a guest for the one that was to be made, whatever its generation.
	DropGeneration = planted == "drop_generation"
	// ForgetInFlight counts guests on their way nowhere but where they are.
	ForgetInFlight = planted == "forget_in_flight"
	// IgnoreHigher plans for and works on a domain that is ahead of the record as if it weren't.
	IgnoreHigher = planted == "ignore_higher"
	// LoseEvent looks at a host a first time, then only when that tells that something happened there.
	LoseEvent = planted == "lose_event"
	// PlaceBeforeRevoke tries what failed on another host before it is undone.
	PlaceBeforeRevoke = planted == "place_before_revoke"
	// TrustDeadline takes a host that says nothing until patience ends for one that holds nothing.
	TrustDeadline = planted == "trust_deadline"
)
