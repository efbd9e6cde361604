package domainxml

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec/hardware"
)

// guestCellsXML returns the NUMA cells that the guest sees. As in Nova, memory in huge pages is shared, so that a
// vhost-user backend can map it.
func guestCellsXML(p hypervisor.Pinning) (text string) {
	if !p.HasCells() {
		return ""
	}
	access := ""
	if p.Assignment.HugeMiB() > 0 {
		access = ` memAccess="shared"`
	}
	for i, c := range p.Assignment.Needs.Cells {
		text += fmt.Sprintf(`<cell id="%d" cpus="%s" memory="%d" unit="MiB"%s/>`, i, c.VCPUs, c.MemoryMiB, access)
	}
	return "<numa>" + text + "</numa>"
}

var pciAddress = lazy.Regexp(`^([0-9a-f]{4,8}):([0-9a-f]{2}):([0-9a-f]{2})\.([0-7])$`)

// pin gives a new domain its part of the host's hardware.
func pin(text string, p hypervisor.Pinning) (string, error) {
	if p.Assignment == nil && p.Shared == nil {
		return text, nil
	}
	root, err := parseDomain(text)
	if err != nil {
		return "", err
	}
	edits := append(pinEdits(root, p), root.Append(hugePagesXML(p.Assignment)))
	for _, address := range p.Devices() {
		if !pciAddress().MatchString(address) {
			return "", fmt.Errorf("%q is no PCI address", address)
		}
		edits = append(edits, root.Child("devices").Append(pciAddress().ReplaceAllString(address,
			`<hostdev mode="subsystem" type="pci" managed="yes"><source>`+
				`<address domain="0x$1" bus="0x$2" slot="0x$3" function="0x$4"/></source></hostdev>`)))
	}
	return root.Document(edits...), nil
}

func hugePagesXML(a *hardware.Assignment) (text string) {
	if a.HugeMiB() == 0 {
		return ""
	}
	for i, c := range a.Cells {
		if c.HugePageKiB != 0 {
			text += fmt.Sprintf(`<page size="%d" unit="KiB" nodeset="%d"/>`, c.HugePageKiB, i)
		}
	}
	return "<memoryBacking><hugepages>" + text + "</hugepages></memoryBacking>"
}

// Repin returns a domain's XML with other CPUs and cells of the host. What the guest sees, its page sizes and its
// devices stay.
func Repin(text string, p hypervisor.Pinning) (string, error) {
	root, err := parseDomain(text)
	switch {
	case err != nil:
		return "", err
	case !root.Has("vcpu"):
		return "", errors.New("domain XML: no vCPUs")
	case p.HasCells() && len(root.Child("cpu", "numa").All("cell")) != len(p.Assignment.Cells):
		return "", errors.New("the domain has other NUMA cells than recorded; stop and start it")
	}
	return root.Document(pinEdits(root, p)...), nil
}

func pinEdits(root *xmlpatch.Element, p hypervisor.Pinning) (edits []xmlpatch.Splice) {
	switch vcpu := root.Child("vcpu"); {
	case p.Shared != nil && !p.HasCells():
		edits = append(edits, vcpu.ReplaceAttrs([]string{"cpuset"}, "cpuset", p.Shared.String()))
	case vcpu.Attr("cpuset") != "":
		edits = append(edits, vcpu.ReplaceAttrs([]string{"cpuset", "placement"}, "placement", "static"))
	}
	var tuning, nodes string
	for _, e := range root.Child("cputune").Children() {
		if !e.Is("vcpupin") && !e.Is("emulatorpin") {
			tuning += e.XML()
		} else if !p.HasCells() { // It was confined while it ran.
			edits = append(edits, e.Replace(""))
		}
	}
	if !p.HasCells() {
		return edits
	}
	a, cells := p.Assignment, []int(nil)
	for i, c := range a.Cells {
		for _, vcpu := range a.Needs.Cells[i].VCPUs {
			tuning += fmt.Sprintf(`<vcpupin vcpu="%d" cpuset="%s"/>`, vcpu, a.CPUsOf(vcpu))
		}
		nodes += fmt.Sprintf(`<memnode cellid="%d" mode="strict" nodeset="%d"/>`, i, c.HostCell)
		cells = append(cells, c.HostCell)
	}
	if len(a.Emulator) > 0 {
		tuning += fmt.Sprintf(`<emulatorpin cpuset="%s"/>`, a.Emulator)
	}
	return append(edits, root.Put("cputune", "<cputune>"+tuning+"</cputune>"), root.Put("numatune",
		fmt.Sprintf(`<numatune><memory mode="strict" nodeset="%s"/>%s</numatune>`, hardware.NewCPUSet(cells...), nodes)))
}

// decodedPinning holds the elements of a domain from which its binding is read.
type decodedPinning struct {
	Pins []struct {
		VCPU int    `xml:"vcpu,attr"`
		CPUs string `xml:"cpuset,attr"`
	} `xml:"cputune>vcpupin"`
	AllMemory  memoryNode   `xml:"numatune>memory"`
	CellMemory []memoryNode `xml:"numatune>memnode"`
	HugePages  *struct {
		Pages []struct {
			KiB   int64  `xml:"size,attr"` // libvirt prints no other unit
			Cells string `xml:"nodeset,attr"`
		} `xml:"page"`
	} `xml:"memoryBacking>hugepages"`
}

type memoryNode struct {
	Cell      int    `xml:"cellid,attr"`
	HostCells string `xml:"nodeset,attr"`
}

type decodedCell struct {
	Memory int64  `xml:"memory,attr"`
	Unit   string `xml:"unit,attr"`
}

// sourceAddress is the address of a device on the host.
type sourceAddress struct {
	Domain   string `xml:"domain,attr"`
	Bus      string `xml:"bus,attr"`
	Slot     string `xml:"slot,attr"`
	Function string `xml:"function,attr"`
}

// appendTo adds the address to a list if it is one of PCI.
func (a *sourceAddress) appendTo(all []string) []string {
	if a == nil || a.Slot == "" {
		return all
	}
	number := func(text string) uint64 {
		n, _ := strconv.ParseUint(text, 0, 32) // An omitted part is 0.
		return n
	}
	return append(all,
		fmt.Sprintf("%04x:%02x:%02x.%x", number(a.Domain), number(a.Bus), number(a.Slot), number(a.Function)))
}

// parseSet reads a set of CPUs or cells that libvirt has printed.
func parseSet(text string) hardware.CPUSet {
	set, _ := hardware.ParseCPUSet(text) // Without a set, there is no restriction.
	return set
}

func (d *decodedDomain) binding() *hypervisor.Binding {
	var affinities []hardware.CPUSet
	if all := parseSet(d.VCPU.CPUs); all != nil || len(d.Pins) > 0 {
		for range min(d.VCPU.Count, hardware.MaxCPUs) {
			affinities = append(affinities, all)
		}
	}
	for _, p := range d.Pins {
		if p.VCPU >= 0 && p.VCPU < len(affinities) {
			affinities[p.VCPU] = parseSet(p.CPUs)
		}
	}
	var devices []string
	for _, device := range d.Devices.HostDevices {
		devices = device.Source.Address.appendTo(devices)
	}
	for _, iface := range d.Devices.Interfaces {
		devices = iface.Source.Address.appendTo(devices)
	}
	return hypervisor.NewBinding(affinities, d.boundPages(), devices)
}

func (d *decodedDomain) boundPages() (all []hypervisor.BoundPages) {
	if d.HugePages == nil {
		return nil
	}
	cells := d.CPU.Cells
	if len(cells) == 0 {
		cells = []decodedCell{{d.Memory.Value, d.Memory.Unit}}
	}
	for i, c := range cells {
		bound := hypervisor.BoundPages{Cells: parseSet(d.AllMemory.HostCells), MemoryMiB: toMiB(c.Memory, c.Unit)}
		for _, node := range d.CellMemory {
			if node.Cell == i {
				bound.Cells = parseSet(node.HostCells)
			}
		}
		for _, page := range d.HugePages.Pages {
			if parseSet(page.Cells).Has(i) || page.Cells == "" && bound.SizeKiB == 0 {
				bound.SizeKiB = page.KiB
			}
		}
		if bound.SizeKiB != 0 || len(d.HugePages.Pages) == 0 {
			all = append(all, bound)
		}
	}
	return all
}
