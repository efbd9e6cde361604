package lang

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/spec"
)

// heredocPattern splits the text after <<, including the forms that only a shell accepts.
var heredocPattern = lazy.Regexp(
	`^([-~]?)([\s\pZ]*)(["'“”‘’\\]?)([\pL_][\pL\pN_-]*)(["'“”‘’]?)([\s\pZ\p{Cf}]*)(.*)$`)

// correctHeredocStart corrects the first << that fails to open a heredoc. Until then the lexer reads the heredoc's text
// as code.
func (cr *corrector) correctHeredocStart(tokens hclsyntax.Tokens) bool {
	for i := 1; i < len(tokens); i++ {
		a, b := tokens[i-1], tokens[i]
		if a.Type != hclsyntax.TokenLessThan || b.Type != hclsyntax.TokenLessThan ||
			a.Range.End.Byte != b.Range.Start.Byte {
			continue
		}
		line := b.Range.Start.Line - 1
		before := bytes.Index(cr.corrected[line], []byte("<<")) + 2
		parts := heredocPattern().FindSubmatch(cr.corrected[line][before:])
		if parts == nil {
			return false
		}
		return cr.correctHeredocMarker(line, before, parts)
	}
	return false
}

func (cr *corrector) correctHeredocMarker(line, before int, parts [][]byte) bool {
	dash, space, quote, marker, tail := parts[1], parts[2], parts[3], string(parts[4]), string(parts[7])
	if len(dash) > 0 {
		dash = []byte("-") // Ruby's <<~ means the same
	}
	right := "<<" + string(dash) + marker
	now := append(append([]byte(nil), cr.corrected[line][:before-2]...), right...)
	was := string(cr.corrected[line][before-2:])
	switch {
	case was == right+string(parts[6]): // Only spaces follow the marker.
		cr.correctSilently(line, now)
		return true
	case tail != "" && !strings.HasPrefix(tail, "#") && !strings.HasPrefix(tail, "//") && tail != "," && tail != ";":
		cr.correct(line, before-2, len(cr.text[line]), cr.corrected[line], "Invalid heredoc",
			fmt.Sprintf("Nothing may follow the marker in its line: write %s, and %q in the line after the end marker.",
				right, tail))
		cr.stuck = true
		return false
	case tail != "":
		cr.correct(line, before-2, len(cr.text[line]), now, "Invalid heredoc",
			fmt.Sprintf("Nothing may follow the marker of a heredoc in its line, a comment neither: write %s.", right))
	case len(quote) > 0:
		cr.escapeHeredoc(line+1, marker)
		cr.correct(line, before-2, len(cr.text[line]), now, "Invalid heredoc",
			fmt.Sprintf("The marker of a heredoc has no quotes here: write %s. To keep ${ and %%{ in the text as "+
				"they are, as a shell does with a quoted marker, write $${ and %%%%{.", right))
	case len(space) > 0 || !bytes.Equal(dash, parts[1]):
		cr.correct(line, before-2, len(cr.text[line]), now, "Invalid heredoc",
			fmt.Sprintf("The marker of a heredoc stands right behind <<: write %s.", right))
	default:
		return false
	}
	return true
}

// escapeHeredoc escapes the template sequences from the given line up to the end marker.
func (cr *corrector) escapeHeredoc(line int, marker string) {
	for ; line < len(cr.corrected) && string(bytes.TrimSpace(cr.corrected[line])) != marker; line++ {
		cr.corrected[line] = escapeTemplates(cr.corrected[line])
		cr.explained[line] = true
	}
}

func escapeTemplates(line []byte) []byte {
	line = bytes.ReplaceAll(line, []byte("${"), []byte("$${"))
	return bytes.ReplaceAll(line, []byte("%{"), []byte("%%{"))
}

// correctCharacters corrects characters that are invalid in code: unusual spaces, invisible characters and typographic
// quotes. It reports whether it changed anything.
func (cr *corrector) correctCharacters(tokens hclsyntax.Tokens) bool {
	starts, changed := lineStarts(cr.corrected), false
	quotes := map[int]bool{}
	for i := len(tokens) - 1; i >= 0; i-- { // Go backwards, so that offsets stay valid.
		t := tokens[i]
		line := t.Range.Start.Line - 1
		start := starts[min(line, len(starts)-1)]
		from, to := t.Range.Start.Byte-start, t.Range.End.Byte-start
		switch t.Type {
		case hclsyntax.TokenApostrophe, hclsyntax.TokenBacktick:
			quotes[line] = true
		case hclsyntax.TokenInvalid:
			r, _ := utf8.DecodeRune(t.Bytes)
			if to > len(cr.corrected[line]) { // The lexer gave up, and the token is the rest of the file.
				changed = cr.correctCarriageReturns(line) || changed
				continue
			}
			if strings.ContainsRune(typographicQuotes, r) {
				quotes[line] = true
				continue
			}
			if now, ok := cr.replaceInvisible(line, from, to, r); ok {
				cr.correctSilently(line, now)
				changed = true
			}
		case hclsyntax.TokenIdent:
			if bare := stripFormatChars(t.Bytes); len(bare) < len(t.Bytes) && isASCII(bare) {
				cr.correctSilently(line, splice(cr.corrected[line], from, to, string(bare)))
				changed = true
			}
		}
	}
	for line := range cr.corrected {
		changed = quotes[line] && (cr.correctCodeFence(line) || cr.correctQuotes(line)) || changed
	}
	return changed
}

// correctCarriageReturns reports a carriage return within a line, which the lexer can't read in a heredoc. It is part
// of the user's text, so it must not vanish silently.
func (cr *corrector) correctCarriageReturns(line int) bool {
	at := bytes.IndexByte(cr.corrected[line], '\r')
	if at < 0 || at == len(cr.corrected[line])-1 {
		return false
	}
	cr.correct(line, at, at+1, bytes.ReplaceAll(cr.corrected[line], []byte("\r"), []byte(" ")), "Invalid character",
		`A heredoc can't hold a carriage return within a line: remove it, or write ${"\r"}.`)
	return true
}

// replaceInvisible returns the line with the invisible character r removed or replaced by a space. It returns false if
// r is visible.
func (cr *corrector) replaceInvisible(line, from, to int, r rune) ([]byte, bool) {
	switch {
	case unicode.Is(unicode.Zs, r), unicode.Is(unicode.Zl, r), unicode.Is(unicode.Zp, r), r == '\u0085', r == '\r',
		r == '\f', r == '\v':
		return splice(cr.corrected[line], from, to, " "), true
	case unicode.Is(unicode.Cf, r), unicode.Is(unicode.Cc, r):
		return splice(cr.corrected[line], from, to, ""), true
	}
	return nil, false
}

func stripFormatChars(word []byte) []byte {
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

// typographicQuotes lists the quotes that word processors substitute. closingQuotes maps each opening quote to the
// characters that may close it.
const typographicQuotes = "“”„‟«»‘’‚‛"

var closingQuotes = map[rune]string{
	'\'': "'", '`': "`", '“': "”“\"", '”': "”\"", '„': "“”\"", '‟': "”\"", '«': "»", '»': "«", '‘': "’‘'", '’': "’'",
	'‚': "‘’", '‛': "’",
}

// correctQuotes replaces other kinds of quotes in a line by straight double quotes. It reports whether there were any.
func (cr *corrector) correctQuotes(line int) bool {
	rest, first, addr := string(cr.corrected[line]), "", spec.Address("")
	var now strings.Builder
	from := -1
	for len(rest) > 0 {
		r, size := utf8.DecodeRuneInString(rest)
		switch ends := closingQuotes[r]; {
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
				first, from = right, len(cr.corrected[line])-len(rest)
				addr = intendedReference(argumentTypes()[argumentOf(cr.corrected[line][:from])], inner)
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
	cr.correct(line, from, len(cr.corrected[line]), []byte(now.String()), "Invalid quotes", detail)
	return true
}

// quotedPart returns s up to and including the first unescaped double quote.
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

// quoteHCL returns s as an HCL string literal.
func quoteHCL(s string) string {
	return strings.ReplaceAll(strings.ReplaceAll(strconv.Quote(s), "${", "$${"), "%{", "%%{")
}
