package state

import "strings"

// Variant is one way to do an action, such as a hot resize or a failover. It says what an operation is: the planner,
// the controller's queue, the command line, the page and the simulation's judge all ask it. See actionTable.
type Variant struct {
	Action      Action
	Kind        Kind
	OntoReplica bool

	Name       string // what users call it, unless Operation.Name knows better
	Lane       Lane
	Guest      GuestEffect
	Definition DefinitionEffect
	Readiness  Readiness

	level uint32 // that the record needs for it
}

// Lane says with which others an operation shares its workers, so that slow work can't hold up urgent work.
type Lane int

// The lanes.
const (
	LaneMain       Lane = iota
	LaneEvacuation      // a guest is down until the operation ends, and it copies no disk
	LaneCopy            // it reads disks for hours; see Operation.SharesFleetsTurns for who counts against the limit
	LaneCheck           // it only waits for a guest, and changes nothing on a host
)

// GuestEffect is what an operation does to a guest that runs, or is meant to.
type GuestEffect int

// The effects on a guest.
const (
	GuestUntouched GuestEffect = iota
	GuestMoved                 // it keeps running, on another host
	GuestPaused
	GuestResumed
	GuestStopped   // its QEMU process ends, and it stays in the spec
	GuestRestarted // its QEMU process ends, and it boots again if it was running
	GuestStarted
	GuestRecovered // it boots on another host, because its own is dead
	GuestEnded     // it is stopped for good
)

// ShutsDown reports whether the QEMU process of a guest ends that is to run again some day.
func (e GuestEffect) ShutsDown() bool { return e == GuestStopped || e == GuestRestarted }

// Interrupts reports whether a running guest stops serving although it remains in the spec.
func (e GuestEffect) Interrupts() bool { return e.ShutsDown() || e == GuestPaused }

// Starts reports whether a guest that was not running runs afterwards, on the host that it has or is given.
func (e GuestEffect) Starts() bool { return e == GuestStarted || e == GuestResumed }

// DefinitionEffect is what an operation does to the persistent definition of a domain.
type DefinitionEffect int

// The effects on a definition.
const (
	DefinitionKept     DefinitionEffect = iota // it may be amended or carried along, but no edit by hand is lost
	DefinitionNew                              // there was none
	DefinitionReplaced                         // the next one is generated from the record, whatever edits this has
	DefinitionRemoved
)

// Readiness says who waits until the guest of an operation is ready, if its block asks for that.
type Readiness int

// The ways to learn that a guest is ready.
const (
	ReadyUnchecked Readiness = iota
	ReadyChecked             // a CheckReady follows if the guest boots
	ReadyWatched             // the operation waits by itself
)

// Variants returns all variants of all actions.
func Variants() (all []Variant) {
	for _, row := range actionTable {
		for _, v := range row.variants {
			all = append(all, v.of(row.action))
		}
	}
	return all
}

// Variant returns what the operation is. An action or a kind that this version doesn't know has no effects, and its
// stored words as a name.
func (o *Operation) Variant() Variant {
	rows := o.Action.row().variants
	for _, key := range [...]variantKey{{o.Kind, o.OntoReplica}, kind(o.Kind)} {
		for i := range rows {
			if rows[i].key == key {
				return rows[i].of(o.Action)
			}
		}
	}
	unknown := Variant{Action: o.Action, Kind: o.Kind, Name: strings.TrimSpace(string(o.Kind) + " " + string(o.Action))}
	if len(rows) > 0 {
		unknown.level = rows[0].level
	}
	return unknown
}

// ReasonMoved is the code of the reason of a Redefine that gives a guest the address of a moved block.
const ReasonMoved = "moved"

// Name returns what plans, progress and the history call the operation.
func (o *Operation) Name() string {
	switch {
	case o.Reverts:
		return string(Revert)
	case o.Resumes:
		return string(Resume)
	case o.Action == PlaceReplica && o.To == "":
		return "drop-replica"
	case o.Action == Redefine && o.Reason.Code == ReasonMoved:
		return "rename"
	}
	return o.Variant().Name
}

// RecordsResumes reports whether an operation can have Resumes.
func (st State) RecordsResumes() bool { return !st.isBelow(levelDefaults) }
