package domainxml

import (
	"encoding/xml"
	"fmt"
	"net/netip"
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// IsFilterOf reports whether the XML of a network filter has the rules that FilterXML gives a NIC. libvirt respells
// what it stores, so this compares the rules' actions, protocols, IP addresses and ports.
func IsFilterOf(text, domain string, nic hypervisor.NIC) (bool, error) {
	written, err := FilterXML(domain, nic)
	if err != nil {
		return false, err
	}
	want, err := outlineFilter(written)
	if err != nil {
		return false, err
	}
	got, err := outlineFilter(text)
	return slices.Equal(got, want), err
}

// outlineFilter returns a line for each rule of a filter, and for each filter that it refers to.
func outlineFilter(text string) (lines []string, err error) {
	var doc struct {
		Refs []struct {
			Filter string `xml:"filter,attr"`
		} `xml:"filterref"`
		Rules []struct {
			Action    string      `xml:"action,attr"`
			Direction string      `xml:"direction,attr"`
			Priority  int         `xml:"priority,attr"`
			Match     filterMatch `xml:",any"`
		} `xml:"rule"`
	}
	if err := xml.Unmarshal([]byte(text), &doc); err != nil {
		return nil, fmt.Errorf("filter XML: %w", err)
	}
	for _, ref := range doc.Refs {
		lines = append(lines, ref.Filter)
	}
	for _, r := range doc.Rules {
		attrs := map[string]string{}
		for _, a := range r.Match.Attrs {
			attrs[a.Name.Local] = a.Value
		}
		line := fmt.Sprintln(r.Action, r.Direction, r.Priority, r.Match.XMLName.Local, attrs["match"])
		for _, side := range []string{"src", "dst"} {
			address, _ := netip.ParseAddr(attrs[side+"ipaddr"]) // Any other text matches no address of ours.
			line += fmt.Sprintln(address, attrs[side+"ipmask"], attrs[side+"portstart"], attrs[side+"portend"])
		}
		lines = append(lines, line)
	}
	return lines, nil
}
