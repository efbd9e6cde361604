package xmlpatch

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
)

// node is an element with its position in the text. An empty-element tag has inner == endTag == end.
type node struct {
	name                      string // with its prefix
	attrs                     []attribute
	text                      string // its own character data
	children                  []*node
	start, inner, endTag, end int
}

// attribute has the position of the white space before it, its name and its quoted value.
type attribute struct {
	name, value string
	start, end  int
}

func (n *node) attribute(name string) *attribute {
	if i := slices.IndexFunc(n.attrs, func(a attribute) bool { return a.name == name }); i >= 0 {
		return &n.attrs[i]
	}
	return nil
}

func (n *node) isEmptyTag() bool { return n.endTag == n.end }

// maxNesting bounds the recursion over any document. It is libxml2's limit.
const maxNesting = 256

// parse returns a nameless node whose children are the elements at the top of text.
func parse(text string) (*node, error) {
	dec := xml.NewDecoder(strings.NewReader(text))
	open := []*node{{}}
	for {
		before, in := int(dec.InputOffset()), open[len(open)-1]
		token, err := dec.RawToken()
		switch {
		case errors.Is(err, io.EOF) && len(open) > 1:
			return nil, fmt.Errorf("<%s> isn't closed", in.name)
		case errors.Is(err, io.EOF):
			return in, nil
		case err != nil:
			return nil, err
		}
		after := int(dec.InputOffset())
		switch t := token.(type) {
		case xml.StartElement:
			n, err := newNode(t, text[before:after], before)
			if err != nil {
				return nil, err
			}
			if in.children, open = append(in.children, n), append(open, n); len(open) > maxNesting {
				return nil, fmt.Errorf("elements are nested more than %d deep", maxNesting)
			}
		case xml.EndElement:
			if len(open) == 1 || in.name != qualified(t.Name) {
				return nil, fmt.Errorf("</%s> closes nothing that is open there", qualified(t.Name))
			}
			in.endTag, in.end, open = before, after, open[:len(open)-1]
		case xml.CharData:
			in.text += string(t)
		case xml.Directive, xml.ProcInst:
			return nil, errors.New("declarations such as <?xml?> and <!DOCTYPE> aren't possible")
		}
	}
}

// attributePattern finds the attributes in a start tag that the decoder has accepted, which doesn't give positions.
var attributePattern = regexp.MustCompile(`\s+[^\s=]+\s*=\s*("[^"]*"|'[^']*')`)

func newNode(t xml.StartElement, tag string, at int) (*node, error) {
	n := &node{name: qualified(t.Name), start: at, inner: at + len(tag)}
	spans := attributePattern.FindAllStringIndex(tag, -1)
	if len(spans) != len(t.Attr) {
		return nil, fmt.Errorf("the attributes of <%s> need spaces between them", n.name)
	}
	for i, a := range t.Attr {
		if n.attribute(qualified(a.Name)) != nil {
			return nil, fmt.Errorf("<%s> has the attribute %s twice", n.name, qualified(a.Name))
		}
		n.attrs = append(n.attrs, attribute{qualified(a.Name), a.Value, at + spans[i][0], at + spans[i][1]})
	}
	return n, nil
}

func qualified(name xml.Name) string {
	if name.Space == "" {
		return name.Local
	}
	return name.Space + ":" + name.Local
}

func isNamespace(attribute string) bool {
	return attribute == "xmlns" || strings.HasPrefix(attribute, "xmlns:")
}

// depth returns the number of levels of elements below n.
func (n *node) depth() (levels int) {
	for _, child := range n.children {
		levels = max(levels, 1+child.depth())
	}
	return levels
}
