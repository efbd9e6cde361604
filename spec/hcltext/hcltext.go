// Package hcltext writes an evaluated spec as HCL for people to read. The text has values instead of the original
// expressions, and never has secrets. Begin at Write.
package hcltext

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// The expressions for the key of an element in a repeated block.
const (
	EachKey    = "each.key"
	CountIndex = "count.index"
)

// KeyOf returns EachKey or CountIndex, and the value that it has for an element, in HCL. Both are empty for the address
// of a block that isn't repeated.
func KeyOf(a spec.Address) (iterator, key string) {
	key = strings.TrimPrefix(string(a), string(a.Block()))
	if len(key) < len("[0]") {
		return "", ""
	}
	key = key[1 : len(key)-1]
	if text, err := strconv.Unquote(key); err == nil {
		return EachKey, Quote(text)
	}
	return CountIndex, key
}

// Write passes the text of s to emit, line by line. If only isn't empty, it selects one block or one element.
func Write(s *spec.Spec, only spec.Address, emit func(line string)) {
	w := &writer{emit: emit}
	if only == "" {
		settings := spec.Spec{Fleet: s.Fleet, Stack: s.Stack, RequiredVersion: s.RequiredVersion}
		w.writeUnlabelled("novaplan", reflect.ValueOf(settings))
		w.writeUnlabelled("scheduler", reflect.ValueOf(s.Scheduler))
		w.writeUnlabelled("migration", reflect.ValueOf(s.Migration))
	}
	for field, list := range reflect.ValueOf(s).Elem().Fields() {
		switch {
		case list.Kind() != reflect.Slice || list.Len() == 0:
		case list.Index(0).FieldByName("Address").IsValid():
			w.writeKind(list, only)
		case only == "":
			for _, block := range list.Seq2() {
				w.writeUnlabelled(strings.ToLower(field.Name), block)
			}
		}
	}
}

type writer struct {
	emit  func(string)
	begun bool
}

// element is one instance of a block.
type element struct {
	spec.Head
	source spec.Source
	body   []item
}

func (w *writer) writeUnlabelled(kind string, v reflect.Value) {
	if body := bodyOf(v); len(body) > 0 {
		w.writeBlock("", item{name: kind, body: body})
	}
}

// writeKind writes the blocks of one kind. The elements of a block are adjacent in a spec.
func (w *writer) writeKind(list reflect.Value, only spec.Address) {
	var elements []element
	var current spec.Address
	for _, v := range list.Seq2() {
		head := v.Addr().Interface().(interface{ Head() spec.Head }).Head()
		block := head.Address.Block()
		if only != "" && only != block && only != head.Address {
			continue
		}
		if block != current {
			w.writeElements(elements, only)
			elements, current = elements[:0], block
		}
		elements = append(elements, element{head, v.FieldByName("Source").Interface().(spec.Source), bodyOf(v)})
	}
	w.writeElements(elements, only)
}

// writeElements writes the elements of a block as one repeated block or, if that isn't possible, one by one.
func (w *writer) writeElements(elements []element, only spec.Address) {
	if len(elements) == 0 {
		return
	}
	first := elements[0]
	if slices.ContainsFunc(elements, func(e element) bool { return e.Name != defaultName(e.Address) }) {
		for i, e := range elements {
			elements[i].body = slices.Insert(e.body, 0, item{name: "name", value: formatText(e.Name)})
		}
	}
	header, position := first.Address.Kind()+" "+Quote(first.Address.Label()), ""
	if first.source.File != "" {
		position = fmt.Sprintf("%s:%d", strings.Trim(Quote(first.source.File), `"`), first.source.Line)
	}
	if first.Address == first.Address.Block() {
		w.writeBlock(position, item{name: header, body: elements[0].body})
		return
	}
	if body, ok := repeatedBody(elements); ok && only != first.Address {
		w.writeBlock(position, item{name: header, body: body})
		return
	}
	for _, e := range elements {
		w.writeBlock(strings.TrimSpace(position+" "+string(e.Address)), item{name: header, body: e.body})
	}
}

// defaultName returns the name that the language gives to a block without one.
func defaultName(a spec.Address) string {
	iterator, key := KeyOf(a)
	key = strings.Trim(key, `"`)
	switch {
	case iterator == "":
		return a.Label()
	case iterator == EachKey && a.Kind() == "host":
		return key
	}
	return a.Label() + "-" + key
}

func (w *writer) writeBlock(comment string, block item) {
	if w.begun {
		w.emit("")
	}
	w.begun = true
	if comment != "" {
		w.emit("# " + comment)
	}
	w.writeBody("", []item{block})
}

// writeBody writes the attributes, aligned, and then the nested blocks.
func (w *writer) writeBody(indent string, body []item) {
	width := 0
	for _, it := range body {
		if !it.isBlock() {
			width = max(width, len(it.name))
		}
	}
	for _, it := range body {
		if !it.isBlock() {
			for line := range strings.SplitSeq(fmt.Sprintf("%-*s = %s", width, it.name, it.value), "\n") {
				w.emit(indent + line)
			}
		}
	}
	for _, it := range body {
		switch {
		case !it.isBlock():
		case len(it.body) == 0:
			w.emit(indent + it.name + " {}")
		default:
			w.emit(indent + it.name + " {")
			w.writeBody(indent+"  ", it.body)
			w.emit(indent + "}")
		}
	}
}
