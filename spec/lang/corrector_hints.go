package lang

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/novaplan/novaplan/spec"
)

// argumentTypes are the types of arguments, as the manual has them, by name. Those that differ from block to block
// aren't in it.
var argumentTypes = sync.OnceValue(func() map[string]string {
	types := map[string]string{}
	var add func(s *schema)
	add = func(s *schema) {
		for _, f := range s.fields {
			if old, known := types[f.name]; known && old != f.typ {
				types[f.name] = ""
				continue
			}
			types[f.name] = f.typ
		}
		for _, b := range s.blocks {
			add(b.schema)
		}
	}
	for _, k := range allKinds() {
		add(k.schema())
	}
	return types
})

var argumentBefore = regexp.MustCompile(`([\pL_][\pL\pN_-]*)\s*=[^=]*$`)

// argumentOf returns the name of the argument whose value follows the beginning of a line, "" when there is none.
func argumentOf(before []byte) string {
	if parts := argumentBefore.FindSubmatch(before); parts != nil {
		return string(parts[1])
	}
	return ""
}

// rightly says how to write the value of an argument, where a text without quotes stands. A text isn't always what is
// wanted there.
func rightly(argument, text string) string {
	typ := argumentTypes()[argument]
	if addr := meantReference(typ, text); addr != "" {
		return fmt.Sprintf("Write %s.", addr)
	}
	var err error
	switch usual := usualUnit(text); {
	case typ == "duration":
		if usual = text; usualDuration(text) != "" {
			usual = usualDuration(text)
		}
		_, err = parseDuration(usual)
		text = usual
	case strings.HasPrefix(typ, "size"):
		if usual = text; usualSize(text) != "" {
			usual = usualSize(text)
		}
		_, err = parseSize(usual, 1)
		text = usual
	default:
		text = usual
	}
	if err != nil {
		return strings.ToUpper(err.Error()[:1]) + err.Error()[1:] + "."
	}
	return fmt.Sprintf("Write it in quotes: %s.", inQuotes(text))
}

// meantReference returns the address that a text stands for where a reference belongs: flavor.small for small, 'small'
// and flavor small.
func meantReference(typ, text string) spec.Address {
	kind := referenceKind.FindStringSubmatch(typ)
	if kind == nil {
		return ""
	}
	for _, lead := range []string{" ", "."} {
		text = strings.TrimPrefix(text, kind[1]+lead)
	}
	return spec.NewAddress(kind[1], text)
}

var conflictMark = regexp.MustCompile(`(?m)^(<{7}|>{7}) .*$`)

// conflicted reports whether a text holds what git leaves where two versions don't fit together.
func conflicted(text []byte) bool {
	marks := conflictMark.FindAll(text, 2)
	return len(marks) == 2 && marks[0][0] == '<' && marks[1][0] == '>'
}

// conflicts names git's marks, and reads what is above the middle one.
func (m *mender) conflicts() {
	if !conflicted(bytes.Join(m.text, []byte("\n"))) {
		return
	}
	first, theirs := true, false
	for i, line := range m.text {
		switch ours, end := bytes.HasPrefix(line, []byte("<<<<<<< ")), bytes.HasPrefix(line, []byte(">>>>>>> ")); {
		case ours && first:
			first = false
			m.correct(i, 0, len(line), nil, "Unresolved conflict", "git left this mark where two versions don't fit "+
				"together. Keep what is right of both, and remove the lines with <<<<<<<, ======= and >>>>>>>.")
			continue
		case ours:
		case end:
			theirs = false
		case theirs, bytes.HasPrefix(line, []byte("|||||||")), bytes.Equal(line, []byte("=======")):
			theirs = true
		default:
			continue
		}
		m.meant[i], m.named[i] = nil, true
	}
}

// fence names the lines that Markdown has around code.
func (m *mender) fence(line int) bool {
	if !bytes.HasPrefix(bytes.TrimSpace(m.meant[line]), []byte("```")) {
		return false
	}
	const detail = "This line is Markdown's, around code: remove it."
	if slices.ContainsFunc(m.slips, func(s slip) bool { return s.detail == detail }) { // the other one
		m.meant[line], m.named[line] = nil, true
		return true
	}
	m.correct(line, 0, len(m.text[line]), nil, "Not part of the spec", detail)
	return true
}
