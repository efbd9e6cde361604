package driftcontrol

import (
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/drift"
)

// Options configure the drift controller. Zero fields have defaults.
type Options struct {
	Interval     time.Duration // time between full observations of a host, plus or minus a tenth
	Debounce     time.Duration // delay between an event and the observation that it triggers
	Confirm      time.Duration // how long a difference must last before it is reported or repaired
	Steady       time.Duration // how long a host that came back must answer before its guests are repaired
	Housekeeping time.Duration // time between housekeeping rounds
	Parallel     int           // number of hosts that are observed at once

	// Policy returns the policy for automatic approval. By default the record's settings decide.
	Policy func() planner.Policy
	// Offers, if not nil, supplies the specs of a watched folder.
	Offers *SpecQueue
	// Meter, if not nil, receives measurements and the status.
	Meter Meter
}

// The defaults of Options.
const (
	DefaultInterval     = time.Minute
	DefaultDebounce     = 200 * time.Millisecond
	DefaultConfirm      = 3 * time.Second
	DefaultSteady       = 30 * time.Second
	DefaultHousekeeping = 10 * time.Minute
)

// Meter receives the drift controller's measurements and status. Its methods must not block.
type Meter interface {
	// HostObserved is called after each observation of a host.
	HostObserved(took time.Duration, reached bool)
	// Planned is called after each attempt to compute a plan, from any goroutine.
	Planned(origin Origin, took time.Duration, err error)
	// RepairsApproved is called when the repair of n differences of one kind was approved.
	RepairsApproved(kind drift.Kind, n int)
	// StatusChanged is called with each new status.
	StatusChanged(drift.Status)
}

func (o Options) withDefaults(rec Record) Options {
	or := func(d *time.Duration, otherwise time.Duration) {
		if *d <= 0 {
			*d = otherwise
		}
	}
	or(&o.Interval, DefaultInterval)
	or(&o.Debounce, DefaultDebounce)
	or(&o.Confirm, DefaultConfirm)
	or(&o.Steady, DefaultSteady)
	or(&o.Housekeeping, DefaultHousekeeping)
	if o.Parallel <= 0 {
		o.Parallel = 1
	}
	if o.Policy == nil {
		o.Policy = func() planner.Policy { return policyOf(rec.State().Settings) }
	}
	if o.Offers == nil {
		o.Offers = NewSpecQueue()
	}
	if o.Meter == nil {
		o.Meter = noMeter{}
	}
	return o
}

// Origin is the reason for which a plan is computed.
type Origin string

// The origins.
const (
	ForDrift  Origin = "drift"  // to repair drift
	ForOffers Origin = "offers" // to decide about an offered spec
)

type noMeter struct{}

func (noMeter) HostObserved(time.Duration, bool)     {}
func (noMeter) Planned(Origin, time.Duration, error) {}
func (noMeter) RepairsApproved(drift.Kind, int)      {}
func (noMeter) StatusChanged(drift.Status)           {}

// policyOf returns the policy for automatic approval that the settings define.
func policyOf(s state.Settings) planner.Policy {
	return planner.Policy{
		Auto: planner.AutoApply(s.Auto()),
		Cap:  planner.Cap{Count: s.CapCount, Share: float64(s.CapPercent) / 100},
	}
}
