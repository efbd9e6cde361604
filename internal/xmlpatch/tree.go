package xmlpatch

import (
	"slices"
	"strings"
)

// Element is an XML element with its position in its document. A nil *Element is an absent one: the methods that read
// accept it, so lookups can be chained.
type Element struct {
	Name
	Attrs []Attribute

	children []*Element
	text     []byte            // its own character data
	spaces   map[string]string // the namespaces in scope, by prefix
	document string
	// An empty-element tag has inner == endTag == end.
	start, inner, endTag, end int
}

// Name is the name of an element or an attribute.
type Name struct {
	Space     string // the namespace, or the prefix if that isn't declared
	Local     string
	qualified string // as written, with its prefix
}

// Qualified returns the name as it is written, with its prefix.
func (n Name) Qualified() string { return n.qualified }

// Attribute is an attribute or the declaration of a namespace.
type Attribute struct {
	Name
	Value string
}

// Is reports whether the element has a name. As in XPath, "disk" is in no namespace, and "*:disk" is in any.
func (e *Element) Is(name string) bool {
	local, anySpace := strings.CutPrefix(name, "*:")
	return e != nil && e.Local == local && (anySpace || e.Space == "")
}

// Children returns the child elements. The caller must not change the slice.
func (e *Element) Children() []*Element {
	if e == nil {
		return nil
	}
	return e.children
}

// All returns the children with a name; see [Element.Is].
func (e *Element) All(name string) (found []*Element) {
	for _, child := range e.Children() {
		if child.Is(name) {
			found = append(found, child)
		}
	}
	return found
}

// Child follows the first child of each name, and returns nil if one is missing.
func (e *Element) Child(names ...string) *Element {
	for _, name := range names {
		i := slices.IndexFunc(e.Children(), func(child *Element) bool { return child.Is(name) })
		if i < 0 {
			return nil
		}
		e = e.children[i]
	}
	return e
}

// Has reports whether Child finds an element.
func (e *Element) Has(names ...string) bool { return e.Child(names...) != nil }

// Walk visits the element and its descendants in document order. It skips an element's children if visit returns false.
func (e *Element) Walk(visit func(*Element) bool) {
	if e != nil && visit(e) {
		for _, child := range e.children {
			child.Walk(visit)
		}
	}
}

// Attr returns the value of an attribute, or "".
func (e *Element) Attr(name string) string {
	value, _ := e.lookUp(name)
	return value
}

// lookUp returns the value and the index of an attribute. The index is -1 if the attribute is missing.
func (e *Element) lookUp(name string) (value string, index int) {
	if e != nil {
		for i, a := range e.Attrs {
			if a.qualified == name {
				return a.Value, i
			}
		}
	}
	return "", -1
}

// Text returns the element's own character data, without white space around it.
func (e *Element) Text() string {
	if e == nil {
		return ""
	}
	return strings.TrimSpace(string(e.text))
}

// HasEndTag reports whether the element is written as <a></a>, and not as <a/>.
func (e *Element) HasEndTag() bool { return e != nil && e.endTag < e.end }

// depth returns the number of levels of elements below e.
func (e *Element) depth() (levels int) {
	for _, child := range e.children {
		levels = max(levels, 1+child.depth())
	}
	return levels
}
