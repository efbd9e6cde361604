package capsxml

import (
	"encoding/xml"
	"fmt"
	"slices"
)

// Machine lists the host resources that a guest can be bound to. A nil list means that the host doesn't say.
type Machine struct {
	CPUs, Nodes []string // the numbers of its logical CPUs and NUMA nodes
	Security    []string // the models of its security drivers
	HugePageKiB []uint32
}

// ParseMachine reads a <capabilities> document.
func ParseMachine(text string) (Machine, error) {
	type numbered struct {
		ID string `xml:"id,attr"`
	}
	var doc struct {
		Pages []struct {
			KiB uint32 `xml:"size,attr"`
		} `xml:"host>cpu>pages"`
		Cells []struct {
			numbered
			CPUs []numbered `xml:"cpus>cpu"`
		} `xml:"host>topology>cells>cell"`
		Security []string `xml:"host>secmodel>model"`
	}
	if err := xml.Unmarshal([]byte(text), &doc); err != nil {
		return Machine{}, fmt.Errorf("capabilities: %w", err)
	}
	m := Machine{Security: doc.Security}
	for _, cell := range doc.Cells {
		m.Nodes = append(m.Nodes, cell.ID)
		for _, cpu := range cell.CPUs {
			m.CPUs = append(m.CPUs, cpu.ID)
		}
	}
	for _, page := range doc.Pages {
		m.HugePageKiB = append(m.HugePageKiB, page.KiB)
	}
	slices.Sort(m.HugePageKiB)
	m.HugePageKiB = m.HugePageKiB[min(1, len(m.HugePageKiB)):] // The smallest are the ordinary ones.
	return m, nil
}
