package xmlpatch

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
)

// These limits bound the recursion over a tree.
const (
	maxNesting       = 10000 // as in encoding/xml
	maxStrictNesting = 256   // as in libxml2
)

// Parse returns the root element of a document. It passes over declarations and processing instructions, which other
// tools may leave in a domain's metadata.
func Parse(document string) (*Element, error) {
	top, err := buildTree(document, maxNesting, func(xml.Token, string) error { return nil })
	if err != nil {
		return nil, err
	}
	if len(top.children) != 1 {
		return nil, fmt.Errorf("the document has %d root elements", len(top.children))
	}
	return top.children[0], nil
}

// parseStrictly is buildTree for a user's edits and the documents that they apply to.
func parseStrictly(text string) (*Element, error) {
	return buildTree(text, maxStrictNesting, checkToken)
}

// buildTree returns a nameless element whose children are the elements at the top of text.
func buildTree(text string, nesting int, check func(token xml.Token, written string) error) (*Element, error) {
	dec := xml.NewDecoder(strings.NewReader(text))
	open := []*Element{{}}
	for {
		before, in := int(dec.InputOffset()), open[len(open)-1]
		token, err := dec.RawToken() // Token would drop the prefixes.
		after := int(dec.InputOffset())
		if err == nil {
			err = check(token, text[before:after])
		}
		switch {
		case errors.Is(err, io.EOF) && len(open) > 1:
			return nil, fmt.Errorf("<%s> isn't closed", in.qualified)
		case errors.Is(err, io.EOF):
			return in, nil
		case err != nil:
			return nil, err
		}
		switch t := token.(type) {
		case xml.StartElement:
			e := &Element{document: text, start: before, inner: after}
			in.children, open = append(in.children, e), append(open, e)
			if len(open) > nesting {
				return nil, fmt.Errorf("elements are nested more than %d deep", nesting)
			}
			e.readTag(t, in.spaces)
		case xml.EndElement:
			if len(open) == 1 || in.qualified != qualified(t.Name) {
				return nil, fmt.Errorf("</%s> closes nothing that is open there", qualified(t.Name))
			}
			in.endTag, in.end, open = before, after, open[:len(open)-1]
		case xml.CharData:
			in.text = append(in.text, t...)
		}
	}
}

// readTag sets the name and the attributes of e, given the namespaces of its parent.
func (e *Element) readTag(t xml.StartElement, inherited map[string]string) {
	e.spaces = inherited
	if slices.ContainsFunc(t.Attr, func(a xml.Attr) bool { return isNamespace(qualified(a.Name)) }) {
		e.spaces = map[string]string{}
		maps.Copy(e.spaces, inherited)
	}
	for _, a := range t.Attr { // A declaration may follow its use.
		if a.Name.Space == "xmlns" {
			e.spaces[a.Name.Local] = a.Value
		} else if a.Name == (xml.Name{Local: "xmlns"}) {
			e.spaces[""] = a.Value
		}
	}
	e.Name, e.Attrs = e.resolve(t.Name), make([]Attribute, len(t.Attr))
	for i, a := range t.Attr {
		e.Attrs[i] = (Attribute{e.resolve(a.Name), a.Value})
		if a.Name.Space == "" {
			e.Attrs[i].Space = "" // The default namespace doesn't apply to attributes.
		}
	}
}

// resolve looks up the prefix of a name in e's start tag. It agrees with encoding/xml.
func (e *Element) resolve(written xml.Name) Name {
	name := Name{written.Space, written.Local, qualified(written)}
	switch space, declared := e.spaces[written.Space]; {
	case written.Space == "xml":
		name.Space = "http://www.w3.org/XML/1998/namespace"
	case declared && written.Space != "xmlns" && name.qualified != "xmlns":
		name.Space = space
	}
	return name
}

// attributePattern finds the attributes in a start tag that the decoder has accepted, which doesn't give positions.
var attributePattern = lazy.Regexp(`\s+[^\s=]+\s*=\s*("[^"]*"|'[^']*')`)

// checkToken refuses declarations, and the malformed attributes that the decoder accepts.
func checkToken(token xml.Token, written string) error {
	switch t := token.(type) {
	case xml.Directive, xml.ProcInst:
		return errors.New("declarations such as <?xml?> and <!DOCTYPE> aren't possible")
	case xml.StartElement:
		if len(attributePattern().FindAllStringIndex(written, -1)) != len(t.Attr) {
			return fmt.Errorf("the attributes of <%s> need spaces between them", qualified(t.Name))
		}
		for i, a := range t.Attr {
			if slices.ContainsFunc(t.Attr[:i], func(b xml.Attr) bool { return a.Name == b.Name }) {
				return fmt.Errorf("<%s> has the attribute %s twice", qualified(t.Name), qualified(a.Name))
			}
		}
	}
	return nil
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
