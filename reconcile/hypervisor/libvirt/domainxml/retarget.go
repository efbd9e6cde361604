package domainxml

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"sort"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Retarget returns a domain's XML with a new stamp, new NIC sources and new disk paths, and keeps every other byte.
// NICs are matched by MAC and disks by path; it is an error to name one that the domain lacks. A renamed disk loses its
// <backingStore>, so that libvirt reads the backing chain from the new file.
func Retarget(
	text string, stamp hypervisor.Stamp, nics []hypervisor.NIC, files []hypervisor.DiskRename,
) (string, error) {
	stampText, err := qualifiedStampXML(stamp)
	if err != nil {
		return "", err
	}
	spans, err := scanSpans(text)
	if err != nil {
		return "", fmt.Errorf("domain XML: %w", err)
	}
	edits := []edit{spans.stampEdit(stampText)}
	for _, nic := range nics {
		iface, ok := spans.interfaces[strings.ToLower(nic.MAC)]
		if !ok {
			return "", fmt.Errorf("the domain has no interface with MAC %s", nic.MAC)
		}
		edits = append(edits, iface.edits(nic)...)
	}
	for _, file := range files {
		disk, ok := spans.disks[file.From]
		if !ok {
			return "", fmt.Errorf("the domain has no disk %s", file.From)
		}
		edits = append(edits, disk.edits(file.To)...)
	}
	return applyEdits(text, edits), nil
}

// span is a range of bytes. The zero span stands for an absent element.
type span struct{ start, end int64 }

func (s span) isPresent() bool { return s.end > 0 }

type edit struct {
	span
	text string
}

// domainSpans holds the positions of the editable elements in a domain's XML.
type domainSpans struct {
	stamp       span  // the whole element
	metadata    span  // the start tag
	metadataEnd int64 // where its end tag starts, or 0 for an empty-element tag
	domainEnd   int64 // where </domain> starts
	interfaces  map[string]*ifaceSpans
	disks       map[string]*diskSpans // by path
}

type ifaceSpans struct {
	tag    span // the start tag
	source span // the whole element
	mac    string
	trusts bool // it has trustGuestRxFilters

	whole      span
	end        int64 // where its end tag starts
	filter     span  // the whole element
	filterName string
	unfiltered bool // it is a macvtap or on Open vSwitch, where libvirt refuses filters
}

type diskSpans struct {
	source  span // the start tag
	empty   bool // source is an empty-element tag
	attrs   []xml.Attr
	path    string
	backing span // the whole element
}

// edits returns the edits that change the disk's file and remove the old file's backing chain.
func (d *diskSpans) edits(to string) []edit {
	var tag strings.Builder
	tag.WriteString("<source")
	for _, attr := range d.attrs {
		if attr.Name.Local == "file" {
			attr.Value = to
		}
		tag.WriteString(" " + attr.Name.Local + `="` + escape(attr.Value) + `"`)
	}
	if d.empty {
		tag.WriteString("/")
	}
	tag.WriteString(">")
	edits := []edit{{d.source, tag.String()}}
	if d.backing.isPresent() {
		edits = append(edits, edit{d.backing, ""})
	}
	return edits
}

func (m *domainSpans) stampEdit(stamp string) edit {
	switch {
	case m.stamp.isPresent():
		return edit{m.stamp, stamp}
	case m.metadataEnd > 0:
		return edit{span{m.metadataEnd, m.metadataEnd}, stamp}
	case m.metadata.isPresent():
		return edit{m.metadata, "<metadata>" + stamp + "</metadata>"}
	default:
		return edit{span{m.domainEnd, m.domainEnd}, "<metadata>" + stamp + "</metadata>"}
	}
}

func (i *ifaceSpans) edits(nic hypervisor.NIC) []edit {
	tag, source := edit{i.tag, `<interface type="` + ifaceType(nic.Kind) + `">`}, sourceTag(nic)
	if nic.Kind == hypervisor.NetworkMacvtap && (i.trusts || nic.GuestMulticast) {
		tag.text = `<interface type="direct" trustGuestRxFilters="yes">`
	}
	if i.source.isPresent() {
		return []edit{tag, {i.source, source}}
	}
	tag.text += source
	return []edit{tag}
}

// scanSpans tokenises a domain's XML and returns the positions of its editable elements.
func scanSpans(text string) (*domainSpans, error) {
	dec := xml.NewDecoder(strings.NewReader(text))
	found := &domainSpans{interfaces: map[string]*ifaceSpans{}, disks: map[string]*diskSpans{}}
	var path []string
	var open []int64 // start offsets of the open elements
	var iface *ifaceSpans
	var disk *diskSpans
	for {
		before := dec.InputOffset()
		token, err := dec.Token()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, err
		}
		after := dec.InputOffset()
		switch t := token.(type) {
		case xml.StartElement:
			path = append(path, t.Name.Space+" "+t.Name.Local)
			open = append(open, before)
			switch at := strings.Join(path, "/"); at {
			case " domain/ metadata":
				found.metadata = span{before, after}
			case " domain/ devices/ interface":
				iface = &ifaceSpans{tag: span{before, after}, unfiltered: attribute(t, "type") == "direct"}
				iface.trusts = attribute(t, "trustGuestRxFilters") == "yes"
			case " domain/ devices/ interface/ virtualport":
				iface.unfiltered = true
			case " domain/ devices/ interface/ mac":
				iface.mac = attribute(t, "address")
			case " domain/ devices/ interface/ filterref":
				iface.filterName = attribute(t, "filter")
			case " domain/ devices/ disk":
				disk = &diskSpans{}
			case " domain/ devices/ disk/ source":
				disk.source, disk.empty = span{before, after}, text[after-2] == '/'
				disk.attrs, disk.path = t.Attr, attribute(t, "file")
			}
		case xml.EndElement:
			whole := span{open[len(open)-1], after}
			found.endElement(strings.Join(path, "/"), whole, before, iface, disk)
			path, open = path[:len(path)-1], open[:len(open)-1]
		}
	}
	if found.domainEnd == 0 {
		return nil, errors.New("no <domain> element")
	}
	return found, nil
}

// endElement stores the position of an element that has just ended. endTag is the offset of its end tag.
func (m *domainSpans) endElement(at string, whole span, endTag int64, iface *ifaceSpans, disk *diskSpans) {
	switch at {
	case " domain":
		m.domainEnd = endTag
	case " domain/ metadata":
		if endTag < whole.end { // an empty-element tag has no end tag of its own
			m.metadataEnd = endTag
		}
	case " domain/ metadata/" + Namespace + " " + stampElement:
		m.stamp = whole
	case " domain/ devices/ interface/ source":
		iface.source = whole
	case " domain/ devices/ interface/ filterref":
		iface.filter = whole
	case " domain/ devices/ interface":
		iface.whole, iface.end = whole, endTag
		m.interfaces[strings.ToLower(iface.mac)] = iface
	case " domain/ devices/ disk/ backingStore":
		disk.backing = whole
	case " domain/ devices/ disk":
		if disk.path != "" {
			m.disks[disk.path] = disk
		}
	}
}

func attribute(element xml.StartElement, name string) string {
	for _, attr := range element.Attr {
		if attr.Name.Local == name {
			return attr.Value
		}
	}
	return ""
}

// applyEdits makes the edits, which must not overlap.
func applyEdits(text string, edits []edit) string {
	sort.SliceStable(edits, func(i, j int) bool { return edits[i].start < edits[j].start })
	var out strings.Builder
	at := int64(0)
	for _, e := range edits {
		out.WriteString(text[at:e.start])
		out.WriteString(e.text)
		at = e.end
	}
	out.WriteString(text[at:])
	return out.String()
}
