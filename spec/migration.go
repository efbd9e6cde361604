package spec

import "time"

// Migration limits how much moves at once, and says what a guest that is hard to move has to put up with.
type Migration struct {
	ParallelPerHost int `json:"parallel_per_host,omitempty"` // 0: 2; in flight at either end
	ParallelTotal   int `json:"parallel_total,omitempty"`    // 0: 8
	BandwidthMiBps  int `json:"bandwidth,omitempty"`         // per migration, MiB/s; 0: no limit
	MaxDowntimeMs   int `json:"max_downtime_ms,omitempty"`   // 0: the hypervisor's default

	Timeout   time.Duration `json:"timeout,omitempty"`    // of a live one; 0: none, as long as it gets on
	OnTimeout MigrationEnd  `json:"on_timeout,omitempty"` // "": AbortMigration
	// a guest that writes faster than is copied isn't slowed
	NoAutoConverge bool `json:"no_auto_converge,omitempty"`

	Source Source `json:"source,omitzero"`
}

// MigrationEnd is what is done with a live migration that takes too long.
type MigrationEnd string

// The ends of a live migration, with Nova's words for them.
const (
	AbortMigration MigrationEnd = "abort" // the guest runs on where it was; live_migration_timeout_action = abort
	PauseGuest     MigrationEnd = "pause" // it stands still until the rest is copied; force_complete
	// it goes on at the destination and fetches the rest; live_migration_permit_post_copy
	PostCopy MigrationEnd = "post-copy"
)

// Hard reports whether anything says how guests are moved that are hard to move.
func (m *Migration) Hard() bool { return m.Timeout > 0 || m.OnTimeout != "" || m.NoAutoConverge }
