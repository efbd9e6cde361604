package plan

import "github.com/novaplan/novaplan/spec"

// The reasons of the moves that keep a fleet in shape.
const (
	ReasonMakeRoom  = "make-room" // another instance needs its room
	ReasonRebalance = "rebalance" // it evens the hosts out, empties one, or mends a soft group
	ReasonRoll      = "roll"      // its host is serviced by a roll
)

// The codes of messages about searches, survival and rolls.
const (
	CodeNotTogether = "not-together" // it is proven that some instances don't all fit
	CodeSearchLimit = "search-limit" // no placement was found, but there may be one
	CodeMakeRoom    = "make-room"    // they would fit if other guests moved aside
	CodeSurvival    = "survival"     // the guests of a lost host or zone would not all find a place
	CodeUnmovable   = "unmovable"    // a guest can't leave a host that is to be serviced
	CodeRolling     = "rolling"      // a roll is in progress
	CodeNoHost      = "no-host"      // an option names a host that doesn't exist
	CodeGainMissed  = "gain-missed"  // rebalancing falls short of the gain that was asked for
	CodeSoftGroup   = "soft-group"   // another choice of hosts would serve a soft group better
)

// IsMaintenance reports whether the plan is for a rebalance or a roll. It then decides nothing else.
func (o Options) IsMaintenance() bool { return o.Rebalance != nil || o.Roll != nil }

// IsWhatIf reports whether the plan rests on assumptions, and so must not be approved.
func (o Options) IsWhatIf() bool { return len(o.Lose)+len(o.Drain) > 0 }

// RollOptions ask for the waves of a new roll, or with Continue for the operations that the recorded one needs now.
type RollOptions struct {
	Continue      bool
	Hosts         []spec.Address // hosts or zones, by name or address; all if empty
	Max           int            // hosts in one wave; 0 means no limit
	StopUnmovable bool           // guests that can't move are stopped and started again
	AllowForeign  bool           // guests that aren't novaplan's may go down with their host
	Servers       Servers        `json:"-"` // the controller fills them in
}

// Wave is a set of hosts that are serviced at the same time.
type Wave struct {
	Hosts []spec.Address
	Moves int
	Stops []spec.Address // guests that are down meanwhile
	Stay  int            // guests that are off anyway
}

// Survival is the result of the spec's survive block.
type Survival struct {
	Loss    spec.LossUnit
	Checked int      // hosts or zones
	Failing []string // the names of the hosts or zones whose guests could not be placed
	Bound   int      // guests that aren't counted, because they are bound to their host or zone
	Local   int      // guests that are counted, but would need a backup because their disks are local
	// OnReplica counts the guests whose room was looked for on the host of their replica, and only there.
	OnReplica int
}

// Balance compares the hosts before and after a rebalance.
type Balance struct {
	Strategy spec.Strategy
	By       spec.Measure
	// Before and After are the imbalance: the standard deviation of the hosts' shares, in percentage points.
	Before, After float64
	Hosts         []HostBalance
}

// HostBalance is one host of a Balance.
type HostBalance struct {
	Host          spec.Address
	Before, After Share
}

// Share says how full a host is. All but Instances are percentages.
type Share struct {
	Instances   int
	Memory, CPU float64

	HugePages, DedicatedCPUs float64
}

// Capacity says how many more instances fit.
type Capacity struct {
	Pool     string // the directory in which their disks are counted
	Flavors  []FlavorCapacity
	Survival Survival
	Warnings []Message
}

// FlavorCapacity is the room for one flavor, if no other is added.
type FlavorCapacity struct {
	Flavor string
	Zone   string // "" for the whole fleet
	Now    int
	// OneHostLost is the number that fit after WorstHost is evacuated. It is 0 if its guests don't all fit.
	OneHostLost int
	WorstHost   string
}
