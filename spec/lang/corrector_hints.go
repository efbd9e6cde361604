package lang

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/spec"
)

// argumentTypes maps argument names to their documented types. A name whose type differs between blocks maps to "".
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

var argumentNamePattern = lazy.Regexp(`([\pL_][\pL\pN_-]*)\s*=[^=]*$`)

// argumentOf returns the name of the argument being assigned at the end of a line prefix, or "".
func argumentOf(before []byte) string {
	if parts := argumentNamePattern().FindSubmatch(before); parts != nil {
		return string(parts[1])
	}
	return ""
}

// unquotedValueHint advises how to write an unquoted value. Depending on the argument's type, it suggests a reference,
// a duration, a size or a string.
func unquotedValueHint(argument, text string) string {
	typ := argumentTypes()[argument]
	if addr := intendedReference(typ, text); addr != "" {
		return fmt.Sprintf("Write %s.", addr)
	}
	var err error
	switch usual := suggestUnit(text); {
	case typ == "duration":
		if usual = text; suggestDuration(text) != "" {
			usual = suggestDuration(text)
		}
		_, err = parseDuration(usual)
		text = usual
	case strings.HasPrefix(typ, "size"):
		if usual = text; suggestSize(text) != "" {
			usual = suggestSize(text)
		}
		_, err = parseSize(usual, 1)
		text = usual
	default:
		text = usual
	}
	if err != nil {
		return strings.ToUpper(err.Error()[:1]) + err.Error()[1:] + "."
	}
	return fmt.Sprintf("Write it in quotes: %s.", quoteHCL(text))
}

// intendedReference returns the address that text stands for if typ is a reference type, and "" otherwise. For a
// flavor, both "small" and "flavor small" yield flavor.small.
func intendedReference(typ, text string) spec.Address {
	kind := referenceKindPattern().FindStringSubmatch(typ)
	if kind == nil {
		return ""
	}
	for _, lead := range []string{" ", "."} {
		text = strings.TrimPrefix(text, kind[1]+lead)
	}
	return spec.NewAddress(kind[1], text)
}

var conflictMarkerPattern = lazy.Regexp(`(?m)^(<{7}|>{7}) .*$`)

// hasConflictMarkers reports whether text contains git's merge conflict markers.
func hasConflictMarkers(text []byte) bool {
	marks := conflictMarkerPattern().FindAll(text, 2)
	return len(marks) == 2 && marks[0][0] == '<' && marks[1][0] == '>'
}

// correctConflicts reports merge conflict markers and keeps only the first side of each conflict.
func (cr *corrector) correctConflicts() {
	if !hasConflictMarkers(bytes.Join(cr.text, []byte("\n"))) {
		return
	}
	first, theirs := true, false
	for i, line := range cr.text {
		switch ours, end := bytes.HasPrefix(line, []byte("<<<<<<< ")), bytes.HasPrefix(line, []byte(">>>>>>> ")); {
		case ours && first:
			first = false
			cr.correct(i, 0, len(line), nil, "Unresolved conflict", "This is a git conflict marker. Resolve the "+
				"conflict, and remove the lines with <<<<<<<, ======= and >>>>>>>.")
			continue
		case ours:
		case end:
			theirs = false
		case theirs, bytes.HasPrefix(line, []byte("|||||||")), bytes.Equal(line, []byte("=======")):
			theirs = true
		default:
			continue
		}
		cr.corrected[i], cr.explained[i] = nil, true
	}
}

// correctCodeFence reports and removes a Markdown code fence. It returns false if the line isn't one.
func (cr *corrector) correctCodeFence(line int) bool {
	if !bytes.HasPrefix(bytes.TrimSpace(cr.corrected[line]), []byte("```")) {
		return false
	}
	const detail = "This line is Markdown's, around code: remove it."
	if slices.ContainsFunc(cr.corrections, func(s correction) bool { return s.detail == detail }) {
		// The opening fence was already reported.
		cr.corrected[line], cr.explained[line] = nil, true
		return true
	}
	cr.correct(line, 0, len(cr.text[line]), nil, "Not part of the spec", detail)
	return true
}
