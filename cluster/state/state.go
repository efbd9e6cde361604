package state

import (
	"time"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// Mode says whether the record is about real hosts. It is fixed at bootstrap.
type Mode string

// The modes of a record.
const (
	Real Mode = "real"
	Sim  Mode = "sim"
)

// State is one version of the record.
type State struct {
	Level     uint32
	Mode      Mode
	ClusterID string // UUID, random at bootstrap
	Fleet     string
	Index     uint64    // of the last entry applied
	Term      uint64    // raft term of the last entry applied
	Epoch     uint64    // the last epoch that worked on hosts; a host that has seen a later one is ahead
	Time      time.Time // replicated time, in UTC; see advance
	ClockJump time.Time // time of the last jump over MaxClockJump, if any; purges wait a day after it
	// TurnedFrom are the times that Time was turned back from, each until it is reached again.
	TurnedFrom []time.Time
	Approvals  uint64 // number of approvals so far; see OperationID
	LastEvent  uint64 // sequence number of the newest event

	Revision   uint64 // the newest revision of any stack; 0: none yet; see Head
	Revisions  Map[*Revision]
	Chunks     Map[*Chunk]        // by digest
	Hosts      Map[*Host]         // by host address, including hosts that left the spec
	Instances  Map[*Instance]     // by instance address
	Operations Map[*Operation]    // by id; finished ones are kept for a while
	Trash      Map[*Trash]        // by id
	Images     Map[*CachedImage]  // by key: images in pools that are known to be ours
	Volumes    Map[*Volume]       // by volume address
	Snapshots  Map[*DiskSnapshot] // by address
	Backups    Map[*Backup]       // by ID
	Shelved    Map[*Shelved]      // by instance address
	Lives      Map[uint32]        // incarnations used so far, by instance address
	Forgotten  Map[uint64]        // last generations of the guests that were given back, by UUID
	History    Map[*Event]        // by sequence, bounded
	Tokens     Map[*Token]        // by id
	Sessions   Map[*Session]      // of browsers, and one-time links, by id
	Plans      Map[*PendingPlan]  // plans that wait for approval, by id
	Requests   Map[*Request]      // recent requests by log index, bounded
	Objects    Map[*Object]       // the objects of API clients, by address
	Placements Map[*Placement]    // by the UUID of the instance
	Roll       *Roll              // nil unless one is in progress
	Site       *Site              // nil unless the site is shut down, or comes back from an outage
	Settings   Settings
	// HistoryParts is keyed by tenant and part.
	HistoryParts Map[*HistoryPart]
	// Receivers is keyed by the name of a notify block.
	Receivers Map[*Receiver]
	// ConfigBlocks is keyed by the block's type, with a dot and the label if it has one.
	ConfigBlocks Map[*ConfigBlock]
	// PoolManagers is keyed by the path of a pool.
	PoolManagers Map[*PoolManager]
	// PoolIdentities is keyed by the clean path of a pool.
	PoolIdentities Map[*PoolIdentity]
	// Replicas is keyed by the UUID of the instance.
	Replicas Map[*Replica]
	// Unfinished is keyed by the UUID of the instance or volume.
	Unfinished Map[*UnfinishedBackup]
	// Awaited has the addresses of the instances and volumes that a restore of a lost site has looked for, and that
	// have not been created since, each with the index of that approval.
	Awaited Map[uint64]
	// StoppedDisks has the stops that bind a tenant, by the UUIDs of the guests and volumes whose data they keep from
	// booting. It needs levelDefaults.
	StoppedDisks Map[*RecordedStop]
	// Firmware is keyed by Firmware.Key.
	Firmware Map[*Firmware]
	// RevokedCertificates is keyed by serial number.
	RevokedCertificates Map[*RevokedCertificate]
	// Authority is nil if the servers' certificates are made by hand.
	Authority  *Authority
	Enrolled   Map[*Enrolled]  // by series
	JoinTokens Map[*JoinToken] // by id
	HostKeys   Map[string]     // public SSH keys, one in each line, by HostKeys.Host
	// Departures counts the hosts that have left the fleet, from levelDefaults on. Each may have kept its key, so the
	// authority that certifies hosts changes with this number.
	Departures uint64
	// Restoration is nil unless stacks are held after a restore.
	Restoration *Restoration
	// TokensBegun is set once the first token exists. No bootstrap token can be created after that.
	TokensBegun bool
	// Incomplete is set if the record was restored from an archive and no takeover has seen all hosts since. Hosts may
	// then be missing from it, so an unknown host that does not answer counts as unread.
	Incomplete bool
	Desired    *Desired // the revisions in force, decoded and merged; never nil after the first

	index lookupTables // maintained by Apply, rebuilt by Reindex, never stored
	whole *State       // the record that this is an Excerpt of, if it is one
}

// Revision is one approved version of a stack's spec: a manifest of content-addressed chunks.
type Revision struct {
	Number  uint64    `json:"number"`
	Stack   string    `json:"stack"`
	Tenant  bool      `json:"tenant,omitempty"` // see spec.Spec.Tenant
	Base    uint64    `json:"base"`             // the stack's revision before this one
	Digest  string    `json:"digest"`           // of the manifest
	Chunks  []string  `json:"chunks"`           // digests, in order
	At      time.Time `json:"at"`
	By      string    `json:"by,omitempty"`      // the approver
	Message string    `json:"message,omitempty"` // the reason for the change
	Commit  string    `json:"commit,omitempty"`  // of the spec folder, when it is in git
	// API is set if the revision gave the stack to the API. It has no chunks: the stack's objects are its spec.
	API bool `json:"api,omitempty"`
	// DefaultGroup is set if clients' servers get the security group "default" from the start. A stack that the API
	// has owned since before levelTeams lacks it, and so keeps its traffic.
	DefaultGroup bool `json:"default_group,omitempty"`
	// ListsOutputs is set from levelRealSize on. The folder of an older revision may have had outputs that it lacks.
	ListsOutputs bool `json:"lists_outputs,omitempty"`
	// Latest describes later files that had the same spec; see NoteCommit.
	Provenance *Provenance `json:"provenance,omitempty"`
	Latest     *Provenance `json:"latest,omitempty"`
	Tip        *Tip        `json:"tip,omitempty"`
}

// Chunk is content-addressed data, compressed, at most 256 KiB.
type Chunk struct {
	Digest string `json:"digest"` // hex SHA-256 of Data
	Data   []byte `json:"data"`
}

// Host is the recorded state of a host.
type Host struct {
	Address   spec.Address `json:"address"`
	Name      string       `json:"name"`
	Inventory Inventory    `json:"inventory"`
	Claimed   bool         `json:"claimed,omitempty"` // this cluster's claim was verified on the host
	// Unread is set if the host's contents have not been read since the record was restored or rebuilt.
	Unread bool `json:"unread,omitempty"`
	// Outdated is set on an unread host whose contents may be newer than the record; see Outdate.
	Outdated bool `json:"outdated,omitempty"`
	// Gone is set if an operator declared the host permanently off or free of this fleet's guests, and it has not been
	// read since.
	Gone bool `json:"gone,omitempty"`
	// AnsweredAt is the URI, without its password, at which the inventory was read.
	AnsweredAt string `json:"answered_at,omitempty"`
	// Boot is the ID of the boot in which the host was last seen, or "" if that is unknown.
	Boot string `json:"boot,omitempty"`
	// NoAutostart is set if an operator has stated that the fenced host can't start its guests again. It ends with the
	// fencing.
	NoAutostart bool `json:"no_autostart,omitempty"`
	// CheckedBoot is the ID of the last boot in which the host's strays were looked for; see Instance.Stray. It needs
	// levelDefaults.
	CheckedBoot string `json:"checked_boot,omitempty"`
	// Deleting lists the paths of files whose deletion may still arrive at the host; see Deletion.
	Deleting []string `json:"deleting,omitempty"`
	// FailedBuilds counts failed creates since the last one that worked: the build_failure weigher's raw value.
	FailedBuilds int   `json:"failed_builds,omitempty"`
	Used         Usage `json:"used"` // of our instances, in-flight operations counted at both ends
	// Left is the block of a host that left a list and is not released yet; see Block.
	Left *spec.Host `json:"left,omitempty"`
	// Fencing is nil while the host is up; see FencingOf.
	Fencing     *Fencing     `json:"fencing,omitempty"`
	FenceChecks []FenceCheck `json:"fence_checks,omitempty"` // see FenceDevices
	Ceph        []CephClient `json:"ceph,omitempty"`
}

// Inventory holds the observed resources and capabilities of a host. It is recorded when it changes.
type Inventory struct {
	Version      uint64            `json:"version"` // counts changes of this host
	UUID         string            `json:"uuid"`    // of the host; two hosts of one UUID can't migrate
	Hostname     string            `json:"hostname,omitempty"`
	VCPUs        int               `json:"vcpus"`
	MemoryMiB    int64             `json:"memory_mib"`
	Pools        []PoolInventory   `json:"pools,omitempty"` // in order of path
	Arch         string            `json:"arch"`
	VirtTypes    []string          `json:"virt_types,omitempty"`
	Machine      string            `json:"machine,omitempty"`
	CPU          string            `json:"cpu,omitempty"` // opaque, for a baseline
	Capabilities map[string]string `json:"capabilities,omitempty"`
	Bridges      []string          `json:"bridges,omitempty"`  // sorted
	Networks     []string          `json:"networks,omitempty"` // active libvirt networks, sorted
	Foreign      Usage             `json:"foreign"`            // domains that are not ours
	Owner        string            `json:"owner,omitempty"`    // cluster id of the claim found there, "" none
	Verdict      string            `json:"verdict,omitempty"`  // why nothing can be placed there, "" if it can
	// Topology is only read in a fleet that assigns hardware.
	Topology *hardware.Topology `json:"topology,omitempty"`
}

// PoolInventory is the size and usage of one pool on one host; see Room.
type PoolInventory struct {
	Path         string `json:"path"`
	CapacityMiB  int64  `json:"capacity_mib"`
	AvailableMiB int64  `json:"available_mib"`
	// WrittenMiB is the space that the disks of recorded instances actually occupy.
	WrittenMiB int64 `json:"written_mib,omitempty"`
	// OtherMiB is the space occupied by trash, cached images, disks of foreign domains and other files on the file
	// system.
	OtherMiB int64 `json:"other_mib,omitempty"`
}

// Usage is an amount of a host's resources in use.
type Usage struct {
	VCPUs     int   `json:"vcpus"`
	MemoryMiB int64 `json:"memory_mib"`
	DiskMiB   int64 `json:"disk_mib"`
	Instances int   `json:"instances"`
	IOOps     int   `json:"io_ops"` // builds and migrations in flight
}

// InstancePhase is the phase of an instance in the record.
type InstancePhase string

// The phases of an instance. It exists in the record from the start of its create to the end of its
// terminate.
const (
	Building    InstancePhase = "building"
	Active      InstancePhase = "active"
	Terminating InstancePhase = "terminating"
	Frozen      InstancePhase = "frozen" // its host is uncertain, so no operation may start on it
)

// Instance is an instance that is allocated on a host.
type Instance struct {
	Address     spec.Address  `json:"address"`
	Stack       string        `json:"stack"`
	UUID        string        `json:"uuid"`
	Incarnation uint32        `json:"incarnation"`
	Generation  uint64        `json:"generation"` // grows with every move, and before every redefinition
	Phase       InstancePhase `json:"phase"`
	Why         string        `json:"why,omitempty"` // the reason for being Frozen
	Domain      string        `json:"domain"`        // libvirt name
	Name        string        `json:"name"`          // host name in the guest
	// Stray is set while it is Frozen because libvirt's autostart may have started it on other files than those of its
	// share. Only resolve ends that. It needs levelDefaults.
	Stray bool         `json:"stray,omitempty"`
	Host  spec.Address `json:"host"` // during a migration, the source
	Size  Size         `json:"size"` // as built
	// Spare is the part of Size beyond the flavor, left by a failed resize or reserved for reverting one.
	Spare         Size         `json:"spare,omitzero"`
	Flavor        spec.Address `json:"flavor"`
	Image         spec.Address `json:"image"`
	ImageDigest   string       `json:"image_digest,omitempty"`   // "sha256:..." of the image's content
	ImageSource   string       `json:"image_source,omitempty"`   // where the image came from, as the spec said
	ImageChecksum string       `json:"image_checksum,omitempty"` // the checksum in the spec, if any
	// ImageWritten is the image's spec.Image.Wording.
	ImageWritten string `json:"image_written,omitempty"`
	// ImageProperties preserves the properties of an image that left the spec, so that the virtual hardware stays the
	// same.
	ImageProperties map[string]string `json:"image_properties,omitempty"`
	// KeepsProperties is set if ImageProperties hold whatever the block of Image says, because they are those of the
	// root disk.
	KeepsProperties bool       `json:"keeps_properties,omitempty"`
	RootOrigin      RootOrigin `json:"root_origin,omitempty"`
	// BootImage is set if the instance boots from a volume. It is the volume's Image, or else empty.
	BootImage *VolumeImage `json:"boot_image,omitempty"`
	// Rescue is the image that a rescued instance boots from, and otherwise empty.
	Rescue    spec.Address `json:"rescue,omitempty"`
	Pool      Pool         `json:"pool"`
	Disks     []Disk       `json:"disks,omitempty"`
	NICs      []NIC        `json:"nics,omitempty"`
	Security  *Security    `json:"security,omitempty"` // nil if traffic is not filtered
	VirtType  string       `json:"virt_type,omitempty"`
	Arch      string       `json:"arch,omitempty"`
	Machine   string       `json:"machine,omitempty"`
	CPU       string       `json:"cpu,omitempty"`
	UserData  []byte       `json:"user_data,omitempty"` // HMAC of the user data on the config drive
	CreatedAt time.Time    `json:"created_at"`
	Stopped   bool         `json:"stopped,omitempty"` // last left shut off, as the spec asked
	// Abandoned is set if the instance's create was abandoned and its domain has not been observed since; see Outdate.
	Abandoned       bool          `json:"abandoned,omitempty"`
	TrashRetention  time.Duration `json:"trash_retention"`
	ShutdownTimeout time.Duration `json:"shutdown_timeout"`
	// Kept is the state from before a resize or a cold migration that waits to be confirmed.
	Kept *Kept `json:"kept,omitempty"`
	// Reverted is the size of a reverted resize, which is not planned again.
	Reverted *Size `json:"reverted,omitempty"`
	// TakenBack is the image that a revert or a restore has left. The instance is rebuilt from it only on request.
	TakenBack *BuiltFrom `json:"taken_back,omitempty"`
	// Setup is nil unless the block has CD-ROMs, a boot order, properties or a patch, or the flavor limits I/O.
	Setup *Setup `json:"setup,omitempty"`
	// MovesDespite is spec.Instance.MovesDespite of its block.
	MovesDespite []string `json:"moves_despite,omitempty"`
	// Found is set if the guest was adopted.
	Found *Found `json:"found,omitempty"`
	// Autostart is set if an adopted guest had libvirt's autostart until it moved. It is also set while a guest that
	// novaplan built is known to have that.
	Autostart bool `json:"autostart,omitempty"`
	// AskedAutostart is set once its block has autostart, until the block lacks that and the domain was seen without
	// it.
	AskedAutostart bool `json:"asked_autostart,omitempty"`
	// StaleDrive is set if its host was fenced during a rewire, so that the config drive may be half written or have
	// addresses that the instance never got. A PutBack that fails may have left it empty. Each start rewrites it, until
	// a rewire succeeds.
	StaleDrive bool `json:"stale_drive,omitempty"`
	// NetworkEdited is the revision that edited one of its networks, until its config drive has been written anew.
	NetworkEdited uint64 `json:"network_edited,omitempty"`
	// Assignment is the CPUs, NUMA cells, huge pages and PCI devices that it holds on Host.
	Assignment *hardware.Assignment `json:"assignment,omitempty"`
	// FirstBoot is nil if it is unknown, as for adopted guests.
	FirstBoot *FirstBoot `json:"first_boot,omitempty"`
	// DeliveredKey is nil until a DeliverKey has run.
	DeliveredKey *DeliveredKey `json:"delivered_key,omitempty"`
	// Setback is set if the guest didn't get ready.
	Setback *Setback `json:"setback,omitempty"`
	// HardwareVersion never changes.
	HardwareVersion HardwareVersion `json:"hardware_version,omitempty"`
	// ComputerName is the host name that a Windows guest is told in place of Name, or "".
	ComputerName string `json:"computer_name,omitempty"`
	// RestoredIn is the cluster that has created it from another fleet's backup, or "".
	RestoredIn string `json:"restored_in,omitempty"`
	// Layers are the overlays that a migration onto its replica has not merged yet.
	Layers []Layer `json:"layers,omitempty"`
	// PCI has the addresses of its devices as a driver has reported them, or nil. Only NotePCI changes it.
	PCI map[string]string `json:"pci,omitempty"`
	// RecordedStop is set while an operator's stop overrules the instance's block; see WantedPower.
	RecordedStop *RecordedStop `json:"recorded_stop,omitempty"`
}

// Size is the resources that an instance takes on a host.
type Size struct {
	VCPUs        int   `json:"vcpus"`
	MemoryMiB    int64 `json:"memory_mib"`
	DiskMiB      int64 `json:"disk_mib"` // root
	EphemeralMiB int64 `json:"ephemeral_mib,omitempty"`
	SwapMiB      int64 `json:"swap_mib,omitempty"`
	RescueMiB    int64 `json:"rescue_mib,omitempty"` // while it is rescued
	KeptMiB      int64 `json:"kept_mib,omitempty"`   // while a resize waits to be confirmed
	// PinnedVCPUs and HugeMiB are the parts of VCPUs and MemoryMiB that an assignment provides.
	PinnedVCPUs int   `json:"pinned_vcpus,omitempty"`
	HugeMiB     int64 `json:"huge_mib,omitempty"`
}

// TotalDiskMiB returns the amount that the disk filter checks: root, ephemeral and swap, plus rescue and kept disks.
func (s Size) TotalDiskMiB() int64 { return s.ownDiskMiB() + s.RescueMiB + s.KeptMiB }

func (s Size) ownDiskMiB() int64 { return s.DiskMiB + s.EphemeralMiB + s.SwapMiB }

// Pool is where an instance's disks are.
type Pool struct {
	Path   string `json:"path"`
	Shared bool   `json:"shared,omitempty"`
}

// NewPool returns a pool of the spec as the record stores it.
func NewPool(p spec.Pool) Pool { return Pool{Path: p.Path, Shared: p.Shared} }

// Traits returns the traits of the pool's type, which its path tells.
func (p Pool) Traits() spec.PoolTraits { return spec.PoolTypeAt(p.Path).Traits() }

// FilePool returns the pool for the config drives and temporary files that go with disks in p.
func (p Pool) FilePool() Pool {
	if p.Traits().Files {
		return p
	}
	return Pool{Path: DefaultPool}
}

// ImagePool returns the pool that caches the images and ISOs of instances in p.
func (p Pool) ImagePool() Pool {
	if p.Traits().Clones {
		return p
	}
	return p.FilePool()
}

// DefaultPool is where disks are when the spec names no pool: libvirt's own directory, local to each host.
const DefaultPool = "/var/lib/libvirt/images"

// Dir is the pool's directory.
func (p Pool) Dir() string {
	if p.Path == "" {
		return DefaultPool
	}
	return p.Path
}

// Disk is one disk file of an instance. Paths are recorded, never derived.
type Disk struct {
	Role   string   `json:"role"` // rescue, root, ephemeral, swap, config, volume, data
	Path   string   `json:"path"`
	Format string   `json:"format"`
	Bytes  int64    `json:"bytes"`           // virtual size
	CDROM  bool     `json:"cdrom,omitempty"` // attached as a CD-ROM
	Volume Attached `json:"volume,omitzero"` // set if Role is DiskVolume
	// Layout is set if a config drive is of the type spec.Ignition, or of one that was chosen for the guest's system.
	Layout spec.ConfigDriveType `json:"layout,omitempty"`
	// Pool is set if a disk other than a volume is not in its instance's pool; see Instance.PoolOf.
	Pool Pool `json:"pool,omitzero"`
	// Found is set if novaplan didn't make the disk. It has no label, and a backing file is none of our images.
	Found bool `json:"found,omitempty"`
	// Borrowed is set if a found disk isn't its guest's alone, or isn't a file: an ISO file, a read-only or shareable
	// disk, a block device or an RBD image outside the declared pools. It is never deleted.
	Borrowed bool `json:"borrowed,omitempty"`
	// FirstPath is the path that an adopted guest's disk had before novaplan first gave it another. A backup or a
	// snapshot finds the disk by it.
	FirstPath string `json:"first_path,omitempty"`
	// Documented is the path that Found.Document has for the disk, if a snapshot or a merge has changed it since.
	Documented string `json:"documented,omitempty"`
	// Owner is set for a base of an adopted guest, and is the UUID of that; see OwnerUUID.
	Owner string `json:"owner,omitempty"`
}

// NIC is one network interface with its assigned addresses.
type NIC struct {
	Name    string       `json:"name"`
	Network spec.Address `json:"network"`
	MAC     string       `json:"mac"`
	IP      string       `json:"ip,omitempty"`
	Model   string       `json:"model,omitempty"`
	Open    bool         `json:"open,omitempty"` // exempt from the instance's Security
	// Allowed lists the permitted source addresses other than IP, separated by spaces.
	Allowed string `json:"allowed,omitempty"`
	IPv6    string `json:"ipv6,omitempty"`  // in the network's ipv6_cidr
	Extra   string `json:"extra,omitempty"` // further assigned addresses, separated by spaces
	VLAN    int    `json:"vlan,omitempty"`
	// Strict is set if the filter drops all of spec.Allowances that Allow doesn't list, separated by spaces.
	Strict bool   `json:"strict,omitempty"`
	Allow  string `json:"allow,omitempty"`
	// SegmentationID is that of its network. The NIC holds the VLAN even without the block, as after a takeover.
	SegmentationID int `json:"segmentation_id,omitempty"`
	// Slot and Disconnected are those of its block.
	Slot         int  `json:"slot,omitempty"`
	Disconnected bool `json:"disconnected,omitempty"`
}

// Trash is one entry of the trash: the disks of a terminated instance, replaced disks or a deleted volume, kept until
// they expire.
type Trash struct {
	ID        string       `json:"id"`       // the UUID, unless the instance lives on without these disks
	Instance  spec.Address `json:"instance"` // or volume
	UUID      string       `json:"uuid"`
	Host      spec.Address `json:"host"` // where the files are; any host for a shared pool
	Pool      Pool         `json:"pool"`
	Disks     []Disk       `json:"disks"`
	Operation string       `json:"operation"` // the approved terminate or rebuild
	At        time.Time    `json:"at"`
	Expires   time.Time    `json:"expires"`
	Wanted    bool         `json:"wanted,omitempty"`    // an undelete was approved and has not succeeded yet
	Succeeded bool         `json:"succeeded,omitempty"` // a new instance or volume was approved at its address
	// Doubted is set if the record came from an archive, so the disks may have been undeleted since.
	Doubted bool `json:"doubted,omitempty"`
	// Was is the instance without its disks. Restoring the entry needs it.
	Was    *Instance `json:"was,omitempty"`
	Volume *Volume   `json:"volume,omitempty"` // like Was, for a volume
	Purged *Word     `json:"purged,omitempty"` // a user's confirmation to delete it before Expires
	// Object is the server that a client has deleted.
	Object *Object `json:"object,omitempty"`
	// Identities are those of the found disks, whose names may be used again by others.
	Identities []FileIdentity `json:"identities,omitempty"`
	// Parts is the number of entries that the same restore or revert has made.
	Parts int `json:"parts,omitempty"`
	// PoolLost is set if a recovery left the disk in a pool that couldn't be read.
	PoolLost bool `json:"pool_lost,omitempty"`
	// RestoredOver is the UUID of the unattached volume that had the disk until a restore.
	RestoredOver string `json:"restored_over,omitempty"`
	// Destroyed is set if the entry comes from a destroy, and not from the removal of a block.
	Destroyed bool `json:"destroyed,omitempty"`
	// Layers are those that a move onto a replica had laid over its disks, the latest last. Disks ends with their
	// files.
	Layers []Layer `json:"layers,omitempty"`
	// Newer is set if the guest went on with older disks after its host had died, so that the entry may have writes
	// that exist nowhere else.
	Newer bool `json:"newer,omitempty"`
	// Seal is set if the only disk is the base of a snapshot; see SnapshotPart for that and Used. Merge is set once
	// a host may have written to it.
	Seal  string    `json:"seal,omitempty"`
	Used  int64     `json:"used,omitempty"`
	Merge *MergeJob `json:"merge,omitempty"`
	// LastUse is that of a SnapshotPart.
	LastUse time.Time `json:"last_use,omitzero"`
	// Empty is set on a disk that was made for a restore, which has replaced it before anything was written to it.
	Empty bool `json:"empty,omitempty"`
	// Spent is set on a file that a snapshot has left by a move or a merge. The snapshot itself wasn't discarded.
	Spent bool `json:"spent,omitempty"`
}

// Event is one line of the history.
type Event struct {
	Seq     uint64       `json:"seq"`
	At      time.Time    `json:"at"`
	Index   uint64       `json:"index"`
	Kind    string       `json:"kind"` // "revision", "operation", "host", "takeover", "clock", ...
	Address spec.Address `json:"address,omitempty"`
	Message string       `json:"message"`
	By      string       `json:"by,omitempty"`
	Request string       `json:"request,omitempty"`
	From    string       `json:"from,omitempty"`   // origin of the request: an address, a socket or a folder
	Tenant  string       `json:"tenant,omitempty"` // whom an event without an address concerns; see Owner
	Outcome EventOutcome `json:"outcome,omitempty"`
	Routine Routine      `json:"routine,omitempty"`
}
