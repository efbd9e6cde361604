package lang

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/novaplan/novaplan/internal/lazy"
)

// heredocPattern splits the text after <<, including the forms that only a shell accepts.
var heredocPattern = lazy.Regexp(
	`^([-~]?)([\s\pZ]*)(["'“”‘’\\]?)([\pL_][\pL\pN_-]*)(["'“”‘’]?)([\s\pZ\p{Cf}]*)(.*)$`)

// heredocStart is a << that fails to open a heredoc.
type heredocStart struct {
	written, right      string // from << to the end of the line
	isQuoted            bool
	tail                string // what follows the marker, without spaces
	hasOnlySpacesBehind bool   // that is its only mistake
}

// parseHeredocStart returns the heredocStart with which some tokens of a text begin, or nil.
func parseHeredocStart(text []byte, tokens hclsyntax.Tokens) *heredocStart {
	rest := text[tokens[0].Range.Start.Byte:]
	if tokens[0].Type != hclsyntax.TokenLessThan || !bytes.HasPrefix(rest, []byte("<<")) {
		return nil
	}
	written, _, _ := bytes.Cut(rest, []byte("\n"))
	parts := heredocPattern().FindStringSubmatch(string(written[2:]))
	if parts == nil {
		return nil
	}
	right := "<<" + strings.ReplaceAll(parts[1], "~", "-") + parts[4] // Ruby's <<~ means the same as <<-.
	return &heredocStart{written: string(written), right: right, isQuoted: parts[3]+parts[5] != "", tail: parts[7],
		hasOnlySpacesBehind: string(written) == right+parts[6]}
}

// explainHeredocStart explains the first << that fails to open a heredoc.
func (h *hinter) explainHeredocStart() *hcl.Diagnostic {
	for i, t := range h.tokens {
		start := parseHeredocStart(h.text, h.tokens[i:])
		if start == nil {
			continue
		}
		detail := fmt.Sprintf("The marker of a heredoc stands right behind <<: write %s.", start.right)
		switch tail := start.tail; {
		case tail != "" && !strings.HasPrefix(tail, "#") && !strings.HasPrefix(tail, "//") && tail != "," && tail != ";":
			detail = fmt.Sprintf("Nothing may follow the marker in its line: write %s, and %q in the line after the "+
				"end marker.", start.right, tail)
		case tail != "" || start.hasOnlySpacesBehind:
			detail = fmt.Sprintf("Nothing may follow the marker of a heredoc in its line, a comment neither: write %s.",
				start.right)
		case start.isQuoted:
			detail = fmt.Sprintf("The marker of a heredoc has no quotes here: write %s. To keep ${ and %%{ in the "+
				"text as they are, as a shell does with a quoted marker, write $${ and %%%%{.", start.right)
		}
		line := h.lineOf(t.Range)
		return h.hint(line, len(h.lines[line])-len(start.written), len(h.lines[line]), "Invalid heredoc", detail)
	}
	return nil
}

// explainCarriageReturn explains a carriage return within a line, at which the lexer gives up in a heredoc. It is part
// of the user's text, so it must not vanish silently.
func (h *hinter) explainCarriageReturn() *hcl.Diagnostic {
	for _, t := range h.tokens {
		if t.Type != hclsyntax.TokenInvalid {
			continue
		}
		line := h.lineOf(t.Range)
		if at := strings.IndexByte(h.lines[line], '\r'); at >= 0 && bytes.Contains(t.Bytes, []byte("\n")) {
			return h.hint(line, at, at+1, "Invalid character",
				`A heredoc can't hold a carriage return within a line: remove it, or write ${"\r"}.`)
		}
	}
	return nil
}

// findOpenHeredoc returns the opening token of an unterminated heredoc, or nil.
func findOpenHeredoc(tokens hclsyntax.Tokens) *hclsyntax.Token {
	var open *hclsyntax.Token
	for i := range tokens {
		switch tokens[i].Type {
		case hclsyntax.TokenOHeredoc:
			open = &tokens[i]
		case hclsyntax.TokenCHeredoc:
			open = nil
		}
	}
	return open
}

var wordCharPattern = lazy.Regexp(`^[\pL\pN_-]`)

func markerOf(start *hclsyntax.Token) string {
	return strings.TrimSpace(strings.TrimPrefix(strings.TrimPrefix(string(start.Bytes), "<<"), "-"))
}

// resemblesMarker reports whether word was probably meant as the end marker, such as eot or EOF for EOT.
func resemblesMarker(word, marker string) bool {
	return strings.EqualFold(word, marker) ||
		len(word) == 3 && strings.HasPrefix(word, "EO") && strings.HasPrefix(marker, "EO")
}

// explainHeredocEnd finds the line that was meant to end a heredoc.
func (h *hinter) explainHeredocEnd(start *hclsyntax.Token) *hcl.Diagnostic {
	const summary, alone = "Heredoc not ended", "The end marker of a heredoc stands alone in its line: write %s, and %s."
	marker, first := markerOf(start), h.lineOf(start.Range)
	for line := first + 1; line < len(h.lines); line++ {
		word := strings.TrimSpace(h.lines[line])
		tail, isMarker := strings.CutPrefix(word, marker)
		switch isMarker = isMarker && !wordCharPattern().MatchString(tail); {
		case word == marker: // The marker is right, so a template sequence above it is unclosed.
			return h.explainShellSyntax(start.Range)
		case isMarker && strings.IndexAny(strings.TrimSpace(tail), ")]}.") == 0:
			next := fmt.Sprintf("%q in the next line", strings.TrimSpace(tail))
			return h.hintAtLine(line, summary, fmt.Sprintf(alone, marker, next))
		case isMarker:
			return h.hintAtLine(line, summary, fmt.Sprintf(alone, marker, "nothing else"))
		// A word that came before may end a heredoc of the shell script.
		case resemblesMarker(word, marker) && !bytes.Contains(h.text[h.starts[first+1]:h.starts[line]], []byte(word)):
			return h.hintAtLine(line, summary,
				fmt.Sprintf("The text that begins in line %d ends with %s: write %[2]s here.", first+1, marker))
		}
	}
	return h.hintAtLine(first, summary,
		fmt.Sprintf("The text that begins here has no end: a line with %s and nothing else.", marker))
}

// explainShellSyntax explains a ${ or %{ sequence that is meant for a shell, curl or printf. It takes the first one of
// the line in which a range starts, or of the heredoc that has this line.
func (h *hinter) explainShellSyntax(at hcl.Range) *hcl.Diagnostic {
	from, to := h.lineOf(at), h.lineOf(at)+1
	for i := range h.tokens {
		t := &h.tokens[i]
		if t.Type != hclsyntax.TokenOHeredoc || t.Range.Start.Byte > at.Start.Byte {
			continue
		}
		marker, end := markerOf(t), h.lineOf(t.Range)+1
		for end < len(h.lines) && strings.TrimSpace(h.lines[end]) != marker {
			end++
		}
		if end >= h.lineOf(at) {
			from, to = h.lineOf(t.Range)+1, end
		}
	}
	for line := from; line < to; line++ {
		if word, offset := findShellSyntax(h.lines[line]); word != "" {
			return h.hint(line, offset, offset+len(word), "Invalid template", shellHint(word))
		}
	}
	return nil
}

// shellHint explains how to escape a shell sequence in a string.
func shellHint(word string) string {
	return fmt.Sprintf("%s is no template of novaplan's. If the guest's shell or another program is to read it, "+
		"write %s%s, here and in similar places.", word, word[:1], word)
}

// templateShellHint returns advice for the first line of a template that has an unescaped shell sequence, or "".
func templateShellHint(src []byte) string {
	for i, line := range strings.Split(string(src), "\n") {
		if first, _ := findShellSyntax(line); first != "" {
			return fmt.Sprintf("line %d: %s", i+1, strings.TrimSuffix(shellHint(first), "."))
		}
	}
	return ""
}

// findShellSyntax returns the first sequence of a line that isn't valid template syntax, and its offset.
func findShellSyntax(line string) (sequence string, offset int) {
	for i := 0; i+1 < len(line); i++ {
		if (line[i] == '$' || line[i] == '%') && line[i+1] == '{' {
			seq := bracedPrefix(line[i:])
			if isEscaped := i > 0 && line[i-1] == line[i]; !isEscaped && !isTemplate(seq) {
				return seq, i
			}
			i += len(seq) - 1
		}
	}
	return "", 0
}

// bracedPrefix returns the ${ or %{ sequence at the start of s, up to its closing brace. If the sequence is unclosed,
// it returns the first two bytes.
func bracedPrefix(s string) string {
	depth := 0
	for i, c := range s {
		switch c {
		case '{':
			depth++
		case '}':
			if depth--; depth == 0 {
				return s[:i+1]
			}
		}
	}
	return s[:2]
}

// directives are the words that a %{ of a template begins with.
var directives = []string{"if", "else", "endif", "for", "endfor"}

func isTemplate(seq string) bool {
	if seq[0] == '%' {
		word := strings.Trim(strings.TrimLeft(seq[2:], "~ \t"), "~} \t")
		word, _, _ = strings.Cut(word, " ")
		return slices.Contains(directives, word)
	}
	if len(seq) == 2 {
		return false
	}
	_, diags := hclsyntax.ParseTemplate([]byte(seq), "", hcl.InitialPos)
	return !diags.HasErrors()
}
