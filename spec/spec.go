package spec

import (
	"strings"
	"time"

	"github.com/novaplan/novaplan/spec/hardware"
)

// MiB is an amount of memory or disk in mebibytes, Nova's unit.
type MiB int64

// Spec is the evaluated content of one folder. The zero value is an empty folder.
type Spec struct {
	Fleet string `json:"fleet,omitempty"` // claimed on hosts; default "default"
	// Stack is the owner of these blocks within the fleet. It defaults to "default".
	Stack           string `json:"stack,omitempty"`
	RequiredVersion string `json:"required_version,omitempty"` // a go-version constraint on the binary
	// Tenant is set if the stack uses the hosts of another. The addresses of its blocks then have its name as a prefix.
	Tenant bool `json:"tenant,omitempty"`

	Zones          []Zone          `json:"zones,omitempty"`
	Hosts          []Host          `json:"hosts,omitempty"`
	Aggregates     []Aggregate     `json:"aggregates,omitempty"`
	Pools          []Pool          `json:"pools,omitempty"`
	Buckets        []Bucket        `json:"buckets,omitempty"`
	BackupKeys     []BackupKey     `json:"backup_keys,omitempty"`
	Flavors        []Flavor        `json:"flavors,omitempty"`
	Images         []Image         `json:"images,omitempty"`
	Networks       []Network       `json:"networks,omitempty"`
	Groups         []ServerGroup   `json:"groups,omitempty"`
	Keypairs       []Keypair       `json:"keypairs,omitempty"`
	SecurityGroups []SecurityGroup `json:"security_groups,omitempty"`
	Snapshots      []Snapshot      `json:"snapshots,omitempty"`
	Volumes        []Volume        `json:"volumes,omitempty"`
	Instances      []Instance      `json:"instances,omitempty"`
	Moved          []Moved         `json:"moved,omitempty"`
	Removed        []Removed       `json:"removed,omitempty"`
	Quotas         []Quota         `json:"quotas,omitempty"`
	Checks         []Check         `json:"checks,omitempty"`
	Scheduler      Scheduler       `json:"scheduler"`
	Migration      Migration       `json:"migration"`
	Fencing        Fencing         `json:"fencing,omitzero"`
	Backup         BackupLimits    `json:"backup,omitzero"`
	Outputs        []Output        `json:"outputs,omitempty"`
}

// Source is the position of a block in its file. It appears in messages and never affects a decision.
type Source struct {
	File string `json:"file,omitempty"` // relative to the folder
	Line int    `json:"line,omitempty"` // from 1
}

// Zone is an availability zone. Hosts in no zone are in the zone named "nova".
type Zone struct {
	Address Address `json:"address"`
	Name    string  `json:"name"`
	Source  Source  `json:"source,omitzero"`
	Sharing Sharing `json:"sharing,omitempty"`
}

// Mode says what a host may be used for.
type Mode string

// The modes of a host.
const (
	ModeActive Mode = "active" // accepts instances
	ModeCordon Mode = "cordon" // keeps its instances but accepts no new ones
	ModeDrain  Mode = "drain"  // is emptied by migrations
	ModeFenced Mode = "fenced" // is powered off, as the operator asserts
)

// Host is a hypervisor host: a libvirt URI and the limits for placing instances there.
type Host struct {
	Address Address `json:"address"`
	Name    string  `json:"name"` // display name, unique in the fleet
	Source  Source  `json:"source,omitzero"`

	URI     string  `json:"uri"`                // qemu+unix, +tcp, +tls, +ssh, or sim://
	PeerURI string  `json:"peer_uri,omitempty"` // how other hosts reach this one; default URI
	Zone    Address `json:"zone,omitempty"`
	Mode    Mode    `json:"mode"`
	ModeAt  Source  `json:"mode_at,omitzero"` // where Mode was set; cited in plans

	// InboundAddress is the name or IP address to which other hosts send the data of live migrations. If it is empty,
	// the host's own configuration decides.
	InboundAddress string `json:"live_migration_inbound_addr,omitempty"`

	Labels         map[string]string `json:"labels,omitempty"`
	Traits         []string          `json:"traits,omitempty"`          // sorted; see IsCustomTrait
	BridgeMappings map[string]string `json:"bridge_mappings,omitempty"` // physical network -> bridge on this host
	// VirtType is "kvm", "qemu", or "" for the best type that the host supports.
	VirtType string `json:"virt_type,omitempty"`
	// NovaComputeOff is the operator's word that OpenStack Nova no longer manages the host's domains.
	NovaComputeOff bool `json:"nova_compute_off,omitempty"`

	ReservedMemory MiB `json:"reserved_host_memory,omitempty"`
	ReservedCPUs   int `json:"reserved_host_cpus,omitempty"`
	ReservedDisk   MiB `json:"reserved_host_disk,omitempty"`

	Ratios       Ratios            `json:"ratios,omitzero"`        // zero fields: not set here
	Capacity     *Capacity         `json:"capacity,omitempty"`     // overrides what the host reports
	Capabilities map[string]string `json:"capabilities,omitempty"` // overrides and adds to what the host reports
	Fence        *Fence            `json:"fence,omitempty"`        // the first device; see Fences
	MoreFences   []Fence           `json:"more_fences,omitempty"`
	Sharing      Sharing           `json:"sharing,omitempty"`

	Hardware hardware.Config `json:"hardware,omitzero"` // the CPUs, pages and PCI devices that guests may hold
}

// Capacity overrides what a host reports. A zero field is not overridden.
type Capacity struct {
	VCPUs int `json:"vcpus,omitempty"`
	RAM   MiB `json:"ram,omitempty"`
	Disk  MiB `json:"disk,omitempty"`

	Shape hardware.Shape `json:"shape,omitzero"` // of a simulated host only
}

// Ratios are overcommit ratios. Zero means not set; see nova.conf's *_allocation_ratio.
type Ratios struct {
	CPU  float64 `json:"cpu,omitempty"`
	RAM  float64 `json:"ram,omitempty"`
	Disk float64 `json:"disk,omitempty"`
}

// Aggregate is a named set of hosts with metadata, as in Nova.
type Aggregate struct {
	Address      Address           `json:"address"`
	Name         string            `json:"name"`
	Source       Source            `json:"source,omitzero"`
	Hosts        []Address         `json:"hosts,omitempty"`
	Metadata     map[string]string `json:"metadata,omitempty"`
	Ratios       Ratios            `json:"ratios,omitzero"`
	MaxIOOps     int               `json:"max_io_ops_per_host,omitempty"`
	MaxInstances int               `json:"max_instances_per_host,omitempty"`
}

// Pool is storage for disks, present on every host under the same path.
type Pool struct {
	Address Address  `json:"address"`
	Name    string   `json:"name"`
	Source  Source   `json:"source,omitzero"`
	Type    PoolType `json:"type"`
	Path    string   `json:"path"`
	Shared  bool     `json:"shared,omitempty"` // the same storage on every host
	// ImageRetention is how long a cached image is kept once it backs no disk; 0 means DefaultImageRetention.
	ImageRetention time.Duration `json:"image_retention,omitempty"`
	// ImageCacheLimit is the total size of cached images above which unused ones are deleted; 0 means no limit.
	ImageCacheLimit MiB `json:"image_cache_limit,omitempty"`
	// Cache is libvirt's cache mode for disks; "" means CacheNone in a shared pool, and CacheWriteback elsewhere.
	Cache string `json:"cache,omitempty"`
	// Generation is changed to declare that a shared directory has moved to other storage, or was restored.
	Generation int `json:"generation,omitempty"`
	// Ceph is set for a PoolRBD.
	Ceph *Ceph `json:"ceph,omitempty"`
	// AllowWorldReadable accepts a share on which every user of a host can read and write the disks.
	AllowWorldReadable bool `json:"allow_world_readable,omitempty"`
}

// The cache modes of a pool.
const (
	CacheNone      = "none" // bypasses the host's page cache, and needs O_DIRECT
	CacheWriteback = "writeback"
)

// DefaultImageRetention equals the default of Nova's remove_unused_original_minimum_age_seconds.
const DefaultImageRetention = 24 * time.Hour

// Flavor is a size of instance.
type Flavor struct {
	Address   Address `json:"address"`
	Name      string  `json:"name"`
	Source    Source  `json:"source,omitzero"`
	VCPUs     int     `json:"vcpus"`
	RAM       MiB     `json:"ram"`
	Disk      MiB     `json:"disk"` // root disk; 0: as large as the image
	Ephemeral MiB     `json:"ephemeral,omitempty"`
	Swap      MiB     `json:"swap,omitempty"`
	// MaxVCPUs and MaxRAM are the limits to which a running instance can be resized; 0 allows no growth.
	MaxVCPUs   int               `json:"max_vcpus,omitempty"`
	MaxRAM     MiB               `json:"max_ram,omitempty"`
	ExtraSpecs map[string]string `json:"extra_specs,omitempty"`
	Sharing    Sharing           `json:"sharing,omitempty"`
}

// Image is a disk image that backs the root disks of instances.
type Image struct {
	Address   Address `json:"address"`
	Name      string  `json:"name"`
	Source    Source  `json:"source_at,omitzero"`
	Location  string  `json:"source"`              // http(s) URL, absolute path or upload; see UploadPrefix
	SecretURL Secret  `json:"secret_url,omitzero"` // Location plus its login, if any; see SetURL
	// Written is the source as the user wrote it, if that differs from Location and Checksum. See Wording.
	Written string `json:"written,omitempty"`
	// Digest is the "sha256:<hex>" of the actual content, or "" if it is unknown.
	Digest string `json:"digest,omitempty"`
	// Checksum is the expected "sha256:<hex>" or "sha512:<hex>". A local file without one is identified by its content.
	Checksum   string            `json:"checksum,omitempty"`
	Format     string            `json:"format"` // of the source, such as "qcow2"
	MinDisk    MiB               `json:"min_disk,omitempty"`
	MinRAM     MiB               `json:"min_ram,omitempty"`
	Properties map[string]string `json:"properties,omitempty"` // Nova's image properties (hw_architecture, ...)
	// Compression is "gz", "xz", "zst" or "bz2" for a compressed source. Checksum and Digest are of the packed file.
	Compression string `json:"compression,omitempty"`
	// Precache is nil if the image is copied to a host only when an instance is built from it there.
	Precache *Precache `json:"precache,omitempty"`
	Sharing  Sharing   `json:"sharing,omitempty"`
	// Unverified is checksum = false: the image may come over plain HTTP, although nothing verifies it.
	Unverified bool `json:"unverified,omitempty"`
}

// Network is a network to which NICs connect. Exactly one of Bridge, PhysicalNetwork, LibvirtNetwork and Macvtap is
// set.
type Network struct {
	Address         Address  `json:"address"`
	Name            string   `json:"name"`
	Source          Source   `json:"source,omitzero"`
	Bridge          string   `json:"bridge,omitempty"`
	PhysicalNetwork string   `json:"physical_network,omitempty"` // key of Host.BridgeMappings
	LibvirtNetwork  string   `json:"libvirt_network,omitempty"`
	CIDR            string   `json:"cidr,omitempty"` // "": no addresses are assigned
	Gateway         string   `json:"gateway,omitempty"`
	PoolFirst       string   `json:"allocation_pool_first,omitempty"`
	PoolLast        string   `json:"allocation_pool_last,omitempty"`
	DNS             []string `json:"dns,omitempty"`
	MTU             int      `json:"mtu,omitempty"`
	Sharing         Sharing  `json:"sharing,omitempty"`

	OpenVSwitch bool   `json:"openvswitch,omitempty"`  // its bridge is Open vSwitch's
	Macvtap     string `json:"macvtap,omitempty"`      // the hosts' device on which each NIC gets a macvtap
	MacvtapMode string `json:"macvtap_mode,omitempty"` // one of MacvtapModes; "" is the first

	StrictFilters bool     `json:"strict_filters,omitempty"` // NICs that predate NIC.Allow are held to it too
	TrustedStacks []string `json:"trusted_stacks,omitempty"` // other tenants whose NICs may have Allow
	VLANFiltering bool     `json:"vlan_filtering,omitempty"` // the hosts' bridges and kernels are set up for NIC.VLAN

	// These describe an IPv6 subnet beside CIDR; see Network.IPv6.
	IPv6CIDR      string `json:"ipv6_cidr,omitempty"`
	IPv6Gateway   string `json:"ipv6_gateway,omitempty"`
	IPv6PoolFirst string `json:"ipv6_allocation_pool_first,omitempty"`
	IPv6PoolLast  string `json:"ipv6_allocation_pool_last,omitempty"`

	Routes []StaticRoute `json:"route,omitempty"`

	OnLink   bool `json:"on_link,omitempty"`  // its routers may be outside its subnets
	Isolated bool `json:"isolated,omitempty"` // it shares its wire with no other block, and no host is reached there

	// SegmentationID is the VLAN of PhysicalNetwork that all its NICs are in, or 0.
	SegmentationID int `json:"segmentation_id,omitempty"`

	DHCP DHCPServer `json:"dhcp,omitempty"` // "" if no server is told the addresses
}

// Policy is the placement rule of a server group. The values are Nova's.
type Policy string

// The server group policies.
const (
	Affinity         Policy = "affinity"
	AntiAffinity     Policy = "anti-affinity"
	SoftAffinity     Policy = "soft-affinity"
	SoftAntiAffinity Policy = "soft-anti-affinity"
)

// ServerGroup keeps instances on the same host or on different hosts.
type ServerGroup struct {
	Address          Address `json:"address"`
	Name             string  `json:"name"`
	Source           Source  `json:"source,omitzero"`
	Policy           Policy  `json:"policy"`
	MaxServerPerHost int     `json:"max_server_per_host,omitempty"` // anti-affinity only; 0 means 1
	// SplitWhileMoving allows an affinity group to span two hosts while it moves from one to the other. Without it, a
	// group with a running instance can't be moved.
	SplitWhileMoving bool    `json:"split_while_moving,omitempty"`
	Update           *Update `json:"update,omitempty"`
	Sharing          Sharing `json:"sharing,omitempty"`
}

// Keypair is a public key for the guest's first user.
type Keypair struct {
	Address   Address `json:"address"`
	Name      string  `json:"name"`
	Source    Source  `json:"source,omitzero"`
	PublicKey string  `json:"public_key"`
	Sharing   Sharing `json:"sharing,omitempty"`
}

// Moved says that a block instance, or a whole block, has a new address.
type Moved struct {
	From   Address `json:"from"`
	To     Address `json:"to"`
	Source Source  `json:"source,omitzero"`
	// Shift is set, by the planner only, for a move to or from an address that is in use.
	Shift Shift `json:"shift,omitempty"`
}

// Now returns the address that a has after the move. The move applies if From is a, or if it moves the whole block that
// a belongs to.
func (m Moved) Now(a Address) Address {
	if a == m.From {
		return m.To
	}
	if rest, ok := strings.CutPrefix(string(a), string(m.From)); ok && rest[0] == '[' && m.From.Block() == m.From &&
		m.To.Block() == m.To {
		return m.To + Address(rest)
	}
	return a
}

// Was returns the address that a had before the move.
func (m Moved) Was(a Address) Address { return Moved{From: m.To, To: m.From}.Now(a) }

// Removed asks novaplan to forget an object, or all objects of a module. They are destroyed only if Destroy is set.
type Removed struct {
	From    Address `json:"from"`
	Destroy bool    `json:"destroy"`
	Source  Source  `json:"source,omitzero"`
	// Parked is the address under which the record keeps the object when another list element takes over From.
	Parked Address `json:"parked,omitempty"`
	// ToStack is the tenant whose API clients get an adopted guest, which is then not forgotten.
	ToStack string `json:"to_stack,omitempty"`
}
