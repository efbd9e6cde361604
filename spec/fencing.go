package spec

import (
	"cmp"
	"slices"
	"time"
)

// Fencing is the policy for hosts that fall silent.
type Fencing struct {
	// Enabled lets a server fence such hosts and evacuate them without being asked.
	Enabled bool `json:"enabled,omitempty"`
	// Patience is how long a host may be silent; 0 means DefaultPatience.
	Patience time.Duration `json:"patience,omitempty"`
	// QuietTime is how long a new leader fences nothing; 0 means DefaultQuietTime.
	QuietTime time.Duration `json:"quiet_time,omitempty"`
	// Leases is the shared directory in which the hosts' sanlock keeps its leases, or "".
	Leases string `json:"leases,omitempty"`
	Source Source `json:"source,omitzero"`
}

// The defaults of Fencing.
const (
	DefaultPatience  = time.Minute
	DefaultQuietTime = 2 * time.Minute
)

// WithDefaults returns the policy with its zero times replaced by the defaults.
func (f Fencing) WithDefaults() Fencing {
	f.Patience, f.QuietTime = cmp.Or(f.Patience, DefaultPatience), cmp.Or(f.QuietTime, DefaultQuietTime)
	return f
}

// Fence is a device that switches a host off.
type Fence struct {
	Agent   string            `json:"agent"`
	Options map[string]Secret `json:"options,omitempty"`
	// Level groups devices: all of one level must be off, and a higher level is tried if a lower one fails. 0 means 1.
	Level int `json:"level,omitempty"`
}

// Fences returns the host's devices in order of level, each with its level set.
func (h *Host) Fences() []Fence {
	if h.Fence == nil {
		return nil
	}
	all := append([]Fence{*h.Fence}, h.MoreFences...)
	for i := range all {
		all[i].Level = cmp.Or(all[i].Level, 1)
	}
	slices.SortStableFunc(all, func(a, b Fence) int { return cmp.Compare(a.Level, b.Level) })
	return all
}
