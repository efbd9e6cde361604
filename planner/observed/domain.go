package observed

import (
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// Domain is a libvirt domain, reduced to the facts that decisions need.
type Domain struct {
	UUID        string
	Name        string
	Power       Power
	PauseReason string
	Persistent  bool
	Migrating   bool
	Held        bool           // something on the host has its lock; see hypervisor.Domain
	Unanswered  time.Duration  // how long its QEMU has owed libvirt an answer; see HangsAfter
	Autostart   bool           // libvirt starts it with its host
	Unstarted   bool           // an adopted guest has been off since its host booted, or since it was defined
	SPICE       bool           // it serves SPICE, or will once it is started
	HasFirmware bool           // it has UEFI variables, or a TPM whose state can be copied
	CPUChoice   spec.CPUChoice // with which it was started, or else is defined
	HT          HT
	VCPUs       int
	MemoryMiB   int64
	MostVCPUs   int // with MostMiB, the limit for a hot resize
	MostMiB     int64
	Disks       []string // as defined for the next start
	LiveDisks   []string // the disks of the running guest, if they differ from Disks
	Backing     []string // the files on which its disks stand; read only if it lacks a recorded disk, or for an undelete
	Drives      []int    // the slots of its CD-ROM drives; those of the running guest, if it is active
	MACs        []string
	Plugs       []Plug   // the connection of each NIC in MACs, as defined for the next start
	LivePlugs   []Plug   // the connections of the running guest, if they differ from Plugs
	LiveMACs    []string // the NICs of the running guest, if they or their connections differ
	Unplugged   []Tap    // the NICs of the running guest that lead nowhere

	// Devices are those of its device blocks, without their names, and OtherDevices those that it has by other means,
	// apart from Disks. Both are those of the running guest, if it is active.
	Devices, OtherDevices []spec.Device

	PCI         map[string]string // see state.Instance.PCI
	MostVolumes *int              // the volumes that an active domain has room for, with those that it has; nil if unknown

	CPUSet hardware.CPUSet // where its vCPUs may run, now if it is active; nil: anywhere

	Edits        []HandEdit // what others have changed in a guest that novaplan built
	EditsGuessed bool       // there may be more, because an earlier version defined it
	DisplayPort  bool       // an earlier version has defined its display on a port of the host

	// These fields come from the stamp. They are zero if the domain is not novaplan's.
	Cluster    string
	Stack      string
	Address    spec.Address
	Generation uint64
	Assignment *hardware.Assignment // read only if the domain may be ahead of the record
}

// HangsAfter is how long a QEMU may take for an answer before it counts as hung.
const HangsAfter = 30 * time.Second

// Hangs reports whether the guest's QEMU has stopped answering. libvirt still has it as running.
func (d *Domain) Hangs() bool { return d.Power == PowerRunning && d.Unanswered >= HangsAfter }

// HT tells whether libvirt lists the flag ht for an active guest with several vCPUs in a socket; see hypervisor.HT.
type HT string

// The values of HT. It is empty if the flag doesn't matter.
const (
	HTListed   HT = "listed"
	HTUnlisted HT = "unlisted"
)

// HandEdit is one difference between a domain and what novaplan last defined.
type HandEdit struct {
	Path          string       // of an element or an attribute, in the notation of xml_patch
	Found, Wanted string       // the value or the XML; "" stands for none
	Patch         spec.XMLEdit // has the same effect; zero if no patch may
	Live          bool         // only the running guest has it
	Undone        bool         // it is live, and an apply has undone it from the next start on
	Tied          bool         // it may name something of its host
}

// OtherDisks returns the differences between the domain's disks and those of its instance that must not be repaired.
func (d *Domain) OtherDisks(st state.State, in *state.Instance) []state.OtherDisk {
	if d.LiveDisks == nil && in.HasDisks(d.Disks) {
		return nil
	}
	use := state.DisksInUse{Defined: d.Disks, Live: d.LiveDisks, Backing: d.Backing}
	if use.Live == nil && d.Power.Active() {
		use.Live = d.Disks
	}
	return st.OtherDisks(in, use)
}

// MissesAutostart reports whether the guest would run if libvirt had started it with its host, and nothing else will
// start it.
func (d *Domain) MissesAutostart(in *state.Instance, want *spec.Instance) bool {
	return d.Unstarted && want.OnPoweroff == spec.OffLeave && in.StartsWithHost()
}

// Plug is the bridge, libvirt network or device that a NIC is plugged into.
type Plug struct {
	Kind   string // "bridge", "libvirt", "openvswitch", "macvtap" or "neutron"; "" for anything else
	Source string
	Mode   string // of a macvtap
}

// Tap is the host's end of a NIC; see hypervisor.Tap.
type Tap struct{ MAC, Device, Bridge string }

// IsNeutrons reports whether Neutron has wired the NIC. That is left alone until the guest moves or starts again.
func (p Plug) IsNeutrons() bool { return p.Kind == "neutron" }

// Power is the actual power state of a domain; see hypervisor.Power.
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

// PausedByIOError is the PauseReason of a guest that could not write to its disk, usually because the pool is full.
const PausedByIOError = "ioerror"

// Active reports whether a QEMU process exists, so that the disks may be written to.
func (p Power) Active() bool { return p == PowerRunning || p == PowerPaused || p == PowerIncoming }
