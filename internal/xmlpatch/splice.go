package xmlpatch

import (
	"encoding/xml"
	"slices"
	"strings"
)

// Splice replaces a range of a document's bytes. The tree itself never changes.
type Splice struct {
	start, end int
	text       string
}

// Document returns the element's whole document with the splices made. They must not overlap.
func (e *Element) Document(splices ...Splice) string { return e.spliced(0, len(e.document), splices) }

// XML returns the element as it is written, with the splices made. They must lie within it, and not overlap.
func (e *Element) XML(splices ...Splice) string {
	if e == nil {
		return ""
	}
	return e.spliced(e.start, e.end, splices)
}

func (e *Element) spliced(from, to int, splices []Splice) string {
	var out strings.Builder
	byStart := func(a, b Splice) int { return a.start - b.start }
	for _, s := range slices.SortedStableFunc(slices.Values(splices), byStart) {
		out.WriteString(e.document[from:s.start])
		out.WriteString(s.text)
		from = s.end
	}
	return out.String() + e.document[from:to]
}

// Replace puts XML in the place of the element. "" removes it.
func (e *Element) Replace(text string) Splice { return Splice{e.start, e.end, text} }

// ReplaceTag puts XML in the place of the element's start tag.
func (e *Element) ReplaceTag(text string) Splice { return Splice{e.start, e.inner, text} }

// SetText replaces the element's content with character data.
func (e *Element) SetText(value string) Splice { return e.replaceContent(e.inner, Escape(value)) }

// Append adds XML at the end of the element's content.
func (e *Element) Append(text string) Splice { return e.replaceContent(e.endTag, text) }

// Put replaces the first child with a name, or appends the XML if there is none.
func (e *Element) Put(name, text string) Splice {
	if child := e.Child(name); child != nil {
		return child.Replace(text)
	}
	return e.Append(text)
}

// replaceContent replaces the content from an offset on. It opens an empty-element tag, which can therefore take no
// second splice.
func (e *Element) replaceContent(from int, text string) Splice {
	if !e.HasEndTag() {
		return Splice{e.end - len("/>"), e.end, ">" + text + "</" + e.qualified + ">"}
	}
	return Splice{from, e.endTag, text}
}

// UpdateAttr rewrites the start tag with another value for an attribute. It doesn't add a missing attribute.
func (e *Element) UpdateAttr(name, value string) Splice {
	attrs := slices.Clone(e.Attrs)
	if _, i := e.lookUp(name); i >= 0 {
		attrs[i].Value = value
	}
	return e.rewriteTag(attrs)
}

// ReplaceAttrs rewrites the start tag without the old attributes, and with a new one in front.
func (e *Element) ReplaceAttrs(old []string, name, value string) Splice {
	isOld := func(a Attribute) bool { return slices.Contains(old, a.qualified) }
	kept := slices.DeleteFunc(slices.Clone(e.Attrs), isOld)
	return e.rewriteTag(slices.Insert(kept, 0, Attribute{Name{qualified: name}, value}))
}

func (e *Element) rewriteTag(attrs []Attribute) Splice {
	tag := "<" + e.qualified
	for _, a := range attrs {
		tag += " " + a.qualified + `="` + Escape(a.Value) + `"`
	}
	if !e.HasEndTag() {
		tag += "/"
	}
	return e.ReplaceTag(tag + ">")
}

// Escape escapes text for use in an attribute or as character data.
func Escape(text string) string {
	var out strings.Builder
	_ = xml.EscapeText(&out, []byte(text)) // A builder doesn't fail.
	return out.String()
}
