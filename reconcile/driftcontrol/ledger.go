package driftcontrol

import (
	"slices"
	"time"

	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/spec"
)

// ledger tracks the open differences between the hosts and the record.
type ledger struct {
	open   map[drift.Key]*difference
	byHost map[spec.Address][]drift.Key
	notes  []commit.Note // notes that are not yet written to the history
}

// difference is an entry of the ledger.
type difference struct {
	finding   drift.Finding
	since     time.Time
	count     int  // number of observations that found it
	reported  bool // a note was queued for the history
	triggered bool // its confirmation has triggered a repair round
}

func newLedger() *ledger {
	return &ledger{open: map[drift.Key]*difference{}, byHost: map[spec.Address][]drift.Key{}}
}

// forget drops the differences of a host that is no longer ours.
func (l *ledger) forget(host spec.Address) { l.replace(host, nil, time.Time{}) }

// lastingKinds are the kinds of difference that an operation on their guest usually leaves as they are.
var lastingKinds = []drift.Kind{drift.Running, drift.Redefined, drift.Size, drift.Image}

// keepUnseen keeps the reported differences of the guests that an observation of a host has skipped, because they were
// worked on or have left. The next look at their hosts decides. It returns a function that must follow replace.
func (l *ledger) keepUnseen(host spec.Address, b drift.Baseline) (restore func()) {
	kept := map[drift.Key]spec.Address{}
	l.byHost[host] = slices.DeleteFunc(l.byHost[host], func(key drift.Key) bool {
		e := l.open[key]
		in, ok := b.State.Instances.Get(string(key.Address))
		if !ok || e == nil || !e.reported || e.finding.Host != host || !slices.Contains(lastingKinds, key.Kind) ||
			in.Host == host && b.IsUntouched(in.Address) {
			return false
		}
		kept[key], e.finding.Host = in.Host, in.Host
		return true
	})
	return func() {
		for key, on := range kept {
			if !slices.Contains(l.byHost[on], key) {
				l.byHost[on] = append(l.byHost[on], key)
			}
		}
	}
}

// replace sets the findings of a host. It returns the differences that are new and those that have disappeared.
func (l *ledger) replace(host spec.Address, found []drift.Finding, now time.Time) (fresh, gone []*difference) {
	before := l.byHost[host]
	keys := make([]drift.Key, 0, len(found))
	for _, f := range found {
		key := f.Key()
		e := l.open[key]
		if e == nil {
			e = &difference{since: now}
			l.open[key] = e
			fresh = append(fresh, e)
		}
		e.finding = f
		e.count++
		keys = append(keys, key)
	}
	for _, key := range before {
		if e := l.open[key]; e != nil && e.finding.Host == host && !slices.Contains(keys, key) {
			delete(l.open, key)
			gone = append(gone, e)
		}
	}
	if len(keys) == 0 {
		delete(l.byHost, host)
	} else {
		l.byHost[host] = keys
	}
	return fresh, gone
}

func (l *ledger) addNote(about spec.Address, kind, text string) {
	l.notes = append(l.notes, commit.Note{Address: about, Kind: kind, Text: kind + ": " + text})
}

// requeueNotes puts notes that could not be written back at the front of the queue.
func (l *ledger) requeueNotes(unwritten []commit.Note) { l.notes = append(unwritten, l.notes...) }
