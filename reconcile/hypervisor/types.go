package hypervisor

import (
	"slices"
	"time"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// HostInfo holds the facts that a host reports about itself.
type HostInfo struct {
	Hostname          string            `json:"hostname"`
	System            System            `json:"system,omitzero"`
	UUID              string            `json:"uuid"`
	Arch              string            `json:"arch"` // libvirt's names: x86_64, aarch64
	CPUs              int               `json:"cpus"` // logical
	MemoryMiB         int64             `json:"memory_mib"`
	CPUModel          string            `json:"cpu_model,omitempty"`
	CPU               string            `json:"cpu,omitempty"` // opaque definition for BaselineCPU and Definition.CPU
	VirtTypes         []string          `json:"virt_types"`    // usable ones, best first: "kvm", "qemu"
	HypervisorType    string            `json:"hypervisor_type"`
	HypervisorVersion int               `json:"hypervisor_version"` // major*1e6 + minor*1e3 + micro, as Nova's
	LibvirtVersion    int               `json:"libvirt_version"`    // the same form
	Machine           string            `json:"machine,omitempty"`  // pinned machine type behind the default alias
	LockManager       string            `json:"lock_manager,omitempty"`
	Capabilities      map[string]string `json:"capabilities,omitempty"`

	// Topology has only the cells. It is nil if the host reports none.
	Topology *hardware.Topology `json:"topology,omitempty"`
}

// Load is the real use of a host, by its guests and everything else on it.
type Load struct {
	MemoryMiB int64   // without caches; 0 if unknown
	CPU       float64 // the busy share of all CPUs, from 0 to 1, averaged since an earlier call of HostLoad
	HasCPU    bool    // false if CPU is unknown, as it may be in the first calls
}

// Use is the measured resource usage of a guest's process. A figure that the host can't read at the moment is zero.
type Use struct {
	Run         int           // differs after a start or an arrival on this host, when the counters begin anew
	CPUTime     time.Duration // since it started on this host
	MemoryMiB   int64         // resident if IsResident, and otherwise all that the guest has
	IsResident  bool
	GuestKiB    int64 // in use without caches, if the guest reports that
	Disks, NICs Traffic
}

// Traffic counts the bytes that a guest's devices of one kind have moved.
type Traffic struct {
	Devices int   // how many were counted
	In, Out int64 // read and written, or received and sent, by the guest
}

// Network is a bridge or libvirt network that a NIC can be connected to.
type Network struct {
	Kind   NetworkKind `json:"kind"`
	Name   string      `json:"name"`
	Active bool        `json:"active"`
	// Manual is set if a libvirt network has no autostart, and Transient if it has no definition either.
	Manual    bool `json:"manual,omitempty"`
	Transient bool `json:"transient,omitempty"`
}

// NetworkKind is the way in which a NIC is connected.
type NetworkKind string

// The kinds of network.
const (
	NetworkBridge  NetworkKind = "bridge"
	NetworkLibvirt NetworkKind = "libvirt"
	NetworkOVS     NetworkKind = "openvswitch" // a bridge of Open vSwitch
	NetworkMacvtap NetworkKind = "macvtap"     // a network device of the host
)

// Power is a domain's actual power state.
type Power string

// The power states, reduced from libvirt's to those that decisions need.
const (
	PowerRunning  Power = "running"
	PowerPaused   Power = "paused"
	PowerOff      Power = "off"
	PowerSaved    Power = "saved" // off, with a managed save
	PowerCrashed  Power = "crashed"
	PowerIncoming Power = "incoming" // being migrated in; not running here yet
)

// Active reports whether a QEMU process exists, and may therefore write to the disks.
func (p Power) Active() bool { return p == PowerRunning || p == PowerPaused || p == PowerIncoming }

// HT tells whether libvirt lists the flag ht for an x86 guest that has several vCPUs in a socket. It is empty for other
// guests, and for those whose flags libvirt doesn't compare in a migration.
type HT string

// The values of HT.
const (
	HTListed   HT = "listed"
	HTUnlisted HT = "unlisted"
)

// Domain is a virtual machine as observed on a host.
type Domain struct {
	UUID        string        `json:"uuid"`
	Name        string        `json:"name"`
	Power       Power         `json:"power"`
	PauseReason string        `json:"pause_reason,omitempty"` // "user", "ioerror", "migration", ... when paused
	Persistent  bool          `json:"persistent"`
	Autostart   bool          `json:"autostart,omitempty"`
	VCPUs       int           `json:"vcpus"`
	MemoryMiB   int64         `json:"memory_mib"`
	Most        HotplugLimits `json:"most,omitzero"`   // limits for hot-plugging
	Disks       []string      `json:"disks,omitempty"` // paths, in target order, config drive included
	MACs        []string      `json:"macs,omitempty"`
	Plugs       []NICSource   `json:"plugs,omitempty"`     // the source of each NIC, parallel to MACs
	NVRAM       string        `json:"nvram,omitempty"`     // path of the UEFI variable store; "" if there is none
	Stamp       *Stamp        `json:"stamp,omitempty"`     // nil if novaplan doesn't manage the domain
	Migrating   bool          `json:"migrating,omitempty"` // an outgoing migration is running
	SPICE       bool          `json:"spice,omitempty"`     // it serves SPICE, or will once it is started
	// CPUChoice is that of the definition with which it was started, or else will be.
	CPUChoice spec.CPUChoice `json:"cpu_choice,omitempty"`
	// TPM is its emulated TPM, if TPMs reaches the state of that. ForeignTPM is set if it has any other.
	TPM        spec.TPM `json:"tpm,omitzero"`
	ForeignTPM bool     `json:"foreign_tpm,omitempty"`
	SecureBoot bool     `json:"secure_boot,omitempty"` // its firmware is built for that
	// Drives are its CD-ROM drives of Definition.Drives. PatchedDisks are the paths of the disks that Definition.Patch
	// added. Neither are among Disks, nor are the patch's interfaces among MACs.
	Drives       []Drive  `json:"drives,omitempty"`
	PatchedDisks []string `json:"patched_disks,omitempty"`
	// Devices are those of Definition.Devices, without their names. OtherDevices are its other USB devices and folders,
	// and the block devices among PatchedDisks.
	Devices      []spec.Device `json:"devices,omitempty"`
	OtherDevices []spec.Device `json:"other_devices,omitempty"`
	// InvariantTSC is set if its CPU has the feature invtsc, which prevents live migration.
	InvariantTSC bool `json:"invariant_tsc,omitempty"`
	// HT says what the CPU of an active guest demands of the host that takes it over.
	HT HT `json:"ht,omitempty"`
	// Held is set when a call on the host holds the domain's lock and doesn't release it. The domain can't be changed
	// then, Migrating is unknown, and Power is the last state that the host knew.
	Held bool `json:"held,omitempty"`
	// Unanswered is how long its QEMU has owed libvirt an answer, if the driver has met such a wait.
	Unanswered time.Duration `json:"unanswered,omitempty"`
	// Unstarted is set if an adopted guest is off, and has not run since it was defined or since the hypervisor started.
	Unstarted bool `json:"unstarted,omitempty"`
	// Digest is the Found.Digest of a domain whose stamp says that it is adopted.
	Digest string `json:"digest,omitempty"`
	// Next is the hardware that an active domain will have after its next start, if that differs from its current
	// hardware.
	Next *Hardware `json:"next,omitempty"`
	// Binding is nil if the domain names no hardware of its host. See also Binding.WithNext.
	Binding *Binding `json:"binding,omitempty"`
	// PCI has the addresses of its devices, and of those that wait for its next start. It is nil if they are unknown.
	PCI PCIAddresses `json:"pci,omitempty"`
	// MostVolumes is how many volumes an active domain has room for, with those that it has. It is nil if unknown.
	MostVolumes *int `json:"most_volumes,omitempty"`
	// Edits are what others have changed in a guest that novaplan built. With EditsGuessed there may be more, because an
	// earlier version defined it.
	Edits        []HandEdit `json:"edits,omitempty"`
	EditsGuessed bool       `json:"edits_guessed,omitempty"`
	// DisplayPort is set if its next start needs a DisplayPortCloser first.
	DisplayPort bool `json:"display_port,omitempty"`
	// Taps are those of an active domain that a TapChecker can judge.
	Taps []Tap `json:"taps,omitempty"`
}

// HotplugLimits holds the totals to which a running domain can grow. A value at or below the current amount allows no
// growth.
type HotplugLimits struct {
	VCPUs     int   `json:"vcpus,omitempty"`
	MemoryMiB int64 `json:"memory_mib,omitempty"`
}

// Hardware is the part of a domain that a redefinition changes at the next start only.
type Hardware struct {
	VCPUs     int         `json:"vcpus"`
	MemoryMiB int64       `json:"memory_mib"`
	Disks     []string    `json:"disks,omitempty"`
	MACs      []string    `json:"macs,omitempty"`
	Plugs     []NICSource `json:"plugs,omitempty"`
}

// NICSource is the bridge or network that a NIC is connected to.
type NICSource struct {
	Kind   NetworkKind `json:"kind"` // "" for any other kind
	Source string      `json:"source"`
	Mode   string      `json:"mode,omitempty"` // of a macvtap
}

// Hardware returns the domain's current hardware.
func (d *Domain) Hardware() Hardware {
	return Hardware{VCPUs: d.VCPUs, MemoryMiB: d.MemoryMiB, Disks: d.Disks, MACs: d.MACs, Plugs: d.Plugs}
}

// Equal reports whether h and o have the same sizes, and the same devices in the same order.
func (h Hardware) Equal(o Hardware) bool {
	return h.VCPUs == o.VCPUs && h.MemoryMiB == o.MemoryMiB && slices.Equal(h.Disks, o.Disks) &&
		slices.Equal(h.MACs, o.MACs) && slices.Equal(h.Plugs, o.Plugs)
}

// Stamp is the ownership mark that novaplan writes into the metadata of each of its domains.
type Stamp struct {
	Cluster    string `json:"cluster"`
	Fleet      string `json:"fleet"`
	Stack      string `json:"stack"`
	Address    string `json:"address"`
	Instance   string `json:"instance"`   // UUID
	Generation uint64 `json:"generation"` // of the allocation; the highest is authoritative
	Request    string `json:"request,omitempty"`
	// Record holds the data (flavor, disks, addresses) from which a takeover rebuilds a lost record. It is opaque to
	// drivers and at most 16 KiB long.
	Record string `json:"record,omitempty"`
	// Adopted marks a domain that novaplan didn't make. It is never written anew; see Definition.Found. Its autostart is
	// left as it is, and UndefineDomain keeps its firmware's variables and the state of its TPM.
	Adopted bool `json:"adopted,omitempty"`
}

// Definition is a domain to define, in terms that every driver understands.
type Definition struct {
	UUID       string
	Name       string
	Stamp      Stamp
	VirtType   string // "kvm" or "qemu"
	Arch       string
	Machine    string         // pinned; "" is the host's default
	CPU        string         // opaque definition, or "" for the widest that can still migrate
	CPUChoice  spec.CPUChoice `json:",omitempty"` // changes or replaces CPU
	VCPUs      int
	Topology   Topology // how the vCPUs appear to the guest
	AnySockets bool     `json:",omitempty"` // nobody has chosen the sockets and cores of Topology
	MemoryMiB  int64
	Most       HotplugLimits // limits for hot-plugging; x86 only
	Disks      []Disk
	NICs       []NIC
	Properties map[string]string // Nova's image properties that shape hardware
	SPICE      bool              `json:",omitempty"` // serve the display by SPICE as well as by VNC
	Drives     []Drive           `json:",omitempty"`
	Boot       []BootDevice      `json:",omitempty"` // nil: the root disk alone
	Tuning     spec.Tuning       `json:",omitzero"`
	// Patch is applied last. Patched lists the edits that an adopted guest's definition has been given before.
	Patch, Patched []XMLEdit `json:",omitempty"`
	// Found is the Found.Document of a guest whose Stamp says that it is adopted. The driver edits the definition that
	// the host has, or else this one, until the stamp, sizes, volumes and NICs agree. Other devices stay as they are.
	Found []byte `json:",omitempty"`
	// Renames are the disks of an adopted guest that get another file, and DropMACs the NICs that it loses.
	Renames  []DiskRename `json:",omitempty"`
	DropMACs []string     `json:",omitempty"`
	// SMBIOSUUID is what the guest reads as its machine's UUID in place of UUID, unless it is "".
	SMBIOSUUID string `json:",omitempty"`
	// Devices are of the host. A definition is refused if one that is new to the domain has a DeviceProblem. The driver
	// sets Fit.
	Devices []spec.Device `json:",omitempty"`
	Fit     DeviceFit     `json:"-"`
	// Pinning doesn't apply to an adopted guest.
	Pinning Pinning `json:",omitzero"`
	// NewHardware selects the defaults of state.HardwareRoomy. Older guests keep the machine that they were made with.
	NewHardware bool `json:",omitempty"`
	// SCSITargets likewise selects those of state.HardwareSCSITargets.
	SCSITargets bool `json:",omitempty"`
	// PCI has the addresses that devices keep; see Domain.PCIToKeep.
	PCI PCIAddresses `json:",omitempty"`
	// A domain keeps its edits in a new definition, unless DropEdits is set; see HandEdit.IsKept. Edits, if there are
	// any, take the place of its own. They are those that it has on another host.
	DropEdits bool       `json:",omitempty"`
	Edits     []HandEdit `json:",omitempty"`
}

// DisplayProtocol is a protocol by which a domain's screen is served.
type DisplayProtocol string

// Every domain serves VNC. For SPICE see Definition.SPICE.
const (
	VNC   DisplayProtocol = "VNC"
	SPICE DisplayProtocol = "SPICE"
)

// Topology spreads vCPUs over sockets, cores of a socket and threads of a core. The zero value leaves it to the
// hypervisor.
type Topology struct{ Sockets, Cores, Threads int }

// Disk is one disk of a domain, by path.
type Disk struct {
	Path     string   `json:"path"`
	Format   string   `json:"format"` // "qcow2" or "raw"
	Role     DiskRole `json:"role"`
	ReadOnly bool     `json:"read_only,omitempty"`
	CDROM    bool     `json:"cdrom,omitempty"`
	Shared   bool     `json:"shared,omitempty"`   // on storage that the destination sees too
	Uncached bool     `json:"uncached,omitempty"` // bypasses the host's page cache, as a shared disk always does
	// Slot and Serial apply to volumes only. Slot is the volume's position among the guest's disks, counted from 0, and
	// Serial is the serial number by which the guest finds it.
	Slot   int    `json:"slot,omitempty"`
	Serial string `json:"serial,omitempty"`
	// Bus is "scsi", "sata" or "ide" for a volume that isn't on virtio. Such a volume can't be hot-plugged.
	Bus string `json:"bus,omitempty"`
	// Boot gives a volume the bus, device name and boot order that a root disk would have in its place.
	Boot   bool     `json:"boot,omitempty"`
	Limits IOLimits `json:"limits,omitzero"`
	// Tuned is set if Limits replace those that the document of an adopted guest has for a volume, even if they are none.
	Tuned bool `json:"tuned,omitempty"`
	// LaidOut is set for a volume of a guest with Definition.NewHardware, whose Slot also decides its PCI address.
	LaidOut bool `json:"laid_out,omitempty"`
	// Ignition offers the file of a config drive through QEMU's fw_cfg as well, where CoreOS and Flatcar look for it.
	Ignition bool `json:"ignition,omitempty"`
}

// IOLimits are the bytes and requests per second that a disk may take. Zero is unlimited.
type IOLimits struct{ TotalBytes, ReadBytes, WriteBytes, TotalIOPS, ReadIOPS, WriteIOPS int64 }

// DiskRole is the purpose of a disk in its instance.
type DiskRole string

// The roles of disks, in boot order.
const (
	DiskRescue    DiskRole = "rescue" // boots instead of the root disk
	DiskRoot      DiskRole = "root"
	DiskEphemeral DiskRole = "ephemeral"
	DiskSwap      DiskRole = "swap"
	DiskConfig    DiskRole = "config" // config drive, read once
	DiskVolume    DiskRole = "volume" // an attached volume, which the instance doesn't own
	DiskData      DiskRole = "data"   // a further disk of an adopted guest
)

// NIC is one network interface of a domain.
type NIC struct {
	MAC    string      `json:"mac"`
	Kind   NetworkKind `json:"kind"`
	Source string      `json:"source"` // bridge, libvirt network or device
	Model  string      `json:"model,omitempty"`
	MTU    int         `json:"mtu,omitempty"`
	Filter *Filter     `json:"filter,omitempty"` // nil lets all traffic pass
	Mode   string      `json:"mode,omitempty"`   // of a macvtap
	VLAN   int         `json:"vlan,omitempty"`   // 0 is untagged
	Slot   int         `json:"slot,omitempty"`   // see spec.NIC; a slot exists from the domain's next start

	// GuestMulticast makes a macvtap pass the multicast groups that the guest joins.
	GuestMulticast bool      `json:"guest_multicast,omitempty"`
	Link           LinkState `json:"link,omitempty"`
}

// LinkState is that of a NIC's cable. The zero value leaves it as it is, and a new NIC has a link.
type LinkState string

// The states of a link.
const (
	LinkUp   LinkState = "up"
	LinkDown LinkState = "down"
)

// Plug returns what the NIC is connected to.
func (n NIC) Plug() NICSource { return NICSource{Kind: n.Kind, Source: n.Source, Mode: n.Mode} }

// Pool identifies storage for disks on a host.
type Pool struct {
	Path   string `json:"path"`
	Shared bool   `json:"shared,omitempty"`
}

// PoolInfo is the size of a pool in bytes.
type PoolInfo struct {
	Capacity  int64 `json:"capacity"`
	Available int64 `json:"available"`
	// Allocated is the part of the used space that a Ceph pool takes in its cluster, or 0 if that is unknown.
	Allocated int64 `json:"allocated,omitempty"`
	// ReadOnly is set if the pool was only inspected, and is known to be mounted read-only.
	ReadOnly bool `json:"read_only,omitempty"`
	// Idle is set if the pool was only inspected, and the host has an inactive pool for its path. The sizes are then
	// those of the file system that currently holds the directory, or 0 if the directory doesn't exist.
	Idle *InactivePool `json:"idle,omitempty"`
}

// InactivePool is a pool that is defined on a host and not started.
type InactivePool struct {
	Name string `json:"name"` // the pool's name on the host
	// Mounts is set if starting the pool mounts its storage, and fails if it can't. Otherwise the pool is a plain
	// directory, on which a file system may have to be mounted first.
	Mounts bool `json:"mounts,omitempty"`
}

// VolumeSpec is a volume to create.
type VolumeSpec struct {
	Name          string
	Format        string // "qcow2" or "raw"
	Bytes         int64  // virtual size
	BackingPath   string // "" for none
	BackingFormat string // required with BackingPath
	// Unique says that no file has ever had the name, which spares a scan of the pool.
	Unique bool
	// NameOnly says that the result needs no more than Name, Path and Exposed, which spares reading the new file.
	NameOnly bool
}

// Selection selects files by name.
type Selection func(name string) bool

// NamesOnly is the Selection of no file.
func NamesOnly(string) bool { return false }

// Volume is a file in a pool.
type Volume struct {
	Name        string `json:"name"`
	Path        string `json:"path"`
	Format      string `json:"format"`
	Bytes       int64  `json:"bytes"`                // virtual size
	Allocated   int64  `json:"allocated"`            // on disk
	FileBytes   int64  `json:"file_bytes,omitempty"` // length of the file, as DownloadVolume copies it
	BackingPath string `json:"backing_path,omitempty"`
	// Exposed is set if every user of the host can open the file; see PoolAccess. Only CreateVolume sets it.
	Exposed bool `json:"-"`
}

// DiskSize is the virtual size of a domain's disk, and the bytes that it takes in its pool.
type DiskSize struct{ Bytes, Allocated int64 }

// ManualPool is an active pool that mounts its storage, and has no autostart.
type ManualPool struct {
	Name      string // the pool's name on the host
	Transient bool   // it has no definition either
}

// Claim identifies the cluster that owns a host.
type Claim struct {
	Cluster  string `json:"cluster"` // UUID
	Fleet    string `json:"fleet"`
	Epoch    uint64 `json:"epoch"`
	Endpoint string `json:"endpoint,omitempty"` // address of that cluster's API
}

// Event is a hint that something changed.
type Event struct {
	Kind EventKind `json:"kind"`
	UUID string    `json:"uuid,omitempty"`
}

// EventKind is the type of an Event.
type EventKind string

// The kinds of event.
const (
	EventDomain EventKind = "domain" // the domain's power, definition or job changed
	EventReboot EventKind = "reboot" // the guest rebooted without powering off
	EventResync EventKind = "resync" // events may have been lost, so observe the whole host
	EventLost   EventKind = "lost"   // the connection is gone: no more events until EventResync
)
