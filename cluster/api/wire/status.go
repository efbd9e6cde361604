package wire

import "time"

// StatusFormat is the format_version of a status.
const StatusFormat = "1.0"

// Status is the current state of a fleet.
type Status struct {
	FormatVersion string     `json:"format_version"`
	Fleet         string     `json:"fleet"`
	Cluster       string     `json:"cluster"` // UUID of the record, which the claims on the hosts carry
	Mode          string     `json:"mode"`
	Revision      uint64     `json:"revision"`
	AppliedAt     time.Time  `json:"applied_at,omitzero"`
	AppliedBy     string     `json:"applied_by,omitempty"`
	Owner         string     `json:"owner,omitempty" enum:"api" doc:"of the selected stack, unless that is a folder"`
	Activity      *Activity  `json:"activity,omitempty"` // absent if no work is in progress
	Hosts         []Host     `json:"hosts"`
	Instances     []Instance `json:"instances"`
	Pending       []Pending  `json:"pending"`
	// Omitted counts the instances that were left out because of AboutHeader.
	Omitted int `json:"omitted,omitempty"`
	// Waiting lists the plans that need approval.
	Waiting []PendingPlan `json:"waiting,omitempty"`
	Trash   []Trash       `json:"trash"`
	// Snapshots are images that were made of instances.
	Snapshots []DiskSnapshot `json:"snapshots,omitempty"`
	// Backups are those that are kept in pools and folders of their own, the oldest first.
	Backups []Backup `json:"backups,omitempty"`
	// BackupProblems lists why the next backup or scheduled snapshot of instances would fail.
	BackupProblems []BackupProblem `json:"backup_problems,omitempty"`
	// RestoreProblems lists what a restore of their backups would lack.
	RestoreProblems []BackupProblem `json:"restore_problems,omitempty"`
	// NextBackups says when the next backups and scheduled snapshots are due.
	NextBackups       []NextBackup       `json:"next_backups,omitempty"`
	UnfinishedBackups []UnfinishedBackup `json:"unfinished_backups,omitempty"`
	// Volumes are disks that outlive the instances that they are attached to.
	Volumes []Volume `json:"volumes,omitempty"`
	// Folder describes the watched folder, if there is one.
	Folder *Folder `json:"folder,omitempty"`
	// Unheeded lists the settings in the responding server's configuration that the record overrides.
	Unheeded []OverriddenSetting `json:"unheeded_settings,omitempty"`
	// Keeping holds the findings of the drift controller, if one runs.
	Keeping *DriftStatus `json:"keeping,omitempty"`
	// LeftAlone lists the files that a takeover found and didn't adopt, with reasons and advice.
	LeftAlone []string `json:"left_alone,omitempty"`
	// AutoFencing is set if a server fences silent hosts, and evacuates fenced ones, without being asked.
	AutoFencing bool `json:"auto_fencing,omitempty"`
	// Attention lists what needs attention, the gravest first.
	Attention []Attention `json:"attention,omitempty"`
}

// NextBackup is the next backup or scheduled snapshot that a backup block asks for.
type NextBackup struct {
	Of       string    `json:"of" doc:"the address of an instance or a volume"`
	Last     time.Time `json:"last,omitzero" doc:"when its newest usable one was made"`
	Due      time.Time `json:"due"`
	Begins   time.Time `json:"begins,omitzero" doc:"the earliest time at which it may begin, unless that is now"`
	Snapshot bool      `json:"snapshot,omitempty" doc:"its block names no place, so it gets only snapshots"`
	Running  bool      `json:"running,omitempty"`
	Overdue  bool      `json:"overdue,omitempty" doc:"it has missed its window, or is late by half its interval"`
}

// BackupProblem is a reason why an instance's backups will fail.
type BackupProblem struct {
	Instance string `json:"instance"`
	Why      string `json:"why" doc:"what is wrong and what to do, for people"`
}

// Folder is the status of a watched folder.
type Folder struct {
	Path string `json:"path"`
	// Problem is the reason why the folder's spec can't come into force. The last good spec stays applied.
	Problem string    `json:"problem,omitempty"`
	Detail  []string  `json:"detail,omitempty"` // details and further problems, one line each
	Since   time.Time `json:"since,omitzero"`   // when the problem began
	Good    time.Time `json:"good,omitzero"`    // when the folder was last valid
	Refused int       `json:"refused"`          // how often it was refused

	Source     string      `json:"source,omitempty" doc:"names a spec_dir or a followed branch, as in revisions"`
	Stack      string      `json:"stack,omitempty" doc:"the tenant that it is for; none: the stack with the hosts"`
	Repository *Repository `json:"repository,omitempty" doc:"set if the files are those of a followed branch"`
}

// OverriddenSetting is a setting whose value in a server's configuration differs from the record's.
type OverriddenSetting struct {
	Name       string `json:"name"` // as in the configuration; "drift KIND" for a kind of drift
	InForce    string `json:"in_force"`
	Configured string `json:"configured"`
}

// Host is one host with its resource usage.
type Host struct {
	Address  string    `json:"address"`
	Name     string    `json:"name"`
	Zone     string    `json:"zone,omitempty"`
	Mode     string    `json:"mode"`   // mode in force
	Wanted   string    `json:"wanted"` // mode in the spec, which may not be applied yet
	State    string    `json:"state"`  // up, unreachable, unclaimed, foreign, unknown
	Error    string    `json:"error,omitempty"`
	LastSeen time.Time `json:"last_seen,omitzero"`
	// FailedDriver names the driver of libvirt that makes the host unreachable although it is on.
	FailedDriver string `json:"failed_driver,omitempty"`
	// Spoke and TimedOut say more about an unreachable host, as in LeftOut.
	Spoke    string `json:"spoke,omitempty"`
	TimedOut string `json:"timed_out,omitempty"`
	// Unread is set if the host's contents haven't been read since the record was restored or rebuilt.
	Unread    bool   `json:"unread,omitempty"`
	Instances int    `json:"instances"`
	VCPUs     Use    `json:"vcpus"`
	Memory    Use    `json:"memory_mib"`
	Disk      Use    `json:"disk_mib"`
	Pools     []Pool `json:"pools,omitempty"`
	URI       string `json:"uri"`

	Labels map[string]string `json:"labels,omitempty"`

	// DedicatedCPUs and HugePages are absent if the host offers none. VCPUs and Memory don't include them.
	DedicatedCPUs *Use `json:"dedicated_cpus,omitempty"`
	HugePages     *Use `json:"huge_pages_mib,omitempty"`

	// PoolProblems lists the pools that the host can't use although it answers.
	PoolProblems []PoolProblem `json:"pool_problems,omitempty"`
	// OtherGuests lists the domains on a draining host that don't belong to this fleet and so won't be moved.
	OtherGuests []string `json:"other_guests,omitempty"`
	// Disabled is set if the host was disabled through OpenStack's API. It then takes no instances, whatever its mode.
	Disabled *ThroughAPI `json:"disabled,omitempty"`
	// Roll is the stage of the host in a roll that is in progress.
	Roll string `json:"roll,omitempty"`
	// Fencing is absent while the host's stage is up.
	Fencing *Fencing `json:"fencing,omitempty"`
	// FenceDevices are those of the applied spec, in the order in which they are tried.
	FenceDevices []FenceDevice `json:"fence_devices,omitempty"`
	// Usage is that of all its guests. Only `novaplan status -usage` sets it.
	Usage *Usage `json:"usage,omitempty"`
}

// PoolProblem says why a host can't use a pool.
type PoolProblem struct {
	Path    string `json:"path"`
	Problem string `json:"problem"`
}

// ThroughAPI says who has set something with an OpenStack client rather than in a folder.
type ThroughAPI struct {
	By     string    `json:"by"`
	At     time.Time `json:"at"`
	Reason string    `json:"reason,omitempty"`
}

// Pool is the usage of a host's pool, in MiB. Every host lists a shared pool, as last observed from that host.
type Pool struct {
	Name     string `json:"name,omitempty"` // absent if no pool block has its path
	Path     string `json:"path"`
	Shared   bool   `json:"shared,omitempty"`
	Size     int64  `json:"size_mib"`     // excluding the host's reserve
	Free     int64  `json:"free_mib"`     // unwritten space
	Promised int64  `json:"promised_mib"` // virtual size of this fleet's disks
	Written  int64  `json:"written_mib"`  // actual size of those disks
	Other    int64  `json:"other_mib"`    // used by trash, cached images, foreign domains and other files
	Limit    int64  `json:"limit_mib"`    // upper limit of Promised
}

// Use is the usage of one resource. Overcommit is possible: Limit is Total times Ratio.
type Use struct {
	Used int64 `json:"used"` // by instances of this fleet
	// Foreign is the amount used by domains that aren't novaplan's. For disk it counts everything but instances' disks.
	Foreign int64   `json:"foreign"`
	Total   int64   `json:"total"` // excluding the host's reserve
	Limit   int64   `json:"limit"`
	Ratio   float64 `json:"ratio"`
	// Reserved is the amount that the spec keeps for the host itself.
	Reserved int64 `json:"reserved,omitempty"`
	// Load is the amount that is really in use, in the unit of Total. It is absent if the host doesn't report it.
	Load *float64 `json:"load,omitempty"`
}

// Instance is one instance.
type Instance struct {
	Address  string `json:"address"`
	Name     string `json:"name"`
	Host     string `json:"host,omitempty"`
	HostName string `json:"host_name,omitempty"`
	// State is the actual state: running, stopped, paused, suspended, creating, migrating, missing, unknown, ...
	State     string   `json:"state"`
	Wanted    string   `json:"wanted"`           // by the spec or a recorded stop; "absent" if not in the spec
	Locked    string   `json:"locked,omitempty"` // reason for the lock, if it is locked
	Addresses []string `json:"addresses"`
	Flavor    string   `json:"flavor,omitempty"`
	VCPUs     int      `json:"vcpus"`
	MemoryMiB int64    `json:"memory_mib"`
	DiskMiB   int64    `json:"disk_mib"`
	UUID      string   `json:"uuid,omitempty"`
	Domain    string   `json:"domain,omitempty"`
	NICs      []NIC    `json:"nics"`
	Note      string   `json:"note,omitempty"` // why it is frozen, ...

	Image      string            `json:"image,omitempty"`
	BootVolume string            `json:"boot_volume,omitempty" doc:"takes the place of an image and a root disk"`
	Adopted    bool              `json:"adopted,omitempty"`  // novaplan didn't make it
	Metadata   map[string]string `json:"metadata,omitempty"` // as in the spec

	BootName string `json:"boot_name,omitempty" doc:"the name that it was given at its first boot, if that was another"`
	RootDisk string `json:"root_disk,omitempty" doc:"the path of its root disk or boot volume, on its host"`

	Hardware *Hardware `json:"hardware,omitempty"`

	RecordedStop *RecordedStop `json:"recorded_stop,omitempty" doc:"keeps it off, whatever its block says"`

	Replica *Replica `json:"replica,omitempty" doc:"set if it has or wants a replica of its disks"`

	StartObstacles []StartObstacle `json:"start_obstacles,omitempty" doc:"why an adopted guest may not start again"`

	Outdated []string `json:"outdated,omitempty" doc:"those of user_data, keypair and image that await a rebuild"`

	RebuildObjection string `json:"rebuild_objection,omitempty" doc:"if it is outdated, why no rebuild is advised now"`

	// GuestAddresses are the addresses that the guest is known to have, whereas Addresses are the assigned ones.
	// Loopback and link-local addresses appear only if there are no others.
	GuestAddresses []GuestAddress `json:"guest_addresses,omitempty"`
	// NoAddress is set only in a status.
	NoAddress string `json:"no_address,omitempty" doc:"why a running guest's address isn't known, and what would help"`
	// Usage is set only by `novaplan status -usage`.
	Usage *Usage `json:"usage,omitempty"`
}

// StartObstacle is a reason why an adopted guest may not start again, now or after its host's reboot.
type StartObstacle struct {
	Subject string `json:"subject" doc:"the part of the guest, as ignore_obstacles names it"`
	Problem string `json:"problem" doc:"for people"`
	Remedy  string `json:"remedy"`
	Ignored bool   `json:"ignored,omitempty" doc:"its block lists it in ignore_obstacles"`
}

// NIC is one network interface.
type NIC struct {
	Name    string `json:"name"`
	Network string `json:"network"`
	MAC     string `json:"mac"`
	IP      string `json:"ip,omitempty"`
	IPv6    string `json:"ipv6,omitempty"` // in the network's ipv6_cidr
	VLAN    int    `json:"vlan,omitempty"`
	// ExtraIPs has the NIC's further addresses, separated by spaces.
	ExtraIPs     string `json:"extra_ips,omitempty"`
	Disconnected bool   `json:"disconnected,omitempty" doc:"its block says connected = false"`
	Untold       bool   `json:"untold,omitempty" doc:"ip and ipv6 are only reserved, and nothing has told the guest of them"`
}

// Pending is an approved operation that is not finished.
type Pending struct {
	Operation
	Reason  Reason    `json:"reason"`
	Started time.Time `json:"started,omitzero"`

	Transfer *Transfer `json:"transfer,omitempty" doc:"the copy that it is making"`
	Waits    string    `json:"waits,omitempty" doc:"why an operation on backups has not begun"`
}

// DiskSnapshot is an image that was made of an instance's root disk.
type DiskSnapshot struct {
	Address  string    `json:"address"`
	Instance string    `json:"instance"` // the source instance
	Host     string    `json:"host"`     // the host with the file; any host for a shared pool
	Path     string    `json:"path"`
	DiskMiB  int64     `json:"disk_mib"` // smallest root disk that can hold it
	At       time.Time `json:"at"`
	// How describes its consistency: "guest off", "file systems frozen", or "guest running, as after a power cut".
	How     string `json:"how"`
	Kept    bool   `json:"kept,omitempty"`    // a block in the spec retains it
	Backup  bool   `json:"backup,omitempty"`  // made for the backup block of its instance
	Rotated bool   `json:"rotated,omitempty"` // newer backups will replace it
	Shared  bool   `json:"shared,omitempty"`  // all of it is in shared pools

	// LeftBehind is set if it lies elsewhere than the disks that it was taken of, so that going back copies it.
	LeftBehind bool `json:"left_behind,omitempty"`

	Message string `json:"message,omitempty"` // the reason that was given for taking it
	// UsedBytes is the room that its files take. It is 0 for what lies inside a Ceph volume, and may be for older ones.
	UsedBytes int64 `json:"used_bytes,omitempty"`

	// In a snapshot of a whole guest or of a volume, DiskMiB is the sum of its disks.
	AllDisks bool   `json:"all_disks,omitempty"`
	Fewer    bool   `json:"fewer,omitempty"`  // some disks of the guest were left out on request
	Volume   string `json:"volume,omitempty"` // the source volume, if Instance is empty
	Disks    string `json:"disks,omitempty"`  // their names, separated by commas, as in Ask.Disk

	Contents *SnapshotContents `json:"contents,omitempty"` // unless it is of a volume
}

// SnapshotContents holds what it takes to declare a new instance for a snapshot.
type SnapshotContents struct {
	Disks []BackupDisk `json:"disks"`
	Guest BackupGuest  `json:"guest" doc:"it has no vCPUs if its size is unknown"`
}

// Volume is a disk that outlives the instances that it is attached to.
type Volume struct {
	Address  string `json:"address"`
	Serial   string `json:"serial"`             // the guest finds it at /dev/disk/by-id/virtio-SERIAL
	Instance string `json:"instance,omitempty"` // the instance that it is attached to
	Host     string `json:"host"`               // the host with the file; any host for a shared pool
	HostName string `json:"host_name"`
	Shared   bool   `json:"shared,omitempty"` // every host has its file
	Path     string `json:"path"`
	SizeMiB  int64  `json:"size_mib"`
}

// Trash is an item in the trash: an instance's terminated or replaced disks, a discarded snapshot, or a volume that
// left the spec.
type Trash struct {
	Instance string    `json:"instance"`
	Host     string    `json:"host"`
	Disks    []string  `json:"disks"`
	Expires  time.Time `json:"expires"`
	Held     bool      `json:"held,omitempty" doc:"it doesn't expire, and stays until it is purged"`
	// Source is set on one of the entries that a restore can copy together. Its address stands for a snapshot there.
	Source *DiskSnapshot `json:"source,omitempty"`
}

// Hosts is the response to GET /v1/hosts.
type Hosts struct {
	Hosts []Host `json:"hosts"`
	Total int    `json:"total" doc:"number of matches on all pages"`
	Next  string `json:"next,omitempty" doc:"send it as next= to get the following page; absent on the last"`
}

// Instances is the response to GET /v1/instances.
type Instances struct {
	Instances []Instance `json:"instances"`
	Total     int        `json:"total" doc:"number of matches, before offset and limit"`
	Next      string     `json:"next,omitempty" doc:"send it as next= to get the following page; absent on the last"`
}
