package observed

import (
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Fleet holds the latest observations of the hosts. It is not replicated: each leader rebuilds it before it acts.
type Fleet struct {
	At    time.Time
	Hosts map[spec.Address]*Host // the observed hosts, reachable or not
	// Fresh is nil if all hosts were asked. Otherwise it lists those that were, and the others are missing from Hosts,
	// or are as a server last saw them.
	Fresh []spec.Address `json:",omitempty"`
	// Written is the space in MiB that each disk of a recorded instance takes in a shared pool, by path.
	Written map[string]int64
	// Listed holds the paths of the shared pools whose files were listed. A disk in one of them that Written lacks is
	// gone.
	Listed []string
	// Gone holds, by the path of a networked pool, the recorded disks that its last scan didn't find, in order. Only a
	// server scans such a pool, and seldom, so it is never among Listed.
	Gone map[string][]string
	// Altered holds, by the path of a shared pool, what its listing has shown to be altered.
	Altered map[string]Alterations
	// SharedPools holds the figures of each shared pool as the host that scanned it last has seen them, by path.
	SharedPools map[string]*state.PoolInventory
	// CephSpace holds, by path, the space of the pools about which the controller could ask Ceph itself.
	CephSpace map[string]Space
	// Images describes the images that were queried. A missing entry changes no decision.
	Images map[spec.Address]Image
	// Verdicts holds, by UUID, the guests that were inspected because a plan would move them.
	Verdicts map[string]*Verdict
	// Sightings holds, by host, the addresses of the guests that were asked because a plan would give some out.
	Sightings map[spec.Address][]Sighting
	// ResidentMiB holds, by UUID, the memory that those guests have touched. Only estimates depend on it.
	ResidentMiB map[string]int64
	// BackupFolders says, by instance, why its folder on this controller would fail its next backup.
	BackupFolders map[spec.Address]string
}

// Sighting is an IP address that a domain is seen to use on the NIC with a MAC address.
type Sighting struct{ UUID, MAC, IP string }

// Image holds the facts known about an image before it is fetched.
type Image struct {
	Bytes int64 // the size to transfer, or 0 if unknown
}

// Host is one observation of one host.
type Host struct {
	Reachable bool
	Error     string    // why it is not reachable
	LastSeen  time.Time // zero if it never answered
	Inventory state.Inventory
	Revision  uint64 // the revision whose pools the inventory covers
	Claimed   bool   // the host carries our claim
	// FailedDriver names the driver of libvirt without which the host can't be read. If it is set, the host is not
	// Reachable but is certainly on.
	FailedDriver string
	// Spoke is the sign of life of a host that is not Reachable.
	Spoke Speaker
	// TimedOut names the timeout that ended the observation, if one did: connect, read or measure.
	TimedOut string
	// Gaps lists the capabilities that a reachable host lacks.
	Gaps Gaps
	// Devices names the network devices, among which are bridges of Open vSwitch. It is nil if they are unknown. They
	// come and go with guests and containers, so they are never recorded.
	Devices []string
	// Links lists the devices with a libvirt network or a known address. They are never recorded.
	Links []Link
	// MTUs holds the MTUs of the devices that tell theirs, by name. They are never recorded.
	MTUs map[string]int
	// Boot identifies the present boot of a claimed host. Only background observations read it. HidesBoot is set if they
	// can't.
	Boot      string
	HidesBoot bool
	// ClaimEpoch is the raft term that wrote our claim.
	ClaimEpoch uint64
	Domains    []Domain // all of them, in order of name
	// Written and Listed are like those of Fleet, for the host's local pools.
	Written map[string]int64
	Listed  []string
	// Strays are the guests that are yet to be frozen as such; see state.Instance.Stray.
	Strays []spec.Address `json:",omitempty"`
	// Absent holds, by the path of a pool, the recorded files that aren't there.
	Absent map[string]Absence
	// Altered holds what was found altered in its local pools, and the sizes of its guests' disks wherever they are.
	Altered Alterations
	// LapsingNetworks and LapsingPools won't be there after its next boot. Only pools with recorded files are listed.
	LapsingNetworks, LapsingPools []Lapse
	// Unlistable holds the paths of the pools in which this host has found more files than libvirt can list.
	Unlistable []string
	// SharedBytes holds the bytes that the disks of the host's domains allocate in shared pools, by path.
	SharedBytes map[string]int64
	// LacksCPU maps the CPU of an instance to the features that the host lacks for it, or to "" if it lacks none. A CPU
	// without an entry was not checked.
	LacksCPU map[string]string
	// Idle lists the pools that are not started or whose storage may be missing, in order of path.
	Idle []IdlePool
	// Safeguards says where the host would leave guests, or itself, unprotected. It is never recorded.
	Safeguards Safeguards
	// QEMUUser is the number of the user that guests run as, or "" if it is unknown.
	QEMUUser string
	// Images lists the complete images in the pools of a claimed host.
	Images []CachedImage
	// Inspected holds, by UUID, the domains that are to be adopted, and the adopted ones that may have changed.
	Inspected map[string]*Inspection
	// Load is only shown to users. It is never recorded, and no decision may depend on it.
	Load Load
}

// Speaker is the part of a host that gave a sign of life. It is "" if none did, which is no evidence of death.
type Speaker string

// The speakers.
const (
	SpeakerAddress Speaker = "address" // a connection or login was accepted or refused, perhaps by a tunnel or firewall
	SpeakerLibvirt Speaker = "libvirt" // the host is certainly on
)

// HasSpoken reports whether the host gave any sign of life. Nothing may suggest that such a host is off. h may be nil.
func (h *Host) HasSpoken() bool {
	return h != nil && (h.Reachable || h.Spoke != "" || h.FailedDriver != "")
}

// IsSlow reports whether libvirt answers, but the host couldn't be read in time. h may be nil.
func (h *Host) IsSlow() bool {
	return h != nil && h.Spoke == SpeakerLibvirt && h.TimedOut != "" && h.TimedOut != "connect"
}

// Trouble describes a host that is not Reachable, as the predicate of a sentence.
func (h *Host) Trouble() string {
	if h.IsSlow() {
		return "is on, but too slow"
	}
	return "doesn't answer"
}

// Gaps are the consequences of libvirt drivers that are missing or don't answer. They are never recorded.
type Gaps struct {
	UnlistedBridges bool // the inventory may lack bridges that the host has
	NoNetworks      bool // it can't provide libvirt networks
	NoFilters       bool // it can't filter a guest's traffic
	NoStorage       bool // it can't read or change pools; the inventory has the recorded ones
}

// Load is the real use of a guest, or of a host by its guests and everything else on it.
type Load struct {
	MemoryMiB int64   // without caches; 0 if unknown
	CPUs      float64 // the average number of busy logical CPUs since an earlier observation
	HasCPUs   bool    // false if CPUs is unknown
}

// CachedImage is an image in a pool of a host.
type CachedImage struct {
	Pool   string // path
	Digest string // its spec.CacheKey without "sha256:"
}

// Link is a bridge or device of a host, as libvirt reports it.
type Link struct {
	Device    string
	Network   string   // the libvirt network that uses it, if any
	Addresses []string // the host's own IP addresses there
	// Unfiltered names the technique that keeps libvirt from filtering the network's traffic, if any.
	Unfiltered string
	// HasReservations is set if the network has DHCP entries that novaplan made.
	HasReservations bool
}
