package textfile

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
)

// Encoding is a character encoding.
type Encoding int

// The supported encodings. Others can't be detected reliably from their bytes.
const (
	UTF8 Encoding = iota
	UTF16LE
	UTF16BE
)

func (e Encoding) String() string {
	return [...]string{"UTF-8", "UTF-16LE", "UTF-16BE"}[e]
}

var byteOrderMarks = map[Encoding][]byte{
	UTF8: []byte("\xef\xbb\xbf"), UTF16LE: []byte("\xff\xfe"), UTF16BE: []byte("\xfe\xff"),
}

// An Error explains why a text can't be decoded and how to save it instead.
type Error struct {
	Line   int
	Offset int    // offset of the first byte that can't be decoded
	What   string // the problem and its remedy
}

func (e *Error) Error() string { return fmt.Sprintf("line %d: %s", e.Line, e.What) }

// toUTF8 converts src to UTF-8 without a byte-order mark.
func toUTF8(src []byte) ([]byte, Form, error) {
	for _, e := range []Encoding{UTF16LE, UTF16BE} {
		if rest, ok := bytes.CutPrefix(src, byteOrderMarks[e]); ok {
			text, err := fromUTF16(rest, e)
			return text, Form{Encoding: e, Mark: true}, err
		}
	}
	text, marked := bytes.CutPrefix(src, byteOrderMarks[UTF8])
	if e, ok := detectUTF16(text); ok && !marked {
		text, err := fromUTF16(text, e)
		return text, Form{Encoding: e}, err
	}
	if i := indexInvalidUTF8(text); i >= 0 {
		return nil, Form{}, &Error{
			Line: lineOf(text, i), Offset: i + len(src) - len(text), What: encodingAdvice(text, i),
		}
	}
	return text, Form{Mark: marked}, nil
}

// detectUTF16 recognises UTF-16 without a byte-order mark by its zero bytes, which UTF-8 text never has. It requires
// that most characters are ASCII, as in any configuration file, and that there are no unusual control characters.
func detectUTF16(src []byte) (Encoding, bool) {
	if len(src) < 2 || len(src)%2 != 0 || bytes.IndexByte(src, 0) < 0 {
		return 0, false
	}
	var zeros [2]int
	for i, c := range src {
		if c == 0 {
			zeros[i%2]++
		}
	}
	e, high := UTF16LE, zeros[1]
	if zeros[0] > zeros[1] {
		e, high = UTF16BE, zeros[0]
	}
	if 2*high <= len(src)/2 {
		return 0, false
	}
	text, err := fromUTF16(src, e)
	return e, err == nil && !bytes.ContainsFunc(text, func(r rune) bool {
		return unicode.IsControl(r) && r != '\n' && r != '\r' && r != '\t'
	})
}

func byteOrder(e Encoding) interface {
	binary.ByteOrder
	binary.AppendByteOrder
} {
	if e == UTF16BE {
		return binary.BigEndian
	}
	return binary.LittleEndian
}

func fromUTF16(src []byte, e Encoding) ([]byte, error) {
	units := make([]uint16, len(src)/2)
	for i := range units {
		units[i] = byteOrder(e).Uint16(src[2*i:])
	}
	text := make([]byte, 0, len(src))
	broken := func(i int) error {
		return &Error{Line: lineOf(text, len(text)), Offset: 2 * i,
			What: fmt.Sprintf("the text is in %s and damaged here, as when files of two encodings are put together; "+
				"save it as UTF-8", e)}
	}
	for i := 0; i < len(units); i++ {
		r := rune(units[i])
		if utf16.IsSurrogate(r) {
			if i+1 < len(units) {
				r = utf16.DecodeRune(r, rune(units[i+1]))
			}
			if i++; r == utf8.RuneError || utf16.IsSurrogate(r) {
				return nil, broken(i - 1)
			}
		}
		text = utf8.AppendRune(text, r)
	}
	if len(src)%2 != 0 {
		return nil, broken(len(units))
	}
	return text, nil
}

// fromUTF8 converts text to the encoding of f, with a byte-order mark if f has one.
func (f Form) fromUTF8(text []byte) []byte {
	e := f.Encoding
	if e == UTF8 && !f.Mark {
		return text
	}
	var out []byte
	if f.Mark {
		out = append(out, byteOrderMarks[e]...)
	}
	if e == UTF8 {
		return append(out, text...)
	}
	for _, unit := range utf16.Encode([]rune(string(text))) {
		out = byteOrder(e).AppendUint16(out, unit)
	}
	return out
}

// maxQuotedBytes limits how many bytes of the text a message quotes.
const maxQuotedBytes = 10

// encodingAdvice describes the invalid UTF-8 at offset i and advises how to save the file. It can only guess, because
// single-byte encodings are indistinguishable.
func encodingAdvice(text []byte, i int) string {
	const save = "Save the file as UTF-8: editors have that beside its name, Excel calls it \"CSV UTF-8\""
	if bytes.IndexByte(text, 0) >= 0 {
		return "this isn't text"
	}
	word, ok := Windows1252(nonASCIIAt(text, i))
	if !ok {
		return fmt.Sprintf("the byte 0x%X isn't UTF-8. %s", text[i], save)
	}
	return fmt.Sprintf("this isn't UTF-8. In Windows-1252 there is %q. %s. If that is right, "+
		"iconv -f WINDOWS-1252 -t UTF-8 converts it", word, save)
}

// nonASCIIAt returns the run of non-ASCII bytes at offset i. It omits the surrounding word, which may be a password.
func nonASCIIAt(text []byte, i int) []byte {
	end := i
	for end < len(text) && end-i < maxQuotedBytes && text[end] >= utf8.RuneSelf {
		end++
	}
	return text[i:end]
}

// Windows1252 decodes src as Windows-1252, the encoding of most old Windows files. It returns false if src has bytes
// that the encoding doesn't define.
func Windows1252(src []byte) (string, bool) {
	text, err := charmap.Windows1252.NewDecoder().Bytes(src)
	return string(text), err == nil && !bytes.ContainsRune(text, utf8.RuneError)
}
