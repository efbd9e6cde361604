// Package escape keeps text that others wrote from controlling a terminal. Names come from specs, hosts, tokens and
// files, and are printed in hundreds of places, so they are escaped where all output passes: in a Writer.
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

// Text writes the characters that a terminal would obey as \uXXXX, except line feeds and tabs. Inside of a string
// of JSON or HCL that means the same character, so documents keep their meaning.
func Text(text string) string {
	text = strings.ToValidUTF8(text, "\uFFFD")
	if !strings.ContainsFunc(text, obeyed) {
		return text
	}
	var b strings.Builder
	for _, r := range text {
		if obeyed(r) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// Line is Text for what has to stay on its line.
func Line(text string) string {
	return strings.ReplaceAll(strings.ReplaceAll(Text(text), "\n", `\n`), "\t", `\t`)
}

func obeyed(r rune) bool {
	if r <= unicode.MaxLatin1 {
		return unicode.IsControl(r) && r != '\n' && r != '\t'
	}
	return unicode.In(r, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}

const esc = "\x1b"

// trusted stands for an escape character of our own on its way to a Writer. No name can contain it: it is random.
var trusted = esc + rand.Text()

// Trust marks the escape sequences in a text, such as colours, as ones that a Writer is to pass on.
func Trust(text string) string { return strings.ReplaceAll(text, esc, trusted) }

// Writer applies Text to all that is written, except what Trust has marked. It is safe for concurrent use.
type Writer struct {
	mu   sync.Mutex
	to   io.Writer
	held []byte // the beginning of a character or of a mark, whose rest comes with the next Write
}

// NewWriter returns a writer in front of w.
func NewWriter(w io.Writer) *Writer { return &Writer{to: w} }

// Write passes p on, escaped.
func (w *Writer) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := p
	if len(w.held) > 0 {
		all = append(w.held, p...)
	}
	end := complete(all)
	w.held = bytes.Clone(all[end:])
	parts := strings.Split(string(all[:end]), trusted)
	for i := range parts {
		parts[i] = Text(parts[i])
	}
	if _, err := io.WriteString(w.to, strings.Join(parts, esc)); err != nil {
		return 0, err
	}
	return len(p), nil
}

// complete returns how much of p can be judged without what follows.
func complete(p []byte) int {
	for i := max(0, len(p)-len(trusted)+1); i < len(p); i++ {
		if strings.HasPrefix(trusted, string(p[i:])) || !utf8.FullRune(p[i:]) {
			return i
		}
	}
	return len(p)
}

// Raw returns what is behind a Writer, and any other writer as it is: to ask whether that is a terminal, and for
// bytes that must stay as they are.
func Raw(w io.Writer) io.Writer {
	if escaping, ok := w.(*Writer); ok {
		return escaping.to
	}
	return w
}
