package ec2

import (
	"bufio"
	"encoding/xml"
	"fmt"
	"io"
	"strings"
	"time"
)

const namespace = "http://ec2.amazonaws.com/doc/2016-11-15/"

// fields are the children of an XML element, as names alternating with values. A value is fields, a []fields or
// []string for a list of items, or a scalar. Empty texts, zero times and nil fields are left out.
type fields []any

// writeDocument writes an answer. It can fail only if the client has disconnected.
func writeDocument(to io.Writer, root, namespace string, content fields) {
	w := bufio.NewWriter(to)
	w.WriteString(xml.Header + "<" + root)
	if namespace != "" {
		w.WriteString(` xmlns="` + namespace + `"`)
	}
	w.WriteString(">")
	content.write(w)
	w.WriteString("</" + root + ">\n")
	_ = w.Flush()
}

func (f fields) write(w *bufio.Writer) {
	for i := 0; i < len(f); i += 2 {
		writeElement(w, f[i].(string), f[i+1])
	}
}

func writeElement(w *bufio.Writer, name string, value any) {
	if isAbsent(value) {
		return
	}
	w.WriteString("<" + name + ">")
	switch value := value.(type) {
	case fields:
		value.write(w)
	case []fields:
		for _, item := range value {
			writeElement(w, "item", item)
		}
	case []string:
		for _, item := range value {
			writeElement(w, "item", item)
		}
	default:
		_ = xml.EscapeText(w, []byte(textOf(value)))
	}
	w.WriteString("</" + name + ">")
}

// alwaysText is a text that is written even if it is empty.
type alwaysText string

func isAbsent(value any) bool {
	switch value := value.(type) {
	case string:
		return value == ""
	case time.Time:
		return value.IsZero()
	case fields:
		return value == nil
	}
	return false
}

func textOf(scalar any) string {
	switch scalar := scalar.(type) {
	case string:
		return scalar
	case time.Time:
		return scalar.UTC().Format("2006-01-02T15:04:05.000Z")
	}
	return fmt.Sprint(scalar)
}

// at returns the texts at a path such as "groupSet.groupId", of all items of the lists on the way.
func (f fields) at(path string) (texts []string) {
	name, rest, _ := strings.Cut(path, ".")
	for i := 0; i < len(f); i += 2 {
		if f[i] != name || isAbsent(f[i+1]) {
			continue
		}
		switch value := f[i+1].(type) {
		case fields:
			return value.at(rest)
		case []fields:
			for _, item := range value {
				texts = append(texts, item.at(rest)...)
			}
		case []string:
			return value
		default:
			return []string{textOf(value)}
		}
	}
	return texts
}

// text returns the first text at a path, or "".
func (f fields) text(path string) string {
	for _, text := range f.at(path) {
		return text
	}
	return ""
}
