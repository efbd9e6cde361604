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

func (e *Element) hasChildLike(want *Element) bool {
	return slices.ContainsFunc(e.children, func(child *Element) bool { return child.covers(want) })
}

// covers reports whether e says all that want says.
func (e *Element) covers(want *Element) bool {
	if e.qualified != want.qualified {
		return false
	}
	if text := want.Text(); text != "" && e.measure(e.Text()) != want.measure(text) {
		return false
	}
	for _, a := range want.Attrs {
		if isNamespace(a.qualified) || a.qualified == "unit" && unitOf(want) > 0 {
			continue // libvirt moves the one, converts the other.
		}
		has, i := e.lookUp(a.qualified)
		if i < 0 || normal(has) != normal(a.Value) && e.measure(has) != want.measure(a.Value) {
			return false
		}
	}
	return !slices.ContainsFunc(want.children, func(child *Element) bool { return !e.hasChildLike(child) })
}

// measure returns a value of e in a form that can be compared: in bytes, if it is a number and e has a unit.
func (e *Element) measure(value string) string {
	value = normal(value)
	if number, err := strconv.ParseUint(value, 10, 64); err == nil && unitOf(e) > 0 {
		return strconv.FormatUint(number*unitOf(e), 10)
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
func unitOf(e *Element) uint64 { return units[strings.ToLower(e.Attr("unit"))] }
