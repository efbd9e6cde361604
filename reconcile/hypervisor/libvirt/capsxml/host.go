// Package capsxml parses a libvirt host's capabilities ([ParseHost]) and domain capabilities ([ParseDomain]). It is
// pure. [Describe] turns both into the facts that placement uses.
package capsxml

import (
	"cmp"
	"encoding/xml"
	"fmt"
	"slices"
	"strings"
)

// Host is the part of a host's capabilities that the driver uses.
type Host struct {
	Text   string  `xml:"-"` // the whole document
	UUID   string  `xml:"host>uuid"`
	Arch   string  `xml:"host>cpu>arch"`
	Model  string  `xml:"host>cpu>model"`
	Vendor string  `xml:"host>cpu>vendor"`
	Cells  []cell  `xml:"host>topology>cells>cell"`
	Guests []guest `xml:"guest"`
	Layout struct {
		Threads string `xml:"threads,attr"`
	} `xml:"host>cpu>topology"`
}

type guest struct {
	OSType string    `xml:"os_type"`
	Arch   guestArch `xml:"arch"`
}

type guestArch struct {
	Name     string       `xml:"name,attr"`
	Machines []machine    `xml:"machine"`
	Domains  []domainType `xml:"domain"`
}

type domainType struct {
	Type string `xml:"type,attr"`
}

type machine struct {
	Canonical string `xml:"canonical,attr"` // set if Name is an alias
	Name      string `xml:",chardata"`
}

// ParseHost reads a <capabilities> document.
func ParseHost(text string) (Host, error) {
	h := Host{Text: text}
	if err := xml.Unmarshal([]byte(text), &h); err != nil {
		return h, fmt.Errorf("capabilities: %w", err)
	}
	return h, nil
}

// native returns the guest capabilities for the host's own architecture.
func (h Host) native() guestArch {
	for _, g := range h.Guests {
		if g.OSType == "hvm" && g.Arch.Name == h.Arch {
			return g.Arch
		}
	}
	return guestArch{}
}

// Supports reports whether the host announces a virtualisation type for its own architecture.
func (h Host) Supports(virtType string) bool {
	return slices.Contains(h.native().Domains, domainType{virtType})
}

// DefaultMachine returns the host's newest machine type of the family that new guests get, or "" to leave the choice to
// libvirt.
func (h Host) DefaultMachine() string {
	var alias string
	switch h.Arch {
	case "x86_64":
		alias = "q35"
	case "aarch64", "riscv64":
		alias = "virt"
	}
	for _, m := range h.native().Machines {
		if m.Name == alias {
			return cmp.Or(m.Canonical, alias)
		}
	}
	return alias
}

// machineTypes returns the value of the capability machine_types. It is sorted, because QEMU's order is arbitrary.
func (h Host) machineTypes() string {
	var entries []string
	for _, m := range h.native().Machines {
		if m.Canonical != "" {
			entries = append(entries, m.Name+"="+m.Canonical)
		}
		entries = append(entries, cmp.Or(m.Canonical, m.Name))
	}
	slices.Sort(entries)
	return strings.Join(slices.Compact(entries), ",")
}
