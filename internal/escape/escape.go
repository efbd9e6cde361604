// Package escape keeps untrusted text from controlling a terminal. Names from specs, hosts, tokens and files are
// printed by hundreds of calls, so they are escaped centrally, by a [Writer] through which all output passes.
package escape

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"
)

// Text replaces terminal control characters, except newlines and tabs, by \uXXXX. In a JSON or HCL string that denotes
// the same character, so documents keep their meaning.
func Text(text string) string {
	text = strings.ToValidUTF8(text, "\uFFFD")
	if !strings.ContainsFunc(text, isControl) {
		return text
	}
	var b strings.Builder
	for _, r := range text {
		if isControl(r) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// Line is like Text but also escapes newlines and tabs.
func Line(text string) string {
	return strings.ReplaceAll(strings.ReplaceAll(Text(text), "\n", `\n`), "\t", `\t`)
}

func isControl(r rune) bool {
	if r <= unicode.MaxLatin1 {
		return unicode.IsControl(r) && r != '\n' && r != '\t'
	}
	return unicode.In(r, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}

const esc = "\x1b"

// trustMarker replaces novaplan's own escape characters until they reach a Writer. It is random, so untrusted text
// can't contain it.
var trustMarker = esc + rand.Text()

// Trust marks the escape sequences in text, such as colours, so that a Writer passes them through.
func Trust(text string) string { return strings.ReplaceAll(text, esc, trustMarker) }

// Writer applies Text to its input, except for sequences marked by Trust. It is safe for concurrent use.
type Writer struct {
	mu      sync.Mutex
	out     io.Writer
	edit    func(string) string // may be nil
	pending []byte              // an incomplete character or trust marker, kept for the next Write
}

// NewWriter returns a Writer that writes to w.
func NewWriter(w io.Writer) *Writer { return &Writer{out: w} }

// SetEdit makes the text of each later Write pass through edit before it is escaped.
func (w *Writer) SetEdit(edit func(string) string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.edit = edit
}

// Write escapes p and writes it to the underlying writer.
func (w *Writer) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := p
	if len(w.pending) > 0 {
		all = append(w.pending, p...)
	}
	end := completePrefixLen(all)
	w.pending = bytes.Clone(all[end:])
	text := string(all[:end])
	if w.edit != nil {
		text = w.edit(text)
	}
	parts := strings.Split(text, trustMarker)
	for i := range parts {
		parts[i] = Text(parts[i])
	}
	if _, err := io.WriteString(w.out, strings.Join(parts, esc)); err != nil {
		return 0, err
	}
	return len(p), nil
}

// completePrefixLen returns the length of p without a trailing incomplete character or trust marker.
func completePrefixLen(p []byte) int {
	for i := max(0, len(p)-len(trustMarker)+1); i < len(p); i++ {
		if strings.HasPrefix(trustMarker, string(p[i:])) || !utf8.FullRune(p[i:]) {
			return i
		}
	}
	return len(p)
}

// Raw returns the writer underlying a Writer, and any other writer unchanged. Use it to test for a terminal, or to
// write bytes that must not be escaped.
func Raw(w io.Writer) io.Writer {
	if escaping, ok := w.(*Writer); ok {
		return escaping.out
	}
	return w
}
