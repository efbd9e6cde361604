package foreign

import (
	"bytes"
	"cmp"
	"strings"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/textfile"
)

// declaration matches where an XML document, a VMX file or the descriptor of a vmdk names its encoding.
var declaration = lazy.Regexp(`(?im)(?:\A<\?xml[^>]*\s|^\s*\.?)encoding\s*=\s*["']?([\w-]+)`)

// encodingOf returns the encoding that a document declares. It is encoding.Nop, which stands for UTF-8, if the document
// declares no known one or has a byte-order mark. VMware uses ICU's names, such as windows-949-2000.
func encodingOf(document []byte) encoding.Encoding {
	m := declaration().FindSubmatch(document)
	if m == nil || bytes.HasPrefix(document, []byte("\ufeff")) {
		return encoding.Nop
	}
	name := strings.TrimSuffix(strings.ToLower(string(m[1])), "-2000")
	usual := map[string]string{"windows-932": "shift_jis", "windows-936": "gbk", "windows-950": "big5"}
	e, err := htmlindex.Get(cmp.Or(usual[name], name))
	if err != nil || strings.HasPrefix(name, "utf") { // A declaration that can be read as ASCII isn't in UTF-16.
		return encoding.Nop
	}
	return e
}

// readText returns the text of a document, without the NUL bytes that may pad it.
func readText(document []byte) (string, error) {
	text, _, err := textfile.Decode(bytes.TrimRight(textfile.ToUTF8(document, encodingOf(document)), "\x00"))
	return string(text), err
}
