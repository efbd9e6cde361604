package planner

import (
	"net/netip"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Observed is what was seen on the hosts. It is volatile: each leader rebuilds it before it acts.
type Observed struct {
	At    time.Time
	Hosts map[spec.Address]*HostObservation // hosts that were looked at, reachable or not
	// Written is what disks of recorded instances in shared pools take there, in MiB, by path.
	Written map[string]int64
	// Listed are the paths of the shared pools whose files were listed: a disk that isn't in Written is gone.
	Listed []string
	// Images are those that were asked about. What isn't known of them changes no decision.
	Images map[spec.Address]ImageSeen
}

// ImageSeen is what is known of an image before it is fetched.
type ImageSeen struct {
	Bytes int64 // of its content, as it is sent; 0: not known
}

// HostObservation is one look at one host.
type HostObservation struct {
	Reachable bool
	Error     string    // why it is not reachable
	LastSeen  time.Time // zero: never
	Inventory state.Inventory
	Revision  uint64 // in force when the inventory's pools were looked at: later ones may have others
	Claimed   bool   // our claim was read there
	// ClaimEpoch is, of a claimed host, the raft term that wrote the claim.
	ClaimEpoch uint64
	Domains    []Domain // all of them, in order of name
	// Written and Listed are the same of the host's own pools.
	Written map[string]int64
	Listed  []string
	// LacksCPU says of CPUs that instances were made with what the host lacks to give a guest such a one; "" when it
	// can. What isn't in it isn't known.
	LacksCPU map[string]string
	// Idle are pools of the host that aren't started, or whose storage may not be there, in order of path.
	Idle []IdlePool
	// Images are the images that the pools of a claimed host were seen to have, whole.
	Images []CachedImage
}

// IdlePool is a pool that guests can't use as it is.
type IdlePool struct {
	Path string
	Name string // by which the host knows it; "": it is started, or the host has none
	// Why its storage may not be there, a clause. "": it is, and the pool is started when something needs it.
	Why string
	// Lost: files that the record has there are missing, with the storage that they were on.
	Lost bool
}

// CachedImage is an image in a pool of a host.
type CachedImage struct {
	Pool   string // path
	Digest string // the first hex digits of the SHA-256 of its content
}

// Plug is what a NIC is plugged into.
type Plug struct {
	Kind   string // "bridge" or "libvirt"; "" for anything else
	Source string
}

// GuestAddress is an IP address that a guest has on one of its NICs. Plans never depend on it.
type GuestAddress struct {
	MAC  string // lower case
	IP   netip.Addr
	From string // who told: "agent", "lease" or "arp"
}

// Power is what a domain really does; see hypervisor.Power.
type Power string

// The power states.
const (
	PowerRunning  Power = "running"
	PowerPaused   Power = "paused"
	PowerOff      Power = "off"
	PowerSaved    Power = "saved"
	PowerCrashed  Power = "crashed"
	PowerIncoming Power = "incoming"
)

// PausedByIOError is the reason of a pause when the guest couldn't write to its disk: the pool is full, as a rule.
const PausedByIOError = "ioerror"

// active: a QEMU process exists, the disks may be written.
func (p Power) active() bool { return p == PowerRunning || p == PowerPaused || p == PowerIncoming }

// Domain is what exists on a host, as far as decisions need it.
type Domain struct {
	UUID        string
	Name        string
	Power       Power
	PauseReason string
	Persistent  bool
	Migrating   bool
	Held        bool // something on the host has its lock; see hypervisor.Domain
	VCPUs       int
	MemoryMiB   int64
	MostVCPUs   int // that it can be given while it runs
	MostMiB     int64
	Disks       []string
	MACs        []string
	Plugs       []Plug // what the NICs with these MACs are plugged into
	LivePlugs   []Plug // the same of a guest that runs, where that differs: Plugs are those of its next start

	// From the stamp; all zero when the domain is not novaplan's.
	Cluster    string
	Stack      string
	Address    spec.Address
	Generation uint64
}
