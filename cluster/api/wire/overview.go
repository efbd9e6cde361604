package wire

import "time"

// Overview is the response to GET /v1/overview: the fleet as last observed, or its changes since an earlier response.
type Overview struct {
	Cursor    string        `json:"cursor" doc:"send it as since= to get the next changes"`
	Full      bool          `json:"full" doc:"hosts and instances are complete; otherwise they are the new and changed ones"`
	Now       time.Time     `json:"now" doc:"the server's time"`
	Summary   FleetSummary  `json:"summary"`
	Hosts     []Host        `json:"hosts" doc:"only unreachable ones have last_seen"`
	Instances []InstanceRow `json:"instances"`
	Removed   []string      `json:"removed" doc:"addresses of hosts and instances that are gone"`
}

// FleetSummary is the part of an overview that every response has in full.
type FleetSummary struct {
	Fleet     string        `json:"fleet"`
	Mode      string        `json:"mode"`
	Revision  uint64        `json:"revision"`
	AppliedAt time.Time     `json:"applied_at,omitzero"`
	AppliedBy string        `json:"applied_by,omitempty"`
	LastEvent uint64        `json:"last_event" doc:"number of the newest event in the history"`
	Waiting   []PendingPlan `json:"waiting"`
	Folder    *Folder       `json:"folder,omitempty"`
	Unapplied bool          `json:"unapplied,omitempty" doc:"the folder's last valid spec isn't the applied one"`
	Keeping   *DriftStatus  `json:"keeping,omitempty" doc:"lists the first 100 differences"`
	Drifts    int           `json:"drifts" doc:"number of all differences"`
	Work      []Work        `json:"work" doc:"requests with unfinished operations, oldest first"`

	Attention        []Attention `json:"attention,omitempty" doc:"the gravest first; up to 100 of each kind"`
	AttentionOmitted int         `json:"attention_omitted,omitempty" doc:"number of the others"`
}

// Work counts the operations of a request by phase. Cancelled and revoked ones count only towards Total.
type Work struct {
	Request  string    `json:"request"`
	By       string    `json:"by,omitempty"`
	Reason   Reason    `json:"reason" doc:"of one of its unfinished operations"`
	Approved time.Time `json:"approved"`
	Total    int       `json:"total"`
	Pending  int       `json:"pending"`
	Running  int       `json:"running"`
	Done     int       `json:"done"`
	Failed   int       `json:"failed"`
}

// InstanceRow is the part of an Instance that a list shows and searches. It omits the UUID and the MACs, which don't
// compress and would make up most of a response.
type InstanceRow struct {
	Address   string            `json:"address"`
	Name      string            `json:"name"`
	Host      string            `json:"host,omitempty"`
	HostName  string            `json:"host_name,omitempty"`
	State     string            `json:"state"`
	Wanted    string            `json:"wanted"`
	Locked    string            `json:"locked,omitempty"`
	Note      string            `json:"note,omitempty"`
	Flavor    string            `json:"flavor,omitempty"`
	Image     string            `json:"image,omitempty"`
	VCPUs     int               `json:"vcpus"`
	MemoryMiB int64             `json:"memory_mib"`
	DiskMiB   int64             `json:"disk_mib"`
	Addresses []string          `json:"addresses,omitempty" doc:"the assigned ones, then others that the guest has"`
	Metadata  map[string]string `json:"metadata,omitempty"`
	Outdated  []string          `json:"outdated,omitempty"`
	BootName  string            `json:"boot_name,omitempty"`
	Domain    string            `json:"domain,omitempty" doc:"only if it was adopted"`
	Networks  []string          `json:"networks,omitempty" doc:"the addresses of those that it has NICs in"`
	Pools     []string          `json:"pools,omitempty" doc:"the paths of those that have its disks and volumes"`
	Replica   *Replica          `json:"replica,omitempty"`

	Owner        string        `json:"owner,omitempty" enum:"api" doc:"absent if a folder owns it"`
	RecordedStop *RecordedStop `json:"recorded_stop,omitempty"`
}

// InstanceDetail is the response to GET /v1/instance.
type InstanceDetail struct {
	Instance
	Zone      string         `json:"zone,omitempty" doc:"name of its host's zone"`
	Group     string         `json:"group,omitempty"`
	Created   time.Time      `json:"created,omitzero"`
	System    string         `json:"system,omitempty" doc:"changes when it boots another system, as after a rebuild"`
	Source    Source         `json:"source,omitzero"`
	Block     string         `json:"block" doc:"its address without the key"`
	Count     int            `json:"count,omitempty" doc:"of its block, if that has one"`
	Disks     []Disk         `json:"disks"`
	Snapshots []DiskSnapshot `json:"snapshots"`
	Backups   []Backup       `json:"backups,omitempty" doc:"the oldest first"`
	Owner     string         `json:"owner,omitempty" enum:"api" doc:"of its stack, unless that is a folder"`

	BackupsOmitted int `json:"backups_omitted,omitempty" doc:"number of backups that Novaplan-Backups has left out"`

	SecurityGroups []string `json:"security_groups,omitempty" doc:"as in the applied spec"`
	Closed         bool     `json:"closed,omitempty" doc:"its filter passes only what security_rules allow"`
	SecurityRules  []string `json:"security_rules,omitempty" doc:"those that were last given to its host"`
	OpenNICs       []string `json:"open_nics,omitempty" doc:"the names of the NICs to which they don't apply"`
}

// Disk is one disk of an instance.
type Disk struct {
	Role       string `json:"role" doc:"root, ephemeral, swap, config, rescue or volume"`
	Path       string `json:"path"`
	Format     string `json:"format"`
	Pool       string `json:"pool" doc:"the pool's directory"`
	PoolName   string `json:"pool_name,omitempty"`
	Shared     bool   `json:"shared,omitempty"`
	SizeMiB    int64  `json:"size_mib" doc:"as the guest sees it"`
	WrittenMiB *int64 `json:"written_mib,omitempty" doc:"space that it takes in the pool; absent if that wasn't observed"`
	Volume     string `json:"volume,omitempty"`
}
