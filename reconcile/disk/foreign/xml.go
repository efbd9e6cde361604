package foreign

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// The limits of a description. VMware's have tens of kilobytes and are six levels deep.
const (
	MaxDescription = 4 << 20 // bytes
	maxDepth       = 64
	maxElements    = 50_000
)

// node is an element of an XML document. Names lack their namespace, on which the products don't agree.
type node struct {
	name     string
	attrs    []xml.Attr
	text     []byte
	children []*node
}

// parseXML returns the root of a document. The decoder expands no entities, and so opens nothing.
func parseXML(document []byte) (*node, error) {
	if len(document) > MaxDescription {
		return nil, fmt.Errorf("it is larger than the limit of %d MiB", MaxDescription>>20)
	}
	text, err := readText(document)
	if err != nil {
		return nil, err
	}
	d := xml.NewDecoder(strings.NewReader(text))
	d.CharsetReader = func(_ string, decoded io.Reader) (io.Reader, error) { return decoded, nil }
	var open []*node
	for count := 0; ; {
		token, err := d.Token()
		if err == io.EOF {
			return nil, errors.New("it is no XML document")
		} else if err != nil {
			return nil, err
		}
		switch t := token.(type) {
		case xml.StartElement:
			if count++; count > maxElements || len(open) == maxDepth {
				return nil, fmt.Errorf("it exceeds the limits of %d elements and %d levels", maxElements, maxDepth)
			}
			n := &node{name: t.Name.Local, attrs: t.Attr}
			if len(open) > 0 {
				open[len(open)-1].children = append(open[len(open)-1].children, n)
			}
			open = append(open, n)
		case xml.CharData:
			if len(open) > 0 {
				open[len(open)-1].text = append(open[len(open)-1].text, t...)
			}
		case xml.EndElement:
			if len(open) == 1 {
				return open[0], nil
			}
			open = open[:len(open)-1]
		}
	}
}

// attr returns the value of an attribute, or "".
func (n *node) attr(name string) string {
	for _, a := range n.attrs {
		if a.Name.Local == name && a.Name.Space != "xmlns" {
			return strings.TrimSpace(a.Value)
		}
	}
	return ""
}

// value returns the text of the first child with one of the names, or "".
func (n *node) value(names ...string) string {
	for _, child := range n.children {
		if slices.Contains(names, child.name) {
			return strings.TrimSpace(string(child.text))
		}
	}
	return ""
}

// all returns the elements of a kind below n in the order of the document. OVF 0.9 and oVirt write the kind as an
// attribute: <Section xsi:type="ovf:DiskSection_Type">.
func (n *node) all(kinds ...string) []*node {
	var found []*node
	var visit func(*node)
	visit = func(n *node) {
		for _, child := range n.children {
			_, typed, _ := strings.Cut(child.attr("type"), ":")
			for _, kind := range kinds {
				if child.name == kind || typed == kind+"_Type" {
					found = append(found, child)
				}
			}
			visit(child)
		}
	}
	visit(n)
	return found
}
