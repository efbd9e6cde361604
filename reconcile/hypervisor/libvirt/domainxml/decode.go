package domainxml

import (
	"encoding/xml"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/cpuxml"
	"github.com/novaplan/novaplan/spec"
)

// Decoded holds the parts of an existing domain's XML that novaplan uses.
type Decoded struct {
	UUID      string
	Name      string
	VirtType  string
	VCPUs     int
	MemoryMiB int64
	Most      hypervisor.HotplugLimits
	Disks     []DiskTarget // in document order
	MACs      []string
	Plugs     []hypervisor.NICSource // parallel to MACs
	Taps      []hypervisor.Tap
	NVRAM     string            // path; "" when it has none
	Stamp     *hypervisor.Stamp // nil if novaplan doesn't manage the domain
	SPICE     bool              // it has a SPICE server
	OnCeph    bool              // some disk or medium is in Ceph
	Probe     bool              // see ProbeXML
	Binding   *hypervisor.Binding

	Live         bool // the XML is that of a running guest, not a definition
	CPUChoice    spec.CPUChoice
	InvariantTSC bool // its CPU requires cpuxml.InvariantTSC
	HT           hypervisor.HT

	TPM                    spec.TPM // see hypervisor.Domain for these three
	ForeignTPM, SecureBoot bool

	// See hypervisor.Domain for these. They are not among Disks.
	Drives                []hypervisor.Drive
	PatchedDisks          []string
	PatchAliases          []string // of the disks and interfaces that Patch added
	Devices, OtherDevices []spec.Device
}

// DiskTarget is a disk's file and the name the guest's controller gives it.
type DiskTarget struct {
	Path string // empty for an empty drive or a protocol other than RBD
	Dev  string
	// Pool and Volume are set in place of Path if the definition names the disk so. Only the host knows the path.
	Pool, Volume string
}

type decodedDomain struct {
	ID string `xml:"id,attr"`
	decodedPinning
	Type     string `xml:"type,attr"`
	Name     string `xml:"name"`
	UUID     string `xml:"uuid"`
	Metadata struct {
		Stamp *struct {
			Attrs []xml.Attr `xml:",any,attr"`
		} `xml:"https://novaplan.dev/xmlns/domain/1 stamp"`
		Probe     *empty         `xml:"https://novaplan.dev/xmlns/domain/1 probe"`
		CPUChoice spec.CPUChoice `xml:"https://novaplan.dev/xmlns/cpu/1 choice"`

		Others []struct{ XMLName xml.Name } `xml:",any"`
	} `xml:"metadata"`
	MaxMemory struct {
		Unit  string `xml:"unit,attr"`
		Value int64  `xml:",chardata"`
	} `xml:"maxMemory"`
	OS struct {
		Firmware string `xml:"firmware,attr"`
		NVRAM    string `xml:"nvram"`
		Loader   loader `xml:"loader"`
		Type     struct {
			Arch string `xml:"arch,attr"`
		} `xml:"type"`
	} `xml:"os"`
	Memory struct {
		Unit  string `xml:"unit,attr"`
		Value int64  `xml:",chardata"`
	} `xml:"memory"`
	VCPU struct {
		Current int    `xml:"current,attr"`
		Count   int    `xml:",chardata"`
		CPUs    string `xml:"cpuset,attr"`
	} `xml:"vcpu"`
	CPU     decodedCPU `xml:"cpu"`
	Devices struct {
		Disks []struct {
			Source Source     `xml:"source"`
			Target diskTarget `xml:"target"`
			Alias  alias      `xml:"alias"`
		} `xml:"disk"`
		Interfaces []struct {
			Type   string      `xml:"type,attr"`
			MAC    address     `xml:"mac"`
			Source ifaceSource `xml:"source"`
			Alias  alias       `xml:"alias"`
			Port   typed       `xml:"virtualport"`
			Target diskTarget  `xml:"target"`
		} `xml:"interface"`
		Graphics []typed      `xml:"graphics"`
		TPMs     []decodedTPM `xml:"tpm"`

		HostDevices []decodedHostDevice `xml:"hostdev"`
		Folders     []decodedHostDevice `xml:"filesystem"`
	} `xml:"devices"`
}

type decodedCPU struct {
	Check    string           `xml:"check,attr"`
	Features []cpuxml.Feature `xml:"feature"`
	Cells    []decodedCell    `xml:"numa>cell"`
	Topology struct {
		Dies    int `xml:"dies,attr"`
		Cores   int `xml:"cores,attr"`
		Threads int `xml:"threads,attr"`
	} `xml:"topology"`
}

func (c decodedCPU) requires(feature string) bool {
	return slices.Contains(c.Features, cpuxml.Feature{Policy: "require", Name: feature})
}

// ht is for a running guest. When that starts with a named model or host-model, libvirt lists the flags that QEMU has
// reported, and sets the check to full.
func (c decodedCPU) ht() hypervisor.HT {
	switch t := c.Topology; {
	case c.Check != "full" || max(t.Dies, t.Cores, t.Threads) < 2:
		return ""
	case c.requires("ht"):
		return hypervisor.HTListed
	}
	return hypervisor.HTUnlisted
}

// nvram returns the path of the UEFI variable store. libvirt 9 includes the path only while the guest runs, but always
// derives it from the domain's name in this way.
func (d decodedDomain) nvram() string {
	if path := strings.TrimSpace(d.OS.NVRAM); path != "" || d.OS.Firmware != "efi" {
		return path
	}
	return "/var/lib/libvirt/qemu/nvram/" + d.Name + "_VARS.fd"
}

// Decode parses a domain's XML. An unreadable stamp counts as no stamp, because novaplan leaves alone any domain that
// it can't prove to be its own.
func Decode(text string) (Decoded, error) {
	var doc decodedDomain
	if err := xml.Unmarshal([]byte(text), &doc); err != nil {
		return Decoded{}, fmt.Errorf("domain XML: %w", err)
	}
	return decodedOf(&doc), nil
}

// DecodeDump returns the results of Decode and ParseDump, and parses the XML only once.
func DecodeDump(text string) (Decoded, Dump, error) {
	root, err := parseDomain(text)
	if err != nil {
		return Decoded{}, Dump{}, err
	}
	var doc decodedDomain
	if err := root.Unmarshal(&doc); err != nil {
		return Decoded{}, Dump{}, fmt.Errorf("domain XML: %w", err)
	}
	return decodedOf(&doc), dumpOf(root), nil
}

func decodedOf(doc *decodedDomain) Decoded {
	out := Decoded{
		UUID:      doc.UUID,
		Name:      doc.Name,
		VirtType:  doc.Type,
		VCPUs:     doc.VCPU.Count,
		MemoryMiB: toMiB(doc.Memory.Value, doc.Memory.Unit),
		Most:      hypervisor.HotplugLimits{MemoryMiB: toMiB(doc.MaxMemory.Value, doc.MaxMemory.Unit)},
		NVRAM:     doc.nvram(),
		SPICE:     slices.Contains(doc.Devices.Graphics, typed{Type: "spice"}),
		Probe:     doc.Metadata.Probe != nil,
		Binding:   doc.binding(),
		CPUChoice: doc.Metadata.CPUChoice,
		Live:      doc.ID != "" && doc.ID != "-1",
	}
	out.TPM, out.ForeignTPM = decodeTPMs(doc.Devices.TPMs)
	out.SecureBoot = doc.OS.Loader.Secure == "yes"
	out.InvariantTSC = doc.CPU.requires(cpuxml.InvariantTSC)
	if out.Live && isX86(doc.OS.Type.Arch) {
		out.HT = doc.CPU.ht()
	}
	if now := doc.VCPU.Current; now > 0 {
		out.VCPUs, out.Most.VCPUs = now, doc.VCPU.Count
	}
	for _, d := range doc.Devices.Disks {
		out.OnCeph = out.OnCeph || d.Source.Protocol == "rbd"
		out.addDisk(DiskTarget{
			Path: d.Source.Path(), Dev: d.Target.Dev, Pool: d.Source.Pool, Volume: d.Source.Volume,
		}, d.Alias.Name)
	}
	out.addDevices(slices.Concat(doc.Devices.HostDevices, doc.Devices.Folders))
	for _, iface := range doc.Devices.Interfaces {
		if IsPatched(iface.Alias.Name) {
			out.PatchAliases = append(out.PatchAliases, iface.Alias.Name)
			continue
		}
		out.MACs = append(out.MACs, strings.ToLower(iface.MAC.Address))
		plug := decodeNICSource(iface.Type, iface.Source, iface.Port)
		if isNeutronSource(iface.Type, iface.Source.Bridge) && doc.isNovas() {
			plug.Kind = hypervisor.NetworkNeutron
		}
		out.Plugs = append(out.Plugs, plug)
		hasTap := out.Live && iface.Target.Dev != "" && iface.Port.Type == ""
		if hasTap && (iface.Source.Bridge != "" || iface.Type == "direct") {
			out.Taps = append(out.Taps, hypervisor.Tap{
				MAC: strings.ToLower(iface.MAC.Address), Device: iface.Target.Dev, Bridge: iface.Source.Bridge,
			})
		}
	}
	if doc.Metadata.Stamp != nil {
		if stamp, err := stampFromAttributes(doc.Metadata.Stamp.Attrs); err == nil && isStampOf(stamp, doc.UUID) {
			out.Stamp = &stamp
		}
	}
	return out
}

// addDisk sorts a disk element into the list for its kind, which its alias tells.
func (d *Decoded) addDisk(one DiskTarget, alias string) {
	switch slot, isDrive := driveSlot(alias); {
	case isDrive:
		d.Drives = append(d.Drives, hypervisor.Drive{Slot: slot, Path: one.Path})
	case IsPatched(alias):
		d.PatchAliases = append(d.PatchAliases, alias)
		if one.Path != "" {
			d.PatchedDisks = append(d.PatchedDisks, one.Path)
		}
		if strings.HasPrefix(alias, deviceAlias) {
			d.Devices = append(d.Devices, withOption(spec.Device{Disk: one.Path}, alias))
		} else if strings.HasPrefix(one.Path, "/dev/") {
			d.OtherDevices = append(d.OtherDevices, spec.Device{Disk: one.Path})
		}
	default:
		d.Disks = append(d.Disks, one)
	}
}

// isStampOf reports whether a stamp is the domain's own. virt-clone copies the original's into a domain with another
// UUID, and earlier releases left an empty one in a forgotten guest.
func isStampOf(stamp hypervisor.Stamp, uuid string) bool {
	isCopy := len(stamp.Instance) == len(uuid) && !strings.EqualFold(stamp.Instance, uuid)
	return stamp != hypervisor.Stamp{} && !isCopy
}

// Paths returns the disks' files, without empty drives.
func (d Decoded) Paths() []string {
	var paths []string
	for _, one := range d.Disks {
		if one.Path != "" {
			paths = append(paths, one.Path)
		}
	}
	return paths
}

// toMiB converts libvirt's units (default KiB) and rounds up.
func toMiB(value int64, unit string) int64 {
	bytes := int64(1 << 10)
	switch unit {
	case "b", "bytes":
		bytes = 1
	case "KB":
		bytes = 1e3
	case "MB":
		bytes = 1e6
	case "M", "MiB":
		bytes = 1 << 20
	case "GB":
		bytes = 1e9
	case "G", "GiB":
		bytes = 1 << 30
	case "T", "TiB":
		bytes = 1 << 40
	}
	const mib = 1 << 20
	if bytes >= mib && bytes%mib == 0 {
		return value * (bytes / mib)
	}
	return (value*bytes + mib - 1) / mib
}
