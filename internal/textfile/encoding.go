package textfile

import (
	"bytes"
	"fmt"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Encoding is a character encoding.
type Encoding int

// The supported encodings. UTF-16 is read only if it has a byte-order mark.
const (
	UTF8 Encoding = iota
	UTF16LE
	UTF16BE
)

func (e Encoding) String() string {
	return [...]string{"UTF-8", "UTF-16LE", "UTF-16BE"}[e]
}

var encodings = [...]encoding.Encoding{
	UTF8:    encoding.Nop,
	UTF16LE: unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM),
	UTF16BE: unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM),
}

var byteOrderMarks = [...]string{UTF8: "\xef\xbb\xbf", UTF16LE: "\xff\xfe", UTF16BE: "\xfe\xff"}

// An Error names the first line that isn't text.
type Error struct{ Line int }

func (e *Error) Error() string {
	return fmt.Sprintf("line %d: this isn't UTF-8 text, or it has NUL bytes. Save the file as UTF-8", e.Line)
}

// ToUTF8 converts src from the encoding of its byte-order mark, or else from the declared one, and drops the mark. It
// doesn't check the result, as Decode does.
func ToUTF8(src []byte, declared encoding.Encoding) []byte {
	text, _, _ := transform.Bytes(unicode.BOMOverride(declared.NewDecoder()), src) // Decoders replace, and don't fail.
	return text
}

// formOf returns the form that the byte-order mark of src stands for.
func formOf(src []byte) Form {
	for e, mark := range byteOrderMarks {
		if bytes.HasPrefix(src, []byte(mark)) {
			return Form{Encoding: Encoding(e), Mark: true}
		}
	}
	return Form{}
}
