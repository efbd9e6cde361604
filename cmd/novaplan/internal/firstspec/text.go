package firstspec

import (
	"cmp"
	"fmt"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hcltext"
	"github.com/novaplan/novaplan/spec/lang"
)

// text is a part of a file.
type text struct{ strings.Builder }

func (t *text) linef(format string, args ...any) { fmt.Fprintf(t, format+"\n", args...) }

// comment writes sentences as lines of comment. They may contain untrusted text.
func (t *text) comment(sentences string) {
	const width = 116
	line := "#"
	for word := range strings.FieldsSeq(sentences) {
		if len(line)+1+len(word) > width && line != "#" {
			t.linef("%s", line)
			line = "#"
		}
		line += " " + render.Printable(word)
	}
	t.linef("%s", line)
}

// disabled writes blocks as a comment, for the user to enable.
func (t *text) disabled(blocks string) {
	formatted, _ := lang.Format("", []byte(blocks)) // The same blocks are written without a comment too.
	for line := range strings.Lines(string(formatted)) {
		t.linef("%s", strings.TrimSpace("# "+line))
	}
}

// remark returns a comment for the end of a line.
func remark(clause string) string {
	return " # " + render.Printable(strings.Join(strings.Fields(clause), " "))
}

func quote(value string) string { return hcltext.Quote(value) }

// file joins parts, and formats them as fmt does.
func file(name string, parts ...*text) (File, error) {
	var all strings.Builder
	for _, part := range parts {
		if part.Len() > 0 {
			all.WriteString(strings.TrimSpace(part.String()) + "\n\n")
		}
	}
	formatted, diags := lang.Format(name, []byte(strings.TrimSuffix(all.String(), "\n")))
	if diags.HasErrors() {
		return File{}, diags
	}
	return File{Name: name, Text: formatted}, nil
}

// labels holds the addresses that are in use.
type labels map[spec.Address]bool

var notInLabel = lazy.Regexp(`[^a-z0-9]+`)

// slug turns any name into one that is both an identifier and a host name, and leaves room for a suffix.
func slug(name, fallback string) string {
	name = strings.Map(func(r rune) rune { // "Büro" becomes "buro".
		if unicode.Is(unicode.Mn, r) {
			return -1
		}
		return unicode.ToLower(r)
	}, norm.NFD.String(name))
	name = notInLabel().ReplaceAllString(name, "-")
	name = cmp.Or(strings.Trim(name[:min(len(name), 48)], "-"), fallback)
	if name[0] <= '9' {
		return fallback + "-" + name
	}
	return name
}

// take returns an unused address whose label resembles name.
func (l labels) take(kind, name string) spec.Address {
	base := slug(name, kind)
	address := spec.NewAddress(kind, base)
	for n := 2; l[address]; n++ {
		address = spec.NewAddress(kind, fmt.Sprint(base, "-", n))
	}
	l[address] = true
	return address
}

// header returns the beginning of a block.
func header(a spec.Address) string { return a.Kind() + " " + quote(a.Label()) + " {" }

// size writes mebibytes as a value of the language, and as a part of a label.
func size(mib int64) (value, short string) {
	if mib > 0 && mib%1024 == 0 {
		return fmt.Sprintf(`"%dGiB"`, mib/1024), fmt.Sprint(mib/1024, "g")
	}
	return fmt.Sprintf(`"%dMiB"`, mib), fmt.Sprint(mib, "m")
}

// list joins names for a sentence, and counts all but the first few.
func list(names []string) string {
	const most = 5
	if len(names) > most {
		return phrase.List(names, most-1)
	}
	return phrase.Join(names, "and")
}
