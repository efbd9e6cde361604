package lang

import (
	"cmp"
	"fmt"
	"slices"
	"sort"
	"strings"
	"unicode/utf8"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/novaplan/novaplan/internal/lazy"
)

// hinter recognises common mistakes in a text that doesn't parse.
type hinter struct {
	nativeParser
	text   []byte
	tokens hclsyntax.Tokens
	lines  []string // without their ends; all methods count lines from 0
	starts []int    // the offset of each line
}

func (p nativeParser) newHinter(text []byte) *hinter {
	h := &hinter{nativeParser: p, text: text, lines: strings.Split(string(text), "\n")}
	h.tokens, _ = hclsyntax.LexConfig(text, p.name, hcl.InitialPos)
	offset := 0
	for _, line := range h.lines {
		h.starts, offset = append(h.starts, offset), offset+len(line)+1
	}
	return h
}

// lineOf returns the line in which a range starts.
func (h *hinter) lineOf(r hcl.Range) int { return sort.SearchInts(h.starts, r.Start.Byte+1) - 1 }

// maxHints limits how many of the parser's errors are examined, each of which costs a look at the whole text.
const maxHints = 20

// explain returns a hint for each line with a mistake that it recognises, and those of the parser's diagnostics that
// precede them all. Later ones may be mere consequences. It returns nil if it recognises nothing.
func (h *hinter) explain(diags hcl.Diagnostics) (hints hcl.Diagnostics) {
	if hint := cmp.Or(h.explainConflict(), h.explainHeredocStart(), h.explainCarriageReturn()); hint != nil {
		return hcl.Diagnostics{hint}
	}
	var others hcl.Diagnostics
	explained, first := map[int]bool{}, len(h.lines)
	for _, d := range diags[:min(len(diags), maxHints)] {
		if hint := h.explainError(d); hint == nil {
			others = append(others, d)
		} else if line := hint.Subject.Start.Line; !explained[line] {
			hints, explained[line], first = append(hints, hint), true, min(first, line, d.Subject.Start.Line)
		}
	}
	if hints == nil {
		return nil
	}
	return append(slices.DeleteFunc(others, func(d *hcl.Diagnostic) bool {
		return d.Subject != nil && d.Subject.Start.Line >= first
	}), hints...)
}

// explainError returns the hint for one of the parser's errors, or nil. It completes the errors that are apt already.
func (h *hinter) explainError(d *hcl.Diagnostic) *hcl.Diagnostic {
	if d.Subject == nil {
		return nil
	}
	line := h.lineOf(*d.Subject)
	if start := findOpenHeredoc(h.tokens); start != nil && d.Summary == "Unterminated template string" {
		return h.explainHeredocEnd(start)
	}
	if d.Summary == "Invalid escape sequence" {
		d.Detail += " A backslash itself is written \\\\; in a path use /."
		return nil
	}
	if explainOneLineBlock([]byte(h.lines[line]), d) {
		return nil
	}
	return cmp.Or(h.explainShellSyntax(*d.Subject), h.explainQuotes(line), h.explainAssignment(line, d))
}

// hint returns a diagnostic about the bytes [from, to) of a line.
func (h *hinter) hint(line, from, to int, summary, detail string) *hcl.Diagnostic {
	at := func(offset int) hcl.Pos {
		return hcl.Pos{
			Line: line + 1, Column: utf8.RuneCountInString(h.lines[line][:offset]) + 1, Byte: h.starts[line] + offset,
		}
	}
	return &hcl.Diagnostic{Severity: hcl.DiagError, Summary: summary, Detail: detail,
		Subject: &hcl.Range{Filename: h.name, Start: at(from), End: at(to)}}
}

// hintAtLine returns a diagnostic about a whole line.
func (h *hinter) hintAtLine(line int, summary, detail string) *hcl.Diagnostic {
	text := h.lines[line]
	return h.hint(line, len(text)-len(strings.TrimLeft(text, " \t")), len(text), summary, detail)
}

var conflictMarkerPattern = lazy.Regexp(`(?m)^(<{7}|>{7}) .*$`)

// hasConflictMarkers reports whether text contains git's merge conflict markers.
func hasConflictMarkers(text []byte) bool {
	marks := conflictMarkerPattern().FindAll(text, 2)
	return len(marks) == 2 && marks[0][0] == '<' && marks[1][0] == '>'
}

func (h *hinter) explainConflict() *hcl.Diagnostic {
	if !hasConflictMarkers(h.text) {
		return nil
	}
	line := slices.IndexFunc(h.lines, func(line string) bool { return strings.HasPrefix(line, "<<<<<<< ") })
	return h.hintAtLine(line, "Unresolved conflict", "This is a git conflict marker. Resolve the "+
		"conflict, and remove the lines with <<<<<<<, ======= and >>>>>>>.")
}

// closingQuotes maps the quotes of other languages and of word processors to the characters that may close them.
var closingQuotes = map[rune]string{
	'\'': "'", '`': "`", '“': "”“\"", '”': "”\"", '„': "“”\"", '‟': "”\"", '«': "»", '»': "«", '‘': "’‘'", '’': "’'",
	'‚': "‘’", '‛': "’",
}

// explainQuotes explains the first quote in the code of a line that isn't a straight double quote.
func (h *hinter) explainQuotes(line int) *hcl.Diagnostic {
	text := h.lines[line]
	for _, t := range h.tokens {
		quote, size := utf8.DecodeRune(t.Bytes)
		if closingQuotes[quote] == "" || h.lineOf(t.Range) != line ||
			t.Type == hclsyntax.TokenQuotedLit || t.Type == hclsyntax.TokenStringLit {
			continue
		}
		if strings.HasPrefix(strings.TrimSpace(text), "```") {
			return h.hintAtLine(line, "Not part of the spec", "This line is Markdown's, around code: remove it.")
		}
		from := t.Range.Start.Byte - h.starts[line]
		inner := text[from+size:]
		if end := strings.IndexAny(inner, closingQuotes[quote]); end >= 0 {
			inner = inner[:end]
		}
		detail := fmt.Sprintf(`A text stands in straight double quotes: write "%s".`,
			strings.ReplaceAll(inner, `"`, `\"`))
		if addr := intendedReference(argumentTypes()[argumentOf(text[:from])], inner); addr != "" {
			detail = fmt.Sprintf("A reference has no quotes: write %s.", addr)
		}
		return h.hint(line, from, len(text), "Invalid quotes", detail)
	}
	return nil
}
