package domainxml

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/xmlpatch"
)

// facts says what a domain's XML means, apart from what libvirt fills in and what novaplan changes by itself. It maps
// the path of each element and attribute to "=" and its text or value, so that "" stands for an absent one.
type facts map[string]string

// node is an element as far as it counts for the facts.
type node struct {
	*xmlpatch.Element
	attrs    [][2]string
	children []*node
	position int  // among its parent's elements of the same name, from 1
	isUsual  bool // it only says what holds without it too, and so gives no facts
}

const (
	devicesPath = "/domain/devices"
	hiddenValue = "(hidden)"
)

// identifiers lists, for the elements that have siblings of their name, what tells them apart, best first.
var identifiers = map[string][]string{
	"disk": {"serial", "target/@dev"}, "interface": {"mac/@address"}, "channel": {"target/@name"},
	"controller": {"@type"}, "input": {"@type"}, "graphics": {"@type"}, "watchdog": {"@model"}, "timer": {"@name"},
	"feature": {"@name"}, "entry": {"@name"}, "event": {"@name"}, "vcpupin": {"@vcpu"}, "iothread": {"@id"},
	"cell": {"@id"}, "memnode": {"@cellid"},
}

var plainIdentifier = lazy.Regexp(`^[\w.:/-]+$`)

// newNode returns the node of an element, or nil if the element is never compared.
func newNode(e, parent *xmlpatch.Element) *node {
	if isBookkeeping(e, parent) {
		return nil
	}
	n := &node{Element: e}
	for _, a := range e.Attrs {
		if a.Local == "passwd" {
			a.Value = hiddenValue
		}
		if !isFilledIn(e, a) {
			n.attrs = append(n.attrs, [2]string{a.Qualified(), a.Value})
		}
	}
	if e.Is("vcpu") && parent.Is("domain") && e.Attr("current") == "" { // A hot resize may end at the limit.
		n.attrs = append(n.attrs, [2]string{"current", e.Text()})
	}
	var counts map[string]int
	if len(e.Children()) > 1 {
		counts = map[string]int{}
	}
	for _, child := range e.Children() {
		position := counts[child.Qualified()] + 1
		if counts != nil {
			counts[child.Qualified()] = position
		}
		if c := newNode(child, e); c != nil {
			c.position = position
			n.children = append(n.children, c)
		}
	}
	n.isUsual = n.saysNothing(parent)
	return n
}

// isBookkeeping reports whether libvirt or novaplan look after an element by themselves. A guest keeps the addresses
// of its devices in any case; see Place.
func isBookkeeping(e, parent *xmlpatch.Element) bool {
	if e.Space != "" {
		return strings.HasPrefix(e.Space, "https://novaplan.dev/")
	}
	switch e.Local {
	case "name", "uuid":
		return parent.Is("domain")
	case "address":
		return !parent.Is("source")
	case "alias":
		return !strings.HasPrefix(e.Attr("name"), "ua-") || strings.HasPrefix(e.Attr("name"), "ua-np-")
	case "controller":
		return e.Attr("type") == "pci"
	case "memory":
		return strings.HasPrefix(e.Child("alias").Attr("name"), "ua-np-")
	case "target": // libvirt names the host's end of a NIC, unless somebody else has.
		return parent.Is("interface") && generatedTap().MatchString(e.Attr("dev"))
	case "backingStore", "mirror", "nvram", "profile":
		return true
	}
	return false
}

var generatedTap = lazy.Regexp(`^(vnet|macvtap)\d+$`)

// isFilledIn reports whether an attribute is no part of what somebody has defined.
func isFilledIn(e *xmlpatch.Element, a xmlpatch.Attribute) bool {
	switch a.Local {
	case "id":
		return e.Is("domain")
	case "index", "portid":
		return e.Is("source")
	case "tray", "state":
		return e.Is("target")
	case "bridge": // A running NIC names the bridge that its network has chosen.
		return e.Attr("network") != ""
	case "dies", "clusters":
		return a.Value == "1"
	}
	return a.Space == "xmlns" && e.Is("domain")
}

// saysNothing reports whether an element states a default. Versions of libvirt differ in which of those they print,
// and a limit that is lifted from a running guest leaves one behind.
func (n *node) saysNothing(parent *xmlpatch.Element) bool {
	switch n.Qualified() {
	case "currentMemory":
		return n.Text() == parent.Child("memory").Text()
	case "watchdog": // From 9.1 on, libvirt adds the one of the chipset, with the action of any other.
		return n.Attr("model") == "itco" && (n.Attr("action") == "reset" || len(parent.All("watchdog")) > 1)
	case "audio":
		return n.Attr("type") == "none"
	case "input":
		return n.Attr("bus") == "ps2"
	case "source": // A running guest's drive keeps one after its medium is ejected.
		return parent.Attr("device") == "cdrom" && len(n.attrs) == 0
	case "link":
		return n.Attr("state") == "up"
	case "event":
		return n.Attr("enabled") == "no"
	case "period":
		return n.Text() == "100000"
	case "quota":
		return strings.HasPrefix(n.Text(), "-")
	case "group_name":
		return strings.HasPrefix(n.Text(), "drive-")
	case "cputune", "iotune", "bandwidth", "memtune", "blkiotune", "perf":
		return !slices.ContainsFunc(n.children, func(c *node) bool { return !c.isUsual })
	}
	return false
}

// step returns the last step of the element's path, without a position.
func (n *node) step() string {
	for _, by := range identifiers[n.Qualified()] {
		e, value := n.Element, ""
		child, attribute, isAttribute := strings.Cut(by, "@")
		if child != "" {
			e = e.Child(strings.TrimSuffix(child, "/"))
		}
		if value = e.Text(); isAttribute {
			value = e.Attr(attribute)
		}
		if plainIdentifier().MatchString(value) {
			return n.Qualified() + "[" + by + "='" + value + "']"
		}
	}
	return n.Qualified()
}

// xml returns the element on one line. space is its parent's namespace.
func (n *node) xml(space string) string {
	text := "<" + n.Qualified()
	prefix, _, hasPrefix := strings.Cut(n.Qualified(), ":")
	if hasPrefix && n.Space != space && n.Attr("xmlns:"+prefix) == "" {
		text += " xmlns:" + prefix + "='" + escape(n.Space) + "'"
	}
	for _, a := range n.attrs {
		text += " " + a[0] + "='" + escape(a[1]) + "'"
	}
	content := escape(n.Text())
	for _, c := range n.children {
		if !c.isUsual {
			content += c.xml(n.Space)
		}
	}
	if content == "" {
		return text + "/>"
	}
	return text + ">" + content + "</" + n.Qualified() + ">"
}

// outline holds the facts of one document, and its elements by the same paths.
type outline struct {
	facts facts
	nodes map[string]*node
}

func outlineOf(root *xmlpatch.Element) outline {
	o := outline{make(facts, 160), make(map[string]*node, 80)}
	o.add("/domain", newNode(root, nil))
	return o
}

func (o outline) add(at string, n *node) {
	o.nodes[at] = n
	switch parent := parentOf(at); {
	case n.Space != "": // Other tools' metadata and QEMU's arguments are compared as a whole.
		o.facts[at] = "=" + n.xml("")
		return
	case n.Is("source") && o.nodes[parent].Is("disk"): // Its login to Ceph is renewed.
		o.facts[at] = "=" + cmp.Or(SourcePath(n.Element), n.Attr("volume"))
		return
	}
	o.facts[at] = "=" + n.Text()
	for _, a := range n.attrs {
		o.facts[at+"/@"+a[0]] = "=" + a[1]
	}
	for _, c := range n.children {
		first := at + "/" + c.step()
		own := first
		for i := 2; o.facts[own] != ""; i++ {
			own = fmt.Sprintf("%s[%d]", first, i)
		}
		if !c.isUsual {
			o.add(own, c)
		} else if own == first {
			o.nodes[own] = c
		}
	}
}

// selector returns the path that selects an element of the outline in its own document.
func (o outline) selector(at string) string {
	if at == "/domain" {
		return at
	}
	return fmt.Sprintf("%s/%s[%d]", o.selector(parentOf(at)), o.nodes[at].Qualified(), o.nodes[at].position)
}

// parentOf returns a path without its last step. Conditions may hold slashes.
func parentOf(at string) string {
	for i, depth := len(at)-1, 0; i > 0; i-- {
		switch {
		case at[i] == ']':
			depth++
		case at[i] == '[':
			depth--
		case at[i] == '/' && depth == 0:
			return at[:i]
		}
	}
	return ""
}

// shapeOf returns a path without its conditions, and relative to /domain.
func shapeOf(at string) string {
	var shape []byte
	for i, depth := len("/domain/"), 0; i < len(at); i++ {
		switch {
		case at[i] == '[':
			depth++
		case at[i] == ']':
			depth--
		case depth == 0:
			shape = append(shape, at[i])
		}
	}
	return string(shape)
}

func isAttribute(at string) bool { return strings.HasPrefix(at[len(parentOf(at)):], "/@") }

// isOwnDisk reports whether a fact is the source of a disk whose file novaplan has named, and not that of a drive.
func isOwnDisk(source string) bool {
	name := path.Base(strings.TrimPrefix(source, "="))
	return strings.HasPrefix(name, "np-") && !strings.HasPrefix(name, "np-image-")
}
