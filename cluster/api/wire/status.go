package wire

import "time"

// StatusFormat is the format_version of a status.
const StatusFormat = "1.0"

// Status is what is there.
type Status struct {
	FormatVersion string     `json:"format_version"`
	Fleet         string     `json:"fleet"`
	Cluster       string     `json:"cluster"` // UUID of the record; its claim stands on the hosts
	Mode          string     `json:"mode"`
	Revision      uint64     `json:"revision"`
	AppliedAt     time.Time  `json:"applied_at,omitzero"`
	AppliedBy     string     `json:"applied_by,omitempty"`
	Activity      *Activity  `json:"activity,omitempty"` // absent: nothing is under way
	Hosts         []Host     `json:"hosts"`
	Instances     []Instance `json:"instances"`
	Pending       []Pending  `json:"pending"`
	// Waiting are plans that somebody has to approve.
	Waiting []PendingPlan `json:"waiting,omitempty"`
	Trash   []Trash       `json:"trash"`
	// Snapshots are images that were made of instances.
	Snapshots []DiskSnapshot `json:"snapshots,omitempty"`
	// Volumes are disks that outlive the instances that they are attached to.
	Volumes []Volume `json:"volumes,omitempty"`
	// Folder is the one that is watched; absent: none is.
	Folder *Folder `json:"folder,omitempty"`
	// Unheeded are settings in the configuration of the server that answers which aren't in force, because the record
	// has others.
	Unheeded []Unheeded `json:"unheeded_settings,omitempty"`
	// Keeping is what the controller found that keeps the fleet; absent: none does.
	Keeping *Keeping `json:"keeping,omitempty"`
	// LeftAlone says, after a takeover, which files it found and left alone, why, and what to do.
	LeftAlone []string `json:"left_alone,omitempty"`
}

// Folder is how a watched folder stands.
type Folder struct {
	Path string `json:"path"`
	// that keeps what it says from coming into force: the last good spec stays
	Problem string    `json:"problem,omitempty"`
	Detail  []string  `json:"detail,omitempty"` // of the problem, and further ones: a line each
	Since   time.Time `json:"since,omitzero"`   // when the problem began
	Good    time.Time `json:"good,omitzero"`    // when the folder was without mistakes last
	Refused int       `json:"refused"`          // how often it was refused
}

// Unheeded is a setting that a server's configuration has otherwise than the record.
type Unheeded struct {
	Name       string `json:"name"` // as in the configuration; "drift KIND" for a kind of drift
	InForce    string `json:"in_force"`
	Configured string `json:"configured"`
}

// Host is one host with what is used of it.
type Host struct {
	Address  string    `json:"address"`
	Name     string    `json:"name"`
	Zone     string    `json:"zone,omitempty"`
	Mode     string    `json:"mode"`   // in force
	Wanted   string    `json:"wanted"` // mode in the spec, which may not be applied yet
	State    string    `json:"state"`  // up, unreachable, unclaimed, foreign, unknown
	Error    string    `json:"error,omitempty"`
	LastSeen time.Time `json:"last_seen,omitzero"`
	// nobody has read what it holds since the record was restored or rebuilt
	Unread    bool   `json:"unread,omitempty"`
	Instances int    `json:"instances"`
	VCPUs     Use    `json:"vcpus"`
	Memory    Use    `json:"memory_mib"`
	Disk      Use    `json:"disk_mib"`
	Pools     []Pool `json:"pools,omitempty"`
	URI       string `json:"uri"`

	// OtherGuests are, of a host that is to be emptied, the domains there that aren't this fleet's: nothing moves them.
	OtherGuests []string `json:"other_guests,omitempty"`
}

// Pool is a pool of a host, in MiB. Of a shared one every host tells the same, as it was last seen from there.
type Pool struct {
	Path     string `json:"path"`
	Shared   bool   `json:"shared,omitempty"`
	Size     int64  `json:"size_mib"`     // without what is reserved for the host itself
	Free     int64  `json:"free_mib"`     // nothing is written there
	Promised int64  `json:"promised_mib"` // to instances of this fleet: the virtual size of their disks
	Written  int64  `json:"written_mib"`  // what these disks really take
	Other    int64  `json:"other_mib"`    // what else takes space: trash, cached images, foreign domains, other files
	Limit    int64  `json:"limit_mib"`    // what may be promised in all
}

// Use is how much of something is taken. More than there is may be promised: Limit is Total times Ratio.
type Use struct {
	Used int64 `json:"used"` // by instances of this fleet
	// by domains that are not novaplan's; of disk, by all that isn't a disk of an instance
	Foreign int64   `json:"foreign"`
	Total   int64   `json:"total"` // without what is reserved for the host itself
	Limit   int64   `json:"limit"`
	Ratio   float64 `json:"ratio"`
}

// Instance is one instance.
type Instance struct {
	Address  string `json:"address"`
	Name     string `json:"name"`
	Host     string `json:"host,omitempty"`
	HostName string `json:"host_name,omitempty"`
	// what it does: running, stopped, paused, suspended, creating, migrating, missing, unknown, ...
	State     string   `json:"state"`
	Wanted    string   `json:"wanted"`           // what the spec in force says; absent when it is to go
	Locked    string   `json:"locked,omitempty"` // why changes of it are refused; absent: they aren't
	Addresses []string `json:"addresses"`
	Flavor    string   `json:"flavor,omitempty"`
	VCPUs     int      `json:"vcpus"`
	MemoryMiB int64    `json:"memory_mib"`
	DiskMiB   int64    `json:"disk_mib"`
	UUID      string   `json:"uuid,omitempty"`
	Domain    string   `json:"domain,omitempty"`
	NICs      []NIC    `json:"nics"`
	Note      string   `json:"note,omitempty"` // why it is frozen, ...

	// GuestAddresses are those that its guest has, as far as that is known; loopback and link-local ones only when
	// there is nothing else. Addresses are those that it was assigned.
	GuestAddresses []GuestAddress `json:"guest_addresses,omitempty"`
}

// NIC is one network interface.
type NIC struct {
	Name    string `json:"name"`
	Network string `json:"network"`
	MAC     string `json:"mac"`
	IP      string `json:"ip,omitempty"`
}

// Pending is an approved operation that is not finished.
type Pending struct {
	Operation
	Reason  Reason    `json:"reason"`
	Started time.Time `json:"started,omitzero"`
}

// DiskSnapshot is an image that was made of an instance's root disk.
type DiskSnapshot struct {
	Address  string    `json:"address"`
	Instance string    `json:"instance"` // of which it was made
	Host     string    `json:"host"`     // that has its file; any for a shared pool
	Path     string    `json:"path"`
	DiskMiB  int64     `json:"disk_mib"` // the smallest root disk for it
	At       time.Time `json:"at"`
	// "guest off", "file systems frozen", or "guest running, as after a power cut"
	How     string `json:"how"`
	Kept    bool   `json:"kept,omitempty"`    // by its block in the spec
	Backup  bool   `json:"backup,omitempty"`  // made for the backup block of its instance
	Rotated bool   `json:"rotated,omitempty"` // of a backup: newer ones take its place
}

// Volume is a disk that outlives the instances that it is attached to.
type Volume struct {
	Address  string `json:"address"`
	Serial   string `json:"serial"`             // by which the guest finds it: /dev/disk/by-id/virtio-SERIAL
	Instance string `json:"instance,omitempty"` // that has it
	Host     string `json:"host"`               // that has its file; any for a shared pool
	HostName string `json:"host_name"`
	Shared   bool   `json:"shared,omitempty"` // every host has its file
	Path     string `json:"path"`
	SizeMiB  int64  `json:"size_mib"`
}

// Trash is disks of an instance that was terminated or got others, a discarded snapshot, or a volume that left the
// spec.
type Trash struct {
	Instance string    `json:"instance"`
	Host     string    `json:"host"`
	Disks    []string  `json:"disks"`
	Expires  time.Time `json:"expires"`
}

// Hosts are all hosts.
type Hosts struct {
	Hosts []Host `json:"hosts"`
}

// Instances are all instances.
type Instances struct {
	Instances []Instance `json:"instances"`
}
