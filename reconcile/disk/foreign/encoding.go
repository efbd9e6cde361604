package foreign

import (
	"cmp"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/htmlindex"
)

// findEncoding returns the encoding that a file names, or nil. VMware uses ICU's names, such as windows-949-2000.
func findEncoding(name string) encoding.Encoding {
	name = strings.TrimSuffix(strings.ToLower(name), "-2000")
	usual := map[string]string{"windows-932": "shift_jis", "windows-936": "gbk", "windows-950": "big5"}
	e, _ := htmlindex.Get(cmp.Or(usual[name], name)) // It is nil for an unknown name.
	return e
}

// decode returns a text of a file that names its encoding, in UTF-8. Editors change a file's encoding and not that
// name, so a text stays as it is if it is UTF-8 by more than chance, and is Western if it fits nothing else.
func decode(text, name string) string {
	e := findEncoding(name)
	if e == nil || strings.HasPrefix(strings.ToLower(name), "utf") {
		e = charmap.Windows1252
	}
	_, isSingleByte := e.(*charmap.Charmap)
	hasLongRune := strings.ContainsFunc(text, func(r rune) bool { return utf8.RuneLen(r) > 2 })
	decoded, _ := e.NewDecoder().String(text) // It replaces what it can't decode.
	if utf8.ValidString(text) && (isSingleByte || hasLongRune || strings.ContainsRune(decoded, utf8.RuneError)) {
		return text
	}
	return decoded
}
