package wire

import "time"

// RebalanceOptions ask for live moves that even the hosts out, or empty some.
type RebalanceOptions struct {
	Strategy string `json:"strategy,omitempty" enum:"spread,pack"`
	By       string `json:"by,omitempty" enum:"promised,load"`
	Gain     int    `json:"gain,omitempty" doc:"stop once the imbalance, or the hosts in use, have fallen by this percentage"`
	MaxMoves int    `json:"max_moves,omitempty"`
}

// Balance compares the hosts before and after a rebalance.
type Balance struct {
	Strategy string        `json:"strategy"`
	By       string        `json:"by"`
	Before   float64       `json:"imbalance_before" doc:"standard deviation of the hosts' shares, in percentage points"`
	After    float64       `json:"imbalance_after"`
	Hosts    []HostBalance `json:"hosts"`
}

// HostBalance is one host of a Balance.
type HostBalance struct {
	Host   string `json:"host"`
	Before Share  `json:"before"`
	After  Share  `json:"after"`
}

// Share says how full a host is.
type Share struct {
	Instances int     `json:"instances"`
	Memory    float64 `json:"memory_percent"`
	CPU       float64 `json:"cpu_percent"`

	HugePages     float64 `json:"huge_pages_percent,omitempty"`
	DedicatedCPUs float64 `json:"dedicated_cpus_percent,omitempty"`
}

// RollOptions ask for the waves of a new roll, or for the operations that the one in progress needs now.
type RollOptions struct {
	Continue      bool     `json:"continue,omitempty"`
	Hosts         []string `json:"hosts,omitempty" doc:"hosts or zones, by name or address; all if empty"`
	Max           int      `json:"max,omitempty" doc:"hosts in one wave; 0: no limit"`
	StopUnmovable bool     `json:"stop_unmovable,omitempty"`
	AllowForeign  bool     `json:"allow_foreign,omitempty"`
}

// Wave is a set of hosts that are serviced at the same time.
type Wave struct {
	Hosts []string `json:"hosts"`
	Moves int      `json:"moves"`
	Stops []string `json:"stops" doc:"guests that are down meanwhile"`
	Stay  int      `json:"stay" doc:"guests that are off anyway"`
}

// RollRequest asks for one step of a roll.
type RollRequest struct {
	Step    string   `json:"step" enum:"begin,resume,empty,check,next,end"`
	Version uint64   `json:"version,omitempty" doc:"of the last answer"`
	Hosts   []string `json:"hosts,omitempty" doc:"for check: the names of those whose service has ended"`
	// By names the user. It is accepted only from an in-process command; other callers are recorded as authenticated.
	By string `json:"by,omitempty"`

	Options     *Options `json:"options,omitempty" doc:"for begin: those of the plan"`
	Digest      string   `json:"digest,omitempty" doc:"for begin: that of the plan"`
	NoReboot    bool     `json:"no_reboot,omitempty" doc:"for begin and resume"`
	NoRebalance bool     `json:"no_rebalance,omitempty" doc:"for begin and resume"`
}

// Roll is the progress of a roll.
type Roll struct {
	Version     uint64     `json:"version" doc:"0: no roll is in progress"`
	By          string     `json:"by,omitempty"`
	Began       time.Time  `json:"began,omitzero" required:"false"`
	NoReboot    bool       `json:"no_reboot,omitempty"`
	NoRebalance bool       `json:"no_rebalance,omitempty"`
	Hosts       []RollHost `json:"hosts" doc:"in order of wave"`
	Named       []string   `json:"named,omitempty" doc:"the hosts and zones that it was begun for"`
}

// RollHost is the progress of one host.
type RollHost struct {
	Name  string `json:"name"`
	URI   string `json:"uri"`
	Wave  int    `json:"wave"`
	Stage string `json:"stage" enum:"waiting,draining,empty,back,done,skipped"`
	Waits string `json:"waits,omitempty" doc:"why this step has not brought it further"`
}
