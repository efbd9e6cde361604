package xmlpatch

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Edit is one change of a document. Exactly one of Add, Replace, Remove and Set is set, and holds a path.
type Edit struct {
	Add     string // appends the elements of XML to an element's children
	Replace string // puts the element of XML in the place of another
	Remove  string // removes an element or an attribute
	Set     string // makes Value an attribute's value, or the text of an element without children
	XML     string
	Value   string
}

// MaxDepth limits the levels of elements in an edit's XML.
const MaxDepth = 16

// Action returns the edit's verb, in lower case, and its path.
func (e Edit) Action() (action, path string) {
	switch {
	case e.Add != "":
		return "add", e.Add
	case e.Replace != "":
		return "replace", e.Replace
	case e.Remove != "":
		return "remove", e.Remove
	}
	return "set", e.Set
}

// parsed is an edit that is valid by itself.
type parsed struct {
	Edit
	selector
	elements []*Element // of XML
}

func (e Edit) parse() (p parsed, err error) {
	action, path := e.Action()
	takesXML := e.Add != "" || e.Replace != ""
	switch {
	case path == "" || len(e.Add+e.Replace+e.Remove+e.Set) > len(path):
		return p, errors.New("an edit has exactly one of add, replace, remove and set")
	case !takesXML && e.XML != "":
		return p, fmt.Errorf("xml goes with add and replace, not with %s", action)
	case e.Set == "" && e.Value != "":
		return p, fmt.Errorf("value goes with set, not with %s", action)
	case e.Set != "" && e.Value == "":
		return p, errors.New("set needs a value; remove takes an attribute away")
	case !utf8.ValidString(e.Value) || strings.ContainsFunc(e.Value, isUnwritable):
		return p, errors.New("value has a character that XML can't hold")
	}
	p.Edit = e
	p.selector, err = parsePath(path)
	switch {
	case err != nil:
		return p, err
	case takesXML && p.attribute != "":
		return p, fmt.Errorf("%s needs the path of an element; set changes an attribute", action)
	case isNamespace(p.attribute) || e.Set != "" && strings.Contains(p.attribute, ":"):
		return p, errors.New("a namespace can only be declared and used in the xml of add and replace")
	case (e.Replace != "" || e.Remove != "") && len(p.steps) == 1 && p.attribute == "":
		return p, fmt.Errorf("%s can't take the whole document away", action)
	case takesXML:
		p.elements, err = parseElements(e.XML, e.Replace != "")
	}
	return p, err
}

func isUnwritable(r rune) bool {
	return unicode.IsControl(r) && r != '\n' && r != '\t' || r == 0xfffe || r == 0xffff
}

func parseElements(text string, single bool) ([]*Element, error) {
	top, err := parseStrictly(text)
	switch {
	case err != nil:
		return nil, fmt.Errorf("xml isn't well-formed: %w", err)
	case len(top.children) == 0 || top.Text() != "":
		return nil, errors.New("xml must be elements, such as <sound model='ich9'/>, with no text around them")
	case single && len(top.children) > 1:
		return nil, fmt.Errorf("replace takes one element, and xml has %d", len(top.children))
	case top.depth() > MaxDepth:
		return nil, fmt.Errorf("xml has %d levels of elements, and the limit is %d", top.depth(), MaxDepth)
	}
	return top.children, checkPrefixes(top, " xml xmlns ")
}

// checkPrefixes fails if a prefix is used without its declaration. declared lists those in scope, between spaces.
func checkPrefixes(n *Element, declared string) error {
	names := []string{n.qualified}
	for _, a := range n.Attrs {
		if prefix, ok := strings.CutPrefix(a.qualified, "xmlns:"); ok {
			declared += prefix + " "
		}
		names = append(names, a.qualified)
	}
	for _, name := range names {
		if prefix, _, ok := strings.Cut(name, ":"); ok && !strings.Contains(declared, " "+prefix+" ") {
			return fmt.Errorf("xml uses the prefix %s without declaring it: add xmlns:%s='...' to <%s>",
				prefix, prefix, n.qualified)
		}
	}
	for _, child := range n.children {
		if err := checkPrefixes(child, declared); err != nil {
			return err
		}
	}
	return nil
}

// Apply returns the document with the edit made. A path that selects nothing gives ErrNoMatch.
func Apply(document string, e Edit) (string, error) {
	p, err := e.parse()
	if err != nil {
		return "", err
	}
	n, err := p.findIn(document)
	if err != nil {
		return "", err
	}
	switch {
	case p.attribute != "":
		return p.editAttribute(n)
	case e.Add != "":
		return n.Document(n.Append(strings.TrimSpace(e.XML))), nil
	case e.Set == "":
		return n.Document(n.Replace(strings.TrimSpace(e.XML))), nil
	case len(n.children) > 0:
		return "", fmt.Errorf("%s has elements in it, not text: use replace", e.Set)
	}
	return n.Document(n.SetText(e.Value)), nil
}

func (s selector) findIn(document string) (*Element, error) {
	top, err := parseStrictly(document)
	if err != nil {
		return nil, fmt.Errorf("the document isn't well-formed: %w", err)
	}
	return s.find(top)
}

// Select returns the text of the one element that a path leads to.
func Select(document, path string) (string, error) {
	s, err := parsePath(path)
	if err != nil {
		return "", err
	}
	n, err := s.findIn(document)
	return n.XML(), err
}

func (p parsed) editAttribute(n *Element) (string, error) {
	var text string
	if p.Set != "" {
		text = " " + p.attribute + `="` + Escape(p.Value) + `"`
	}
	switch _, i := n.lookUp(p.attribute); {
	case i >= 0:
		at := attributePattern().FindAllStringIndex(n.document[n.start:n.inner], -1)[i]
		return n.Document(Splice{n.start + at[0], n.start + at[1], text}), nil
	case p.Set == "":
		return "", fmt.Errorf("%s %w", p.Remove, ErrNoMatch)
	}
	at := n.start + len("<") + len(n.qualified)
	return n.Document(Splice{at, at, text}), nil
}

// Addition is an edit that adds one element.
type Addition struct {
	Edit
	Path string // of the new element, by names alone
}

// Additions splits an Add into one for each of its elements. It returns nil for other edits.
func (e Edit) Additions() ([]Addition, error) {
	p, err := e.parse()
	if err != nil || e.Add == "" {
		return nil, err
	}
	var all []Addition
	for _, n := range p.elements {
		all = append(all, Addition{Edit{Add: e.Add, XML: n.XML()}, p.names() + "/" + n.qualified})
	}
	return all, nil
}
