package recovery

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/operation"
)

// These short names keep the tables below readable.
const (
	unread   = operation.Unread
	gone     = operation.Gone
	off      = operation.Off
	on       = operation.On
	leaving  = operation.Leaving
	arriving = operation.Arriving
	halted   = operation.Halted
	strange  = operation.Strange

	proceed = operation.Proceed
	arrived = operation.Arrived
	wait    = operation.Wait
	undo    = operation.Undo
	resumeS = operation.ResumeSource
	resumeD = operation.ResumeDest
	freeze  = operation.Freeze
)

// ends lists the states of an end in the order of the tables' columns.
var ends = [...]operation.EndState{gone, off, on, leaving, arriving, halted, strange, unread}

// table maps source (row) and destination (column) to a verdict.
type table map[operation.EndState][len(ends)]operation.Verdict

// live is the table for live migrations. The hypervisors hand the guest over themselves, so a running destination means
// that the source has stopped. If both seem to run, the instance is frozen.
//
//   - If neither end has the domain, or it is off at the destination and the source can't be read, it is frozen.
//   - A guest that stopped during the migration stays where it is defined. If it is off at both ends, the destination's
//     definition may be a leftover, or the guest ran there until that host failed. It is then unknown which disk is
//     newer, unless the guest was seen running there.
//   - If both ends are halted, the source has all of the memory, so the guest resumes there.
var live = table{
	//         gone     off      on       leaving  arriving halted   strange  unread   <- destination
	gone:     {freeze, arrived, arrived, freeze, wait, resumeD, freeze, freeze},
	off:      {undo, freeze, arrived, freeze, wait, resumeD, freeze, freeze},
	on:       {proceed, proceed, freeze, freeze, wait, undo, freeze, freeze},
	leaving:  {wait, wait, wait, freeze, wait, wait, freeze, wait},
	arriving: {freeze, freeze, freeze, freeze, freeze, freeze, freeze, freeze},
	halted:   {resumeS, resumeS, wait, freeze, wait, resumeS, freeze, freeze},
	strange:  {freeze, freeze, freeze, freeze, freeze, freeze, freeze, freeze},
	unread:   {freeze, freeze, freeze, freeze, wait, freeze, freeze, freeze},
}

// landed is the table for live migrations whose guest has been seen running at the destination. The newest data is
// there, so the guest stays there even if it is off by now. A guest that runs at the source again was started by hand,
// which is accepted once the destination has no domain.
var landed = table{
	//         gone     off      on       leaving  arriving halted   strange  unread   <- destination
	gone:     {freeze, arrived, arrived, freeze, wait, resumeD, freeze, freeze},
	off:      {freeze, arrived, arrived, freeze, wait, resumeD, freeze, freeze},
	on:       {proceed, freeze, freeze, freeze, wait, freeze, freeze, freeze},
	leaving:  {wait, wait, wait, freeze, wait, wait, freeze, wait},
	arriving: {freeze, freeze, freeze, freeze, freeze, freeze, freeze, freeze},
	halted:   {freeze, freeze, wait, freeze, wait, freeze, freeze, freeze},
	strange:  {freeze, freeze, freeze, freeze, freeze, freeze, freeze, freeze},
	unread:   {freeze, freeze, freeze, freeze, wait, freeze, freeze, freeze},
}

// cold is the table for cold migrations. These define the domain at the destination, then undefine it at the source,
// then start it at the destination.
var cold = table{
	//         gone     off      on       leaving  arriving halted   strange  unread   <- destination
	gone:     {freeze, proceed, proceed, freeze, freeze, freeze, freeze, freeze},
	off:      {proceed, proceed, proceed, freeze, freeze, freeze, freeze, freeze},
	on:       {proceed, proceed, freeze, freeze, freeze, freeze, freeze, freeze},
	leaving:  {freeze, freeze, freeze, freeze, freeze, freeze, freeze, freeze},
	arriving: {freeze, freeze, freeze, freeze, freeze, freeze, freeze, freeze},
	halted:   {undo, undo, freeze, freeze, freeze, freeze, freeze, freeze},
	strange:  {freeze, freeze, freeze, freeze, freeze, freeze, freeze, freeze},
	unread:   {freeze, freeze, freeze, freeze, freeze, freeze, freeze, freeze},
}

// Judge returns the verdict for the two ends of a migration. It is an operation.Judge.
func Judge(kind state.Kind, hasLanded bool, source, destination operation.EndState) operation.Verdict {
	t := cold
	switch {
	case kind == state.Live && hasLanded:
		t = landed
	case kind == state.Live:
		t = live
	}
	row, ok := t[source]
	if !ok {
		return freeze
	}
	for i, end := range ends {
		if end == destination {
			return row[i]
		}
	}
	return freeze
}
