package foundxml

import (
	"encoding/xml"
	"fmt"
	"strconv"
	"strings"
)

// element is any XML element. The zero value stands for an absent one, so lookups can be chained.
type element struct {
	XMLName  xml.Name
	Attrs    []xml.Attr `xml:",any,attr"`
	Text     string     `xml:",chardata"`
	Children []element  `xml:",any"`
}

func parse(text string) (root element, err error) {
	if err := xml.Unmarshal([]byte(text), &root); err != nil {
		return element{}, fmt.Errorf("domain XML: %w", err)
	}
	return root, nil
}

// walk visits an element and all below it, except the metadata of tools, which mean nothing to libvirt.
func (e element) walk(visit func(element)) {
	if e.XMLName.Local == "metadata" {
		return
	}
	visit(e)
	for _, child := range e.Children {
		child.walk(visit)
	}
}

// all returns the children with a local name.
func (e element) all(name string) []element {
	var found []element
	for _, child := range e.Children {
		if child.XMLName.Local == name {
			found = append(found, child)
		}
	}
	return found
}

// child follows the first child of each name.
func (e element) child(names ...string) element {
	for _, name := range names {
		found := e.all(name)
		if len(found) == 0 {
			return element{}
		}
		e = found[0]
	}
	return e
}

func (e element) has(names ...string) bool { return e.child(names...).XMLName.Local != "" }

func (e element) text() string { return strings.TrimSpace(e.Text) }

func (e element) attr(name string) string {
	for _, attr := range e.Attrs {
		if attr.Name.Local == name {
			return attr.Value
		}
	}
	return ""
}

// number returns an attribute as a number, or 0 if it is none.
func (e element) number(name string) int {
	n, _ := strconv.Atoi(e.attr(name))
	return n
}
