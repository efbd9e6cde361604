package hypervisor

// MigrateRequest holds the destination and the options of a migration.
type MigrateRequest struct {
	Dest           Target
	Address        string       // where the data goes; "" leaves that to the destination
	Encrypted      bool         // QEMU sends over TLS, and each end checks the other's certificate; it rules out PostCopy
	Via            string       // Route.Via, which the destination's certificate must name
	Stamp          Stamp        // written into the destination's definition: the next generation
	CopyDisks      []string     // paths whose overlay is copied; empty files for them must exist there
	Flatten        bool         // CopyDisks are copied with their backing files, into files that have none
	Renames        []DiskRename // disks that have another path at the destination
	Media          []DiskRename // media that have another path at the destination, if a drive holds them
	SharedStorage  bool         // the spec declares that both hosts see the disks that aren't copied
	BandwidthMiBps int
	MaxDowntimeMs  int
	NoAutoConverge bool  // don't throttle a guest that dirties memory faster than it is copied
	PostCopy       bool  // allow a later switch to post-copy by HurryMigration
	NICs           []NIC // as plugged at the destination; nil: unchanged

	// KeptMarks are the marks that the copies of qcow2 disks get. The disks lose all others, even if the migration fails.
	KeptMarks []string

	// Name is set for a guest that OpenStack Nova made. It gets this name, and loses what ties it to its host.
	Name string

	Pinning *Pinning // its CPUs and cells at the destination; nil: unchanged
	// SynchronousWrites makes each write to CopyDisks wait until the destination has it too, so that their copy
	// converges. A host that is too old for it answers ErrUnsupported.
	SynchronousWrites bool
}

// MigrationPhase is what a live migration is doing. The phases follow each other in this order.
type MigrationPhase int

// The phases.
const (
	Preparing     MigrationPhase = iota // the destination's QEMU starts, and there are no figures
	CopyingDisks                        // the figures leave out the memory
	CopyingMemory                       // the remaining bytes are those of the present pass
)

// HurryMode is a way to force a migration to finish.
type HurryMode int

const (
	// HurryPause pauses the guest and copies the remaining memory at full speed.
	HurryPause HurryMode = iota
	// HurryPostCopy runs the guest at the destination at once, where it fetches the remaining memory on demand. The
	// migration can then no longer be aborted, and the guest is lost if it fails.
	HurryPostCopy
	// HurryFail cuts the connections of the disks in any phase, so that an abort doesn't wait for a dead network.
	HurryFail
)

// DiskRename is a disk that has another file at a migration's destination.
type DiskRename struct {
	From string `json:"from"` // path at the source
	To   string `json:"to"`   // path at the destination
	// Format is that of To, if it may differ from that of From.
	Format string `json:"format,omitempty"`
}

// JobProgress is the progress of a libvirt job, which is a migration or a disk copy.
type JobProgress struct {
	BytesTotal     int64 `json:"bytes_total"`
	BytesDone      int64 `json:"bytes_done"`
	BytesRemaining int64 `json:"bytes_remaining"`
	BytesPerSecond int64 `json:"bytes_per_second"`
	DirtyRate      int64 `json:"dirty_rate"` // bytes/s
	ElapsedMs      int64 `json:"elapsed_ms"`
	DowntimeMs     int64 `json:"downtime_ms"`

	// These fields are set only for a migration.
	Phase    MigrationPhase `json:"phase,omitempty"`
	Throttle int            `json:"throttle,omitempty"` // the percentage of their time that the vCPUs are denied
	Paused   bool           `json:"paused,omitempty"`   // the guest is paused until the migration ends
}
