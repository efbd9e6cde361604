package domainxml

import (
	"encoding/xml"
	"errors"
	"io"
	"strings"
)

// element is an element of a document, with its place in the text.
type element struct {
	xml.StartElement
	tag, whole span
	content    span // between its tags; absent for an empty-element tag
	children   []*element
}

// outline returns the root element of a document.
func outline(text string) (*element, error) {
	dec := xml.NewDecoder(strings.NewReader(text))
	open := []*element{{}}
	for {
		before := dec.InputOffset()
		token, err := dec.RawToken() // Names keep their prefixes, so that a tag can be written again.
		if errors.Is(err, io.EOF) && len(open) == 1 && len(open[0].children) == 1 {
			return open[0].children[0], nil
		}
		if err != nil {
			return nil, err
		}
		last := open[len(open)-1]
		switch t := token.(type) {
		case xml.StartElement:
			e := &element{StartElement: t.Copy(), tag: span{before, dec.InputOffset()}}
			last.children, open = append(last.children, e), append(open, e)
		case xml.EndElement:
			if len(open) == 1 || last.Name != t.Name {
				return nil, errors.New("unexpected </" + t.Name.Local + ">")
			}
			last.whole, open = span{last.tag.start, dec.InputOffset()}, open[:len(open)-1]
			if last.whole.end > last.tag.end {
				last.content = span{last.tag.end, before}
			}
		}
	}
}

// all returns the children of that name. Like the other methods that read, it accepts nil.
func (e *element) all(name string) (found []*element) {
	if e != nil {
		for _, c := range e.children {
			if c.Name == (xml.Name{Local: name}) {
				found = append(found, c)
			}
		}
	}
	return found
}

// child returns the first child of that name, or nil.
func (e *element) child(name string) *element {
	if all := e.all(name); len(all) > 0 {
		return all[0]
	}
	return nil
}

func (e *element) attr(name string) string {
	if e == nil {
		return ""
	}
	return attribute(e.StartElement, name)
}

// in returns the element as it is written in its document.
func (e *element) in(text string) string {
	if e == nil {
		return ""
	}
	return text[e.whole.start:e.whole.end]
}

// set returns the edit that changes an attribute which the element has.
func (e *element) set(name, value string) edit {
	tag := "<" + e.Name.Local
	for _, a := range e.Attr {
		if a.Name == (xml.Name{Local: name}) {
			a.Value = value
		}
		tag += " " + strings.TrimPrefix(a.Name.Space+":"+a.Name.Local, ":") + `="` + escape(a.Value) + `"`
	}
	if !e.content.isPresent() {
		tag += "/"
	}
	return edit{e.tag, tag + ">"}
}

// put returns the edit that replaces a child, adds it at the end or, without text, removes it. The element must have
// an end tag.
func (e *element) put(name, text string) edit {
	if c := e.child(name); c != nil {
		return edit{c.whole, text}
	}
	return e.add(text)
}

func (e *element) add(text string) edit { return edit{span{e.content.end, e.content.end}, text} }
