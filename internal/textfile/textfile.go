// Package textfile decodes all text that novaplan reads, however it was saved: with a byte-order mark, in UTF-16, or
// with any line endings. The result is UTF-8 without a mark and with \n line endings. Begin with [Decode].
//
// The package never guesses. Ambiguous input is an [Error] that names the line and explains how to save the file.
package textfile

import (
	"bytes"
	"io/fs"
	"os"
	"unicode/utf8"
)

// Form describes how a text is stored in a file.
type Form struct {
	Encoding Encoding
	Mark     bool   // the file begins with a byte-order mark
	LineEnd  string // the most common line ending: "\n", "\r\n" or "\r"
}

// Decode returns the text in src and the form in which it was stored. Text that needs no conversion isn't copied. Zero
// bytes are kept unless the text is UTF-16; the caller decides whether they are valid.
func Decode(src []byte) ([]byte, Form, error) {
	text, form, err := toUTF8(src)
	if err != nil {
		return nil, form, err
	}
	text, form.LineEnd = normalizeLineEnds(text)
	return text, form, nil
}

// Encode converts text to the form f. It is the inverse of Decode for files with uniform line endings.
func (f Form) Encode(text []byte) []byte {
	if f.LineEnd != "" && f.LineEnd != "\n" {
		text = bytes.ReplaceAll(text, []byte("\n"), []byte(f.LineEnd))
	}
	return f.fromUTF8(text)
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

// lineOf returns the number of the line that an offset lies in, from 1.
func lineOf(src []byte, offset int) int {
	return 1 + max(bytes.Count(src[:offset], []byte("\n")), bytes.Count(src[:offset], []byte("\r")))
}

// indexInvalidUTF8 returns the offset of the first invalid UTF-8 byte, or -1.
func indexInvalidUTF8(src []byte) int {
	if utf8.Valid(src) {
		return -1
	}
	for i := 0; i < len(src); {
		r, size := utf8.DecodeRune(src[i:])
		if r == utf8.RuneError && size < 2 {
			return i
		}
		i += size
	}
	return -1
}
