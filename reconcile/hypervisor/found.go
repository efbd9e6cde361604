package hypervisor

import (
	"context"
	"path"
	"time"
)

// DomainInspector looks at domains that novaplan didn't make.
type DomainInspector interface {
	// InspectDomain describes a domain, its disks and its limits, or returns ErrNotFound. It needs no claim, and leaves
	// nothing behind on the host.
	InspectDomain(ctx context.Context, uuid string) (Found, error)
	// InspectDisks is InspectDomain for a domain that novaplan made. It has only the disks, and those obstacles that
	// keep a copy of them from being whole.
	InspectDisks(ctx context.Context, uuid string) (Found, error)
	// BackingFiles returns every file that a domain uses beside its writable Domain.Disks, now or from its next start:
	// backing and data files at any depth, firmware, kernels, media, the files of QEMU's own options, of snapshots and
	// of mirrors. It returns ErrNotFound if the domain doesn't exist. It only reads.
	BackingFiles(ctx context.Context, uuid string) ([]string, error)
	// SampleFile returns the FoundDisk.Sample of any file, or ErrNotFound. It only reads.
	SampleFile(ctx context.Context, path string) (string, error)
	// CheckArrival returns the obstacles to running another host's domain on this host. Each Why follows the host's
	// name: "lacks the file /x". A requirement that the host can't check is no obstacle. It only reads.
	CheckArrival(ctx context.Context, a Arrival) ([]Obstacle, error)
	// CheckStart returns ErrRefused if an active domain is known not to start again once it is off. It only reads.
	CheckStart(ctx context.Context, uuid string) error
	// TryStart starts a stopped domain paused and ends it again, so that its guest never runs and writes nothing. It
	// fails as StartDomain would. If its answer is lost, the host still ends the domain.
	TryStart(ctx context.Context, uuid string) error
}

// Arrival is a domain that is to come from another host.
type Arrival struct {
	UUID     string
	Document []byte   // Found.Document or Found.Running
	Brought  []string // the targets or paths of the disks whose files the host needn't have
	Folders  []string // the folders that the move creates if they are missing
}

// StorageSurveyor is implemented by hosts that can describe storage which no spec names. Its calls need no claim, and
// leave nothing behind on the host.
type StorageSurveyor interface {
	// SurveyPools returns the host's own pools that are folders, Ceph pools or volume groups, in order of name.
	SurveyPools(ctx context.Context) ([]FoundPool, error)
	// SurveyFolder returns the files of a folder in order of name, or ErrNotFound.
	SurveyFolder(ctx context.Context, dir string) ([]FoundFile, error)
}

// FoundPool is storage that the hypervisor knows as a pool.
type FoundPool struct {
	Own        bool // novaplan has defined it for a fleet
	Name, Path string
	Export     string     // as "server:/path", if the pool mounts a network file system
	Ceph       *CephLogin // without its key, for a Ceph pool
}

// FoundFile is a file in a folder.
type FoundFile struct {
	Volume
	Changed time.Time // its ctime, which no program can set
}

// Found is a domain as its persistent definition and its disks describe it.
type Found struct {
	// Document is the persistent definition without passwords and without our stamp, compressed. It is opaque to
	// callers. Digest changes when the definition does, apart from its white space.
	Document []byte `json:"document"`
	Digest   string `json:"digest"`
	// Running is like Document, but is the XML that a live migration would send. It is nil if the domain is off.
	Running []byte `json:"-"`

	Title    string `json:"title,omitempty"`
	OS       string `json:"os,omitempty"` // as the tool that made it noted, such as "Debian 11"
	VirtType string `json:"virt_type"`
	Arch     string `json:"arch"`
	Machine  string `json:"machine"`
	// CPU is the domain's CPU for Facts.CompareCPU, or "" if the definition leaves it to the host.
	CPU       string `json:"cpu,omitempty"`
	VCPUs     int    `json:"vcpus"`
	MemoryMiB int64  `json:"memory_mib"`
	TPM       string `json:"tpm,omitempty"` // the version of Domain.TPM

	Disks     []FoundDisk `json:"disks,omitempty"` // the boot disk is first; empty drives are left out
	NICs      []FoundNIC  `json:"nics,omitempty"`
	Managers  []Manager   `json:"managers,omitempty"`
	Obstacles []Obstacle  `json:"obstacles,omitempty"`

	// MTUs holds, by MAC, the MTUs that the domain gives its taps: those of the running guest, or else as defined.
	MTUs map[string]int `json:"-"`

	// Nova is set if OpenStack Nova made the domain. What its first move rewrites isn't among Obstacles.
	Nova *NovaServer `json:"nova,omitempty"`
}

// FoundDisk is a disk or an inserted CD-ROM of a domain.
type FoundDisk struct {
	Target string `json:"target"` // such as "vda"
	// Path is the file, block device or RBD image, also if the definition names a pool and a volume. It is "" for any
	// other network disk.
	Path      string   `json:"path,omitempty"`
	Format    string   `json:"format"`
	Bytes     int64    `json:"bytes"`             // virtual size
	Backing   []string `json:"backing,omitempty"` // paths, the nearest first
	Block     bool     `json:"block,omitempty"`   // a block device or an RBD image
	CDROM     bool     `json:"cdrom,omitempty"`   // or a floppy
	ReadOnly  bool     `json:"read_only,omitempty"`
	Shareable bool     `json:"shareable,omitempty"` // several domains are meant to write to it
	Missing   bool     `json:"missing,omitempty"`   // the host has nothing at Path

	// Sample is the length of the file and a checksum of its beginning, or "" if the host can't read it. A block
	// device has one only if it has an identity that holds on all hosts, which takes the place of the length.
	Sample    string `json:"sample,omitempty"`
	Snapshots int    `json:"snapshots,omitempty"` // inside the file, whether or not libvirt knows them
	DataFile  string `json:"data_file,omitempty"` // the external file that holds the data of a qcow2 file
	// ChainDiffers is set if the definition names other backing files than the headers do.
	ChainDiffers bool `json:"chain_differs,omitempty"`
	// Ceph is the login of an RBD image, without its key.
	Ceph *CephLogin `json:"ceph,omitempty"`
	// LookedUp is set if libvirt finds Path anew at each start, by a volume's name that isn't the device's.
	LookedUp bool `json:"-"`
	// SavedPath is the path that the guest's saved memory has for the disk, if that differs. It resumes on that one.
	SavedPath string `json:"-"`
	// Allocated holds the bytes that the file and then each of its backing files take, as far as they could be read.
	Allocated []int64 `json:"-"`
	// Preallocated is set for a qcow2 file whose holes a live copy reads and sends as if they were data.
	Preallocated bool `json:"-"`
}

// FoundNIC is a network interface of a domain.
type FoundNIC struct {
	MAC string `json:"mac"`
	// Type is libvirt's: "bridge", "network", "direct", "user" and so on. Source is the bridge, network or device.
	Type   string `json:"type"`
	Source string `json:"source,omitempty"`
	Model  string `json:"model,omitempty"`
	Mode   string `json:"mode,omitempty"` // of a macvtap
	OVS    bool   `json:"ovs,omitempty"`  // the bridge is Open vSwitch's
	VLAN   int    `json:"vlan,omitempty"`
	// Neutron is set if the interface is of the kind NetworkNeutron. It moves only with a NIC that says where to.
	Neutron bool `json:"neutron,omitempty"`
}

// Manager is another tool that has left its mark on a domain.
type Manager struct {
	Name    string `json:"name"`
	Forbids bool   `json:"forbids,omitempty"` // the domain must not be adopted; otherwise Advice is a warning
	Advice  string `json:"advice,omitempty"`
}

// Ability is something that novaplan does with guests.
type Ability string

// The abilities that a domain may lack. Every domain can be stopped.
const (
	CanMove       Ability = "move"           // to another host, in any way; without it, not live either
	CanMoveLive   Ability = "migrate live"   // without it, the guest moves only while it is off
	CanMoveCold   Ability = "move while off" // without it, the guest moves only while it runs
	CanChangePool Ability = "change pools"   // this takes CanCopyDisks too
	CanMirror     Ability = "change pools live"
	CanShelve     Ability = "be shelved"
	CanCopyDisks  Ability = "snapshot" // for a snapshot, a backup or a replica
	CanSetCPUs    Ability = "change vCPUs"
	CanSetRAM     Ability = "change memory"

	CanStart            Ability = "be started once it is off" // without it, the guest might get another's disk
	CanStartAgain       Ability = "start again"
	CanStartAfterReboot Ability = "start after its host's reboot"
)

// Obstacle is the reason why a domain lacks an ability.
type Obstacle struct {
	Prevents Ability `json:"prevents"`
	Why      string  `json:"why"`            // a clause: "vdd is the block device /dev/loop0"
	Cure     string  `json:"cure,omitempty"` // the remedy
	// Subject is the part of the guest that it is about, such as "vdb" or "tpm". Obstacles to a start have one.
	Subject string `json:"subject,omitempty"`
	Maybe   bool   `json:"maybe,omitempty"` // the host can't tell whether the ability is lacking
	// NetworkDisk is set if the obstacle is a disk without a path, such as one that QEMU reaches through iSCSI.
	NetworkDisk bool `json:"network_disk,omitempty"`
}

// AdviseMounting is the cure for a host that lacks a file to which a guest writes, and which no migration copies.
func AdviseMounting(file string) string {
	return "mount the storage that holds " + path.Dir(file) + " there; a copy won't do, because the guest writes to it"
}
