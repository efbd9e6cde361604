package xmlpatch

import (
	"slices"
	"strconv"
	"strings"
)

// IsIn reports whether a document has the element already, as libvirt would have stored it: with further attributes
// and children, in another order, and with numbers and sizes in its own notation.
func (a Addition) IsIn(document string) bool {
	p, err := a.parse()
	if err != nil || len(p.elements) != 1 {
		return false
	}
	parent, err := p.findIn(document)
	return err == nil && parent.hasChildLike(p.elements[0])
}

func (n *node) hasChildLike(want *node) bool {
	return slices.ContainsFunc(n.children, func(child *node) bool { return child.covers(want) })
}

// covers reports whether n says all that want says.
func (n *node) covers(want *node) bool {
	if n.name != want.name {
		return false
	}
	if text := strings.TrimSpace(want.text); text != "" && n.measure(n.text) != want.measure(text) {
		return false
	}
	for _, a := range want.attrs {
		if isNamespace(a.name) || a.name == "unit" && unitOf(want) > 0 { // libvirt moves the one, converts the other.
			continue
		}
		has := n.attribute(a.name)
		if has == nil || normal(has.value) != normal(a.value) && n.measure(has.value) != want.measure(a.value) {
			return false
		}
	}
	return !slices.ContainsFunc(want.children, func(child *node) bool { return !n.hasChildLike(child) })
}

// measure returns a value of n in a form that can be compared: in bytes, if it is a number and n has a unit.
func (n *node) measure(value string) string {
	value = normal(value)
	if number, err := strconv.ParseUint(value, 10, 64); err == nil && unitOf(n) > 0 {
		return strconv.FormatUint(number*unitOf(n), 10)
	}
	return value
}

// normal writes numbers in decimal and hexadecimal addresses in lower case.
func normal(value string) string {
	value = strings.TrimSpace(value)
	if number, err := strconv.ParseUint(value, 0, 64); err == nil {
		return strconv.FormatUint(number, 10)
	}
	if lower := strings.ToLower(value); strings.Trim(lower, "0123456789abcdef:-") == "" {
		return lower
	}
	return value
}

// units holds libvirt's units of size, in bytes.
var units = map[string]uint64{
	"b": 1, "bytes": 1, "kb": 1e3, "mb": 1e6, "gb": 1e9, "tb": 1e12, "k": 1 << 10, "kib": 1 << 10,
	"m": 1 << 20, "mib": 1 << 20, "g": 1 << 30, "gib": 1 << 30, "t": 1 << 40, "tib": 1 << 40,
}

// unitOf returns the bytes in the unit of size that an element names, or 0.
func unitOf(n *node) uint64 {
	if a := n.attribute("unit"); a != nil {
		return units[strings.ToLower(a.value)]
	}
	return 0
}
