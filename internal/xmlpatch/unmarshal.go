package xmlpatch

import (
	"encoding/xml"
	"io"
	"strings"
)

// Unmarshal is xml.Unmarshal for a root element, which spares parsing its document again. Fields with the options
// innerxml or comment stay empty.
func (e *Element) Unmarshal(v any) error {
	tokens := e.appendTokens(nil)
	return xml.NewTokenDecoder(&tokens).Decode(v)
}

// tokenList is an xml.TokenReader.
type tokenList []xml.Token

func (l *tokenList) Token() (xml.Token, error) {
	if len(*l) == 0 {
		return nil, io.EOF
	}
	next := (*l)[0]
	*l = (*l)[1:]
	return next, nil
}

func (e *Element) appendTokens(l tokenList) tokenList {
	start := xml.StartElement{Name: e.written(), Attr: make([]xml.Attr, len(e.Attrs))}
	for i, a := range e.Attrs {
		start.Attr[i] = xml.Attr{Name: a.written(), Value: a.Value}
	}
	l = append(l, start)
	if len(e.text) > 0 {
		l = append(l, xml.CharData(e.text))
	}
	for _, child := range e.children {
		l = child.appendTokens(l)
	}
	return append(l, start.End())
}

// written returns the name with its prefix in place of its namespace, which the decoder resolves itself.
func (n Name) written() xml.Name {
	return xml.Name{Space: strings.TrimSuffix(strings.TrimSuffix(n.qualified, n.Local), ":"), Local: n.Local}
}
