package lang

import (
	"bytes"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/novaplan/novaplan/spec"
)

// heredoc takes apart what stands behind <<, as people write it who know a shell's.
var heredoc = regexp.MustCompile(`^([-~]?)([\s\pZ]*)(["'“”‘’\\]?)([\pL_][\pL\pN_-]*)(["'“”‘’]?)([\s\pZ\p{Cf}]*)(.*)$`)

// heredocStart finds the first << that begins no heredoc, and corrects it. Only then is what follows read as text.
func (m *mender) heredocStart(tokens hclsyntax.Tokens) bool {
	for i := 1; i < len(tokens); i++ {
		a, b := tokens[i-1], tokens[i]
		if a.Type != hclsyntax.TokenLessThan || b.Type != hclsyntax.TokenLessThan ||
			a.Range.End.Byte != b.Range.Start.Byte {
			continue
		}
		line := b.Range.Start.Line - 1
		before := bytes.Index(m.meant[line], []byte("<<")) + 2
		parts := heredoc.FindSubmatch(m.meant[line][before:])
		if parts == nil {
			return false
		}
		return m.correctHeredoc(line, before, parts)
	}
	return false
}

func (m *mender) correctHeredoc(line, before int, parts [][]byte) bool {
	dash, space, quote, marker, tail := parts[1], parts[2], parts[3], string(parts[4]), string(parts[7])
	if len(dash) > 0 {
		dash = []byte("-") // Ruby's <<~ means the same
	}
	right := "<<" + string(dash) + marker
	now := append(append([]byte(nil), m.meant[line][:before-2]...), right...)
	was := string(m.meant[line][before-2:])
	switch {
	case was == right+string(parts[6]): // nothing but spaces behind it
		m.tidy(line, now)
		return true
	case tail != "" && !strings.HasPrefix(tail, "#") && !strings.HasPrefix(tail, "//") && tail != "," && tail != ";":
		m.correct(line, before-2, len(m.text[line]), m.meant[line], "Invalid heredoc",
			fmt.Sprintf("Nothing may follow the marker in its line: write %s, and %q in the line after the end marker.",
				right, tail))
		m.stuck = true
		return false
	case tail != "":
		m.correct(line, before-2, len(m.text[line]), now, "Invalid heredoc",
			fmt.Sprintf("Nothing may follow the marker of a heredoc in its line, a comment neither: write %s.", right))
	case len(quote) > 0:
		m.literally(line+1, marker)
		m.correct(line, before-2, len(m.text[line]), now, "Invalid heredoc",
			fmt.Sprintf("The marker of a heredoc has no quotes here: write %s. To keep ${ and %%{ in the text as "+
				"they are, as a shell does with a quoted marker, write $${ and %%%%{.", right))
	case len(space) > 0 || !bytes.Equal(dash, parts[1]):
		m.correct(line, before-2, len(m.text[line]), now, "Invalid heredoc",
			fmt.Sprintf("The marker of a heredoc stands right behind <<: write %s.", right))
	default:
		return false
	}
	return true
}

// literally reads the lines up to an end marker without templates.
func (m *mender) literally(line int, marker string) {
	for ; line < len(m.meant) && string(bytes.TrimSpace(m.meant[line])) != marker; line++ {
		m.meant[line] = escapeTemplates(m.meant[line])
		m.named[line] = true
	}
}

func escapeTemplates(line []byte) []byte {
	line = bytes.ReplaceAll(line, []byte("${"), []byte("$${"))
	return bytes.ReplaceAll(line, []byte("%{"), []byte("%%{"))
}

// characters corrects what can't stand in code: spaces that only look like one, invisible characters, and quotes that a
// web page or a word processor made nice.
func (m *mender) characters(tokens hclsyntax.Tokens) bool {
	starts, changed := lineStarts(m.meant), false
	quotes := map[int]bool{}
	for i := len(tokens) - 1; i >= 0; i-- { // from the end, so that offsets hold
		t := tokens[i]
		line := t.Range.Start.Line - 1
		from, to := t.Range.Start.Byte-starts[min(line, len(starts)-1)],
			t.Range.End.Byte-starts[min(line, len(starts)-1)]
		switch t.Type {
		case hclsyntax.TokenApostrophe, hclsyntax.TokenBacktick:
			quotes[line] = true
		case hclsyntax.TokenInvalid:
			r, _ := utf8.DecodeRune(t.Bytes)
			if strings.ContainsRune(niceQuotes, r) {
				quotes[line] = true
				continue
			}
			if now, ok := m.unseen(line, from, to, r); ok {
				m.tidy(line, now)
				changed = true
			}
		case hclsyntax.TokenIdent:
			if bare := withoutFormat(t.Bytes); len(bare) < len(t.Bytes) && isASCII(bare) {
				m.tidy(line, splice(m.meant[line], from, to, string(bare)))
				changed = true
			}
		}
	}
	for line := range m.meant {
		changed = quotes[line] && (m.fence(line) || m.straighten(line)) || changed
	}
	return changed
}

// unseen returns a line without an invisible character in it. It reports false for one that can be seen.
func (m *mender) unseen(line, from, to int, r rune) ([]byte, bool) {
	switch {
	case unicode.Is(unicode.Zs, r), unicode.Is(unicode.Zl, r), unicode.Is(unicode.Zp, r), r == '\u0085', r == '\r',
		r == '\f', r == '\v':
		return splice(m.meant[line], from, to, " "), true
	case unicode.Is(unicode.Cf, r), unicode.Is(unicode.Cc, r):
		return splice(m.meant[line], from, to, ""), true
	}
	return nil, false
}

func withoutFormat(word []byte) []byte {
	return bytes.Map(func(r rune) rune {
		if unicode.Is(unicode.Cf, r) {
			return -1
		}
		return r
	}, word)
}

func isASCII(word []byte) bool {
	return !bytes.ContainsFunc(word, func(r rune) bool { return r > unicode.MaxASCII })
}

func splice(line []byte, from, to int, with string) []byte {
	return append(append(append([]byte(nil), line[:from]...), with...), line[to:]...)
}

// niceQuotes are quotes that aren't straight; closing says what may end a text that begins with one.
const niceQuotes = "“”„‟«»‘’‚‛"

var closing = map[rune]string{
	'\'': "'", '`': "`", '“': "”“\"", '”': "”\"", '„': "“”\"", '‟': "”\"", '«': "»", '»': "«", '‘': "’‘'", '’': "’'",
	'‚': "‘’", '‛': "’",
}

// straighten writes the texts of a line in straight double quotes, those that aren't. It reports whether there were
// any.
func (m *mender) straighten(line int) bool {
	rest, first, addr := string(m.meant[line]), "", spec.Address("")
	var now strings.Builder
	from := -1
	for len(rest) > 0 {
		r, size := utf8.DecodeRuneInString(rest)
		switch ends := closing[r]; {
		case r == '"':
			end := 1 + len(quotedPart(rest[1:]))
			now.WriteString(rest[:end])
			rest = rest[end:]
		case r == '#' || strings.HasPrefix(rest, "//"):
			now.WriteString(rest)
			rest = ""
		case ends != "":
			inner, after := rest[size:], ""
			if end := strings.IndexAny(inner, ends); end >= 0 {
				_, closed := utf8.DecodeRuneInString(inner[end:])
				inner, after = inner[:end], inner[end+closed:]
			}
			right := `"` + strings.ReplaceAll(inner, `"`, `\"`) + `"`
			if first == "" {
				first, from = right, len(m.meant[line])-len(rest)
				addr = meantReference(argumentTypes()[argumentOf(m.meant[line][:from])], inner)
			}
			now.WriteString(right)
			rest = after
		default:
			now.WriteString(rest[:size])
			rest = rest[size:]
		}
	}
	if first == "" {
		return false
	}
	detail := fmt.Sprintf("A text stands in straight double quotes: write %s.", first)
	if addr != "" {
		detail = fmt.Sprintf("A reference has no quotes: write %s.", addr)
	}
	m.correct(line, from, len(m.meant[line]), []byte(now.String()), "Invalid quotes", detail)
	return true
}

// quotedPart returns what follows an opening quote, up to the closing one and with it.
func quotedPart(s string) string {
	for i := 0; i < len(s); i++ {
		switch s[i] {
		case '\\':
			i++
		case '"':
			return s[:i+1]
		}
	}
	return s
}

// inQuotes writes a text as the language does.
func inQuotes(s string) string {
	return strings.ReplaceAll(strings.ReplaceAll(strconv.Quote(s), "${", "$${"), "%{", "%%{")
}
