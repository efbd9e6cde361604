package capsxml

import (
	"cmp"
	"encoding/xml"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec/hardware"
)

// cell is a NUMA cell. libvirt prints its sizes in KiB.
type cell struct {
	ID        int   `xml:"id,attr"`
	MemoryKiB int64 `xml:"memory"`
	Pages     []struct {
		KiB   int64 `xml:"size,attr"`
		Count int64 `xml:",chardata"`
	} `xml:"pages"`
	CPUs []struct {
		ID       int    `xml:"id,attr"`
		Socket   int    `xml:"socket_id,attr"`
		Siblings string `xml:"siblings,attr"` // "" for a CPU that is offline
	} `xml:"cpus>cpu"`
}

// Topology returns the host's NUMA cells, or nil if it reports none.
func (h Host) Topology() *hardware.Topology {
	if len(h.Cells) == 0 {
		return nil
	}
	t := &hardware.Topology{}
	for _, c := range h.Cells {
		t.Cells = append(t.Cells, c.describe())
	}
	slices.SortFunc(t.Cells, func(a, b hardware.Cell) int { return cmp.Compare(a.ID, b.ID) })
	return t
}

func (c cell) describe() hardware.Cell {
	out := hardware.Cell{ID: c.ID, MemoryMiB: c.MemoryKiB >> 10, Socket: hardware.Unknown}
	cores := map[string]int{}
	for _, cpu := range c.CPUs {
		switch {
		case cpu.Siblings == "":
			continue
		case len(cores) == 0:
			out.Socket = cpu.Socket
		case cpu.Socket != out.Socket:
			out.Socket = hardware.Unknown
		}
		core, known := cores[cpu.Siblings]
		if !known {
			core, out.Cores = len(cores), append(out.Cores, nil)
		}
		cores[cpu.Siblings], out.Cores[core] = core, out.Cores[core].Union(hardware.CPUSet{cpu.ID})
	}
	for _, p := range c.Pages {
		out.Pages = append(out.Pages, hardware.PagePool{SizeKiB: p.KiB, Total: p.Count})
	}
	if len(out.Pages) == 0 {
		out.Pages = []hardware.PagePool{{SizeKiB: 4, Total: c.MemoryKiB / 4}}
	}
	slices.SortFunc(out.Pages, func(a, b hardware.PagePool) int { return cmp.Compare(a.SizeKiB, b.SizeKiB) })
	return out
}

// pciDevice is the capability "pci" of a node device.
type pciDevice struct {
	Domain   int   `xml:"domain"`
	Bus      int   `xml:"bus"`
	Slot     int   `xml:"slot"`
	Function int   `xml:"function"`
	Vendor   pciID `xml:"vendor"`
	Product  pciID `xml:"product"`
	NUMA     struct {
		Node int `xml:"node,attr"`
	} `xml:"numa"`
	Group struct {
		Number int `xml:"number,attr"`
	} `xml:"iommuGroup"`
	Roles []struct {
		Type    string `xml:"type,attr"`
		Address struct {
			Domain   string `xml:"domain,attr"`
			Bus      string `xml:"bus,attr"`
			Slot     string `xml:"slot,attr"`
			Function string `xml:"function,attr"`
		} `xml:"address"`
	} `xml:"capability"`
}

type pciID struct {
	Hex string `xml:"id,attr"`
}

// ParseDevice reads the XML of a PCI node device. It returns nil for a bridge, which no guest can have.
func ParseDevice(text string) (*hardware.Device, error) {
	var doc struct {
		PCI pciDevice `xml:"capability"`
	}
	p := &doc.PCI
	p.NUMA.Node, p.Group.Number = hardware.Unknown, hardware.Unknown
	if err := xml.Unmarshal([]byte(text), &doc); err != nil {
		return nil, fmt.Errorf("node device: %w", err)
	}
	digits := func(hex string) string { return strings.ReplaceAll(hex, "0x", "") }
	d := &hardware.Device{
		Address: fmt.Sprintf("%04x:%02x:%02x.%x", p.Domain, p.Bus, p.Slot, p.Function), Type: hardware.TypePCI,
		Vendor: digits(p.Vendor.Hex), Product: digits(p.Product.Hex), Cell: p.NUMA.Node, IOMMUGroup: p.Group.Number,
	}
	for _, role := range p.Roles {
		switch at := role.Address; role.Type {
		case "pci-bridge", "cardbus-bridge":
			return nil, nil
		case "virt_functions":
			d.Type = hardware.TypePF
		case "phys_function":
			d.Type, d.Parent = hardware.TypeVF, digits(at.Domain+":"+at.Bus+":"+at.Slot+"."+at.Function)
		}
	}
	return d, nil
}
