package spec

import "time"

// Survive is the check that the guests of any one lost host, or zone, would find a place on the other hosts.
type Survive struct {
	Loss      LossUnit `json:"loss,omitempty"`       // "" means LoseHost
	OnFailure string   `json:"on_failure,omitempty"` // "block", or else it warns
}

// Blocks reports whether a failure of the check stops a plan.
func (s *Survive) Blocks() bool { return s.OnFailure == "block" }

// LossUnit is the failure domain that a fleet must survive.
type LossUnit string

// The units of loss.
const (
	LoseHost LossUnit = "host"
	LoseZone LossUnit = "zone"
)

// Rebalance says how guests are moved to keep a fleet in shape.
type Rebalance struct {
	Strategy Strategy `json:"strategy,omitempty"` // "" means Spread
	By       Measure  `json:"by,omitempty"`       // "" means ByPromise
	// Gain is the percentage by which the imbalance, or for Pack the number of hosts in use, is to fall. With 0, moves
	// are made for as long as they are worthwhile.
	Gain     int `json:"gain,omitempty"`
	MaxMoves int `json:"max_moves,omitempty"` // 0 means no limit, except that a server then makes no move unasked
	// Interval is the least time between two rounds of a server; 0 means DefaultRebalanceInterval.
	Interval time.Duration `json:"interval,omitempty"`
}

// DefaultRebalanceInterval is the default of Rebalance.Interval.
const DefaultRebalanceInterval = time.Hour

// Strategy is the aim of rebalancing.
type Strategy string

// The strategies.
const (
	Spread Strategy = "spread" // all hosts are equally full
	Pack   Strategy = "pack"   // as many hosts as possible are empty
)

// Measure is the metric by which rebalancing weighs a guest.
type Measure string

// The measures.
const (
	ByPromise Measure = "promised" // the memory and vCPUs of its flavor
	ByLoad    Measure = "load"     // the memory and processor time that it uses
)
