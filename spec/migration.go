package spec

import "time"

// Migration limits concurrent migrations and sets the policy for live migrations that don't converge.
type Migration struct {
	ParallelPerHost int `json:"parallel_per_host,omitempty"` // as source or destination; 0: 2
	ParallelTotal   int `json:"parallel_total,omitempty"`    // 0: 8
	BandwidthMiBps  int `json:"bandwidth,omitempty"`         // per migration, MiB/s; 0: no limit
	MaxDowntimeMs   int `json:"max_downtime_ms,omitempty"`   // 0: the hypervisor's default

	// Timeout limits a live migration. If it is 0, a migration may run as long as it makes progress.
	Timeout   time.Duration `json:"timeout,omitempty"`
	OnTimeout MigrationEnd  `json:"on_timeout,omitempty"` // "": AbortMigration
	// NoAutoConverge turns off the throttling of a guest that dirties memory faster than it can be copied.
	NoAutoConverge bool `json:"no_auto_converge,omitempty"`

	Source Source `json:"source,omitzero"`
}

// MigrationEnd is the action taken when a live migration times out.
type MigrationEnd string

// The actions on timeout, each with its equivalent in Nova.
const (
	// AbortMigration leaves the guest running on the source host (live_migration_timeout_action = abort).
	AbortMigration MigrationEnd = "abort"
	// PauseGuest pauses the guest until its remaining memory is copied (force_complete).
	PauseGuest MigrationEnd = "pause"
	// PostCopy resumes the guest on the destination host, which fetches the remaining memory on demand
	// (live_migration_permit_post_copy).
	PostCopy MigrationEnd = "post-copy"
)

// Hard reports whether m sets any option for migrations that don't converge.
func (m *Migration) Hard() bool { return m.Timeout > 0 || m.OnTimeout != "" || m.NoAutoConverge }
