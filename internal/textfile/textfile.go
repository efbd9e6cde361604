// Package textfile decodes all text that novaplan reads: UTF-8, or UTF-16 with a byte-order mark, with any line
// endings. The result is UTF-8 without a mark and with \n line endings. Begin with [Decode].
//
// The package never guesses. Any other input is an [Error] that names the line.
package textfile

import (
	"bytes"
	"io/fs"
	"os"
	"unicode/utf8"

	"golang.org/x/text/encoding"
)

// Form describes how a text is stored in a file.
type Form struct {
	Encoding Encoding
	Mark     bool   // the file begins with a byte-order mark
	LineEnd  string // the most common line ending: "\n", "\r\n" or "\r"
}

// Decode returns the text in src and the form in which it was stored.
func Decode(src []byte) (text []byte, form Form, err error) {
	form = formOf(src)
	text, form.LineEnd = normalizeLineEnds(ToUTF8(src, encoding.Nop))
	number := 0
	for line := range bytes.Lines(text) {
		number++
		isDamaged := form.Encoding != UTF8 && bytes.ContainsRune(line, utf8.RuneError)
		if isDamaged || !utf8.Valid(line) || bytes.IndexByte(line, 0) >= 0 {
			return nil, form, &Error{Line: number}
		}
	}
	return text, form, nil
}

// Encode converts text to the form f. It is the inverse of Decode for files with uniform line endings.
func (f Form) Encode(text []byte) []byte {
	if f.LineEnd != "" && f.LineEnd != "\n" {
		text = bytes.ReplaceAll(text, []byte("\n"), []byte(f.LineEnd))
	}
	if f.Mark {
		text = append([]byte("\ufeff"), text...)
	}
	text, _ = encodings[f.Encoding].NewEncoder().Bytes(text) // These encodings have every character.
	return text
}

// Read returns the text of a file. Its errors name the file.
func Read(path string) ([]byte, error) {
	src, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	text, _, err := Decode(src)
	if err != nil {
		return nil, &fs.PathError{Op: "read", Path: path, Err: err}
	}
	return text, nil
}

// Value decodes a value from the environment or the command line. It drops a trailing \r, which a shell leaves when it
// reads the value from a file with Windows line endings.
func Value(s string) (string, error) {
	text, _, err := Decode(bytes.TrimSuffix([]byte(s), []byte("\r")))
	return string(text), err
}

// normalizeLineEnds converts line endings to \n and returns the most common original ending.
func normalizeLineEnds(text []byte) ([]byte, string) {
	returns := bytes.Count(text, []byte("\r"))
	if returns == 0 {
		return text, "\n"
	}
	if !bytes.Contains(text, []byte("\n")) { // These are classic Mac line endings, or the remainder of a final \r\n.
		return bytes.ReplaceAll(text, []byte("\r"), []byte("\n")), "\r"
	}
	out := make([]byte, 0, len(text))
	windows, lines := 0, 0
	for len(text) > 0 {
		end := bytes.IndexByte(text, '\n')
		if end < 0 {
			return append(out, text...), dominantLineEnd(windows, lines)
		}
		// Converting to Windows line endings twice leaves \r\r\n.
		line := bytes.TrimRight(text[:end], "\r")
		lines++
		if len(line) < end {
			windows++
		}
		out = append(append(out, line...), '\n')
		text = text[end+1:]
	}
	return out, dominantLineEnd(windows, lines)
}

func dominantLineEnd(windows, lines int) string {
	if 2*windows > lines {
		return "\r\n"
	}
	return "\n"
}
