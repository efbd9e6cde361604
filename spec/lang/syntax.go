package lang

import (
	"bytes"
	"slices"
	"unicode"
	"unicode/utf8"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
)

// nativeParser parses a file in HCL's native syntax. It ignores invisible characters between tokens, such as a no-break
// space from a web page, and replaces HCL's messages about common mistakes by hints.
type nativeParser struct {
	name string
	lim  Limits
	// noVariables is set if the text isn't a spec, so that advice must not suggest variables.
	noVariables bool
}

// parse parses a source that is within the limits. Positions refer to the file's Bytes, which lack the invisible
// characters. The file has no Body after a hint, because the rest of a misread text would only cause spurious errors.
func (p nativeParser) parse(src []byte) (*hcl.File, hcl.Diagnostics) {
	file, diags := hclsyntax.ParseConfig(src, p.name, hcl.InitialPos)
	if !diags.HasErrors() {
		return file, diags
	}
	// Without those characters, the text may nest too deeply for the parser.
	if text := removeInvisible(src); !bytes.Equal(text, src) && scanExact(text, p.lim) == nil {
		if file, diags = hclsyntax.ParseConfig(text, p.name, hcl.InitialPos); !diags.HasErrors() {
			return file, diags
		}
	}
	if hints := p.newHinter(file.Bytes).explain(diags); hints != nil {
		return &hcl.File{Bytes: file.Bytes}, hints
	}
	if diags[0].Summary == "Unclosed configuration block" { // It would seem to contain all the blocks that follow.
		return &hcl.File{Bytes: file.Bytes}, diags
	}
	return file, diags
}

// These limits bound the work of removeInvisible: the number of passes, and the bytes read over all passes.
const (
	maxInvisiblePasses = 40
	maxInvisibleBytes  = 64 << 20
)

// removeInvisible returns src without the invisible characters that HCL refuses. Strings and heredocs keep theirs.
func removeInvisible(src []byte) []byte {
	text := bytes.TrimRight(src, "\x1a") // DOS ends a text file with Ctrl-Z.
	if len(text) > 0 && !bytes.HasSuffix(text, []byte("\n")) {
		text = append(slices.Clip(text), '\n') // A heredoc's end marker needs a final newline.
	}
	for range min(maxInvisiblePasses, 2+maxInvisibleBytes/(len(text)+1)) {
		before := text
		if text = removeInvisibleOnce(text); bytes.Equal(text, before) {
			break
		}
	}
	return text
}

// removeInvisibleOnce stops at the first heredoc that fails to open, because the lexer has read its text as code.
func removeInvisibleOnce(text []byte) []byte {
	tokens, _ := hclsyntax.LexConfig(text, "", hcl.InitialPos)
	out, copied := make([]byte, 0, len(text)), 0
	replace := func(from, to int, with string) {
		out, copied = append(append(out, text[copied:from]...), with...), to
	}
	for i, t := range tokens {
		from, to := t.Range.Start.Byte, t.Range.End.Byte
		if start := parseHeredocStart(text, tokens[i:]); start != nil {
			if start.hasOnlySpacesBehind {
				replace(from, from+len(start.written), start.right)
			}
			break
		}
		switch r, size := utf8.DecodeRune(t.Bytes); {
		case t.Type == hclsyntax.TokenIdent:
			if bare := stripFormatChars(t.Bytes); len(bare) < len(t.Bytes) && isASCII(bare) {
				replace(from, to, string(bare))
			}
		case t.Type != hclsyntax.TokenInvalid || size < len(t.Bytes): // The lexer gave up if the token is longer.
		case unicode.IsSpace(r):
			replace(from, to, " ")
		case unicode.In(r, unicode.Cf, unicode.Cc):
			replace(from, to, "")
		}
	}
	return append(out, text[copied:]...)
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
