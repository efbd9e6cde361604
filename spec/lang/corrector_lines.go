package lang

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/novaplan/novaplan/internal/lazy"
)

// correctParseErrors corrects the parser errors that it recognises, and reports whether it changed anything.
func (cr *corrector) correctParseErrors(tokens hclsyntax.Tokens) bool {
	changed := false
	for _, d := range cr.diags {
		if d.Subject == nil || cr.stuck {
			continue
		}
		line := d.Subject.Start.Line - 1
		if line < 0 || line >= len(cr.corrected) {
			continue
		}
		if d.Summary == "Unterminated template string" && findOpenHeredoc(tokens) != nil {
			// A mistake just corrected may have hidden the end marker: in a shell's ${#list}, the # comments out the
			// closing brace.
			return changed || cr.correctHeredocEnd(findOpenHeredoc(tokens))
		}
		if d.Summary == "Invalid escape sequence" {
			d.Detail += " A backslash itself is written \\\\; in a path use /."
			continue
		}
		if explainOneLineBlock(cr.corrected[line], d) {
			continue
		}
		changed = cr.correctShellSyntax(tokens, d) || cr.correctAssignment(line, d) || changed
	}
	return changed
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

// correctHeredocEnd finds and corrects the line that was meant to end a heredoc.
func (cr *corrector) correctHeredocEnd(start *hclsyntax.Token) bool {
	marker, first := markerOf(start), start.Range.Start.Line-1
	for line := first + 1; line < len(cr.corrected); line++ {
		word := strings.TrimSpace(string(cr.corrected[line]))
		if word == marker { // The marker is right, so a template sequence above it is unclosed.
			return cr.correctShellSyntax(hclsyntax.Tokens{*start}, &hcl.Diagnostic{Subject: &start.Range})
		}
		tail, ok := strings.CutPrefix(word, marker)
		if !ok || wordCharPattern().MatchString(tail) {
			if !resemblesMarker(word, marker) ||
				bytes.Contains(bytes.Join(cr.corrected[first+1:line], []byte("\n")), []byte(word)) {
				continue // The line may end a heredoc of the shell script.
			}
			cr.correct(line, 0, len(cr.text[line]), []byte(marker), "Heredoc not ended",
				fmt.Sprintf("The text that begins in line %d ends with %s: write %s here.", first+1, marker, marker))
			return true
		}
		tail = strings.TrimSpace(tail)
		detail := fmt.Sprintf("The end marker of a heredoc stands alone in its line: write %s, and nothing else.",
			marker)
		if strings.HasPrefix(tail, ")") || strings.HasPrefix(tail, "]") || strings.HasPrefix(tail, "}") ||
			strings.HasPrefix(tail, ".") {
			detail = fmt.Sprintf("The end marker of a heredoc stands alone in its line: write %s, "+
				"and %q in the next line.", marker, tail)
			cr.correct(line, 0, len(cr.text[line]), cr.corrected[line], "Heredoc not ended", detail)
			cr.stuck = true
			return false
		}
		cr.correct(line, 0, len(cr.text[line]), []byte(marker), "Heredoc not ended", detail)
		return true
	}
	cr.correct(first, 0, len(cr.text[first]), cr.corrected[first], "Heredoc not ended",
		fmt.Sprintf("The text that begins here has no end: a line with %s and nothing else.", marker))
	cr.stuck = true
	return false
}

// correctShellSyntax escapes ${ and %{ sequences that are meant for a shell, curl or printf. In a heredoc it handles
// all lines at once.
func (cr *corrector) correctShellSyntax(tokens hclsyntax.Tokens, d *hcl.Diagnostic) bool {
	from, to := d.Subject.Start.Line-1, d.Subject.Start.Line
	for i := range tokens {
		t := &tokens[i]
		if t.Type != hclsyntax.TokenOHeredoc || t.Range.Start.Byte > d.Subject.Start.Byte {
			continue
		}
		marker, end := markerOf(t), t.Range.Start.Line
		for end < len(cr.corrected) && string(bytes.TrimSpace(cr.corrected[end])) != marker {
			end++
		}
		if end >= d.Subject.Start.Line-1 {
			from, to = t.Range.Start.Line, end
		}
	}
	changed, first := false, ""
	for line := from; line < to && line < len(cr.corrected); line++ {
		now, word, at := escapeShellSyntax(string(cr.corrected[line]))
		if word == "" {
			continue
		}
		if changed = true; first == "" {
			first = word
			cr.correct(line, at, at+len(word), []byte(now), "Invalid template", shellHint(word))
			continue
		}
		cr.corrected[line], cr.explained[line] = []byte(now), true
	}
	return changed
}

// shellHint explains how to escape a shell sequence in a string.
func shellHint(word string) string {
	return fmt.Sprintf("%s is no template of novaplan's. If the guest's shell or another program is to read it, "+
		"write %s%s, here and in similar places.", word, word[:1], word)
}

// templateShellHint returns advice for the first line of a template that has an unescaped shell sequence, or "".
func templateShellHint(src []byte) string {
	for i, line := range strings.Split(string(src), "\n") {
		if _, first, _ := escapeShellSyntax(line); first != "" {
			return fmt.Sprintf("line %d: %s", i+1, strings.TrimSuffix(shellHint(first), "."))
		}
	}
	return ""
}

// escapeShellSyntax doubles the $ or % of each sequence that isn't valid template syntax. It returns the new line, the
// first such sequence and its offset.
func escapeShellSyntax(line string) (now, first string, at int) {
	var out strings.Builder
	for i := 0; i < len(line); {
		if i+1 < len(line) && (line[i] == '$' || line[i] == '%') && line[i+1] == '{' {
			seq := bracedPrefix(line[i:])
			if i > 0 && line[i-1] == line[i] || isTemplate(seq) {
				out.WriteString(seq)
				i += len(seq)
				continue
			}
			if first == "" {
				first, at = seq, i
			}
			out.WriteString(line[i:i+1] + line[i:i+2])
			i += 2
			continue
		}
		out.WriteByte(line[i])
		i++
	}
	return out.String(), first, at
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

// assignmentPattern splits a line that assigns an argument, in HCL's or another language's syntax.
var assignmentPattern = lazy.Regexp(`^(\s*)("?)([\pL_][\pL\pN_-]*)("?)(\s*)(:=|=>|==|=|:)\s*(\S.*?)?\s*$`)

// correctAssignment corrects an assignment that is written in another language's syntax.
func (cr *corrector) correctAssignment(line int, d *hcl.Diagnostic) bool {
	s := string(cr.corrected[line])
	parts := assignmentPattern().FindStringSubmatchIndex(s)
	if parts == nil || parts[14] < 0 {
		return false
	}
	part := func(i int) string { return s[parts[2*i]:parts[2*i+1]] }
	name, sign, value, at := part(3), part(6), part(7), parts[14]
	now := func(value string) []byte { return []byte(part(1) + name + " = " + value) }
	switch {
	case d.Summary == "Argument or block definition required" && sign != "=", d.Summary == "Invalid argument name":
		detail := fmt.Sprintf("An argument is set with an equals sign: write %s = ...", name)
		if part(2) != "" && sign == "=" {
			detail = fmt.Sprintf("The name of an argument has no quotes: write %s = ...", name)
		}
		cr.correct(line, parts[4], parts[13], now(value), "Invalid argument", detail)
		return true
	case sign != "=":
		return false
	case strings.HasSuffix(value, ",") || strings.HasSuffix(value, ";"):
		if d.Summary != "Unexpected comma after argument" && !strings.HasSuffix(value, ";") {
			if !cr.correctValue(line, at, name, strings.TrimSpace(value[:len(value)-1]), now) {
				return false
			}
			cr.corrections[len(cr.corrections)-1].detail += ` Leave the "," out.`
			return true
		}
		cr.correct(line, parts[15]-1, parts[15], now(value[:len(value)-1]), "Invalid argument",
			fmt.Sprintf("An argument ends with its line: leave the %q out.", value[len(value)-1:]))
		return true
	}
	return cr.correctValue(line, at, name, value, now)
}

var shellVariablePattern = lazy.Regexp(`^\$\{?([A-Za-z_][\w.]*)\}?$`)

// correctValue corrects a value that lacks quotes, has digit separators or is a shell variable.
func (cr *corrector) correctValue(line, at int, argument, value string, now func(string) []byte) bool {
	if v := shellVariablePattern().FindStringSubmatch(value); v != nil {
		detail := fmt.Sprintf("Variables of the environment aren't read. Declare variable %q, write var.%s, "+
			"and give it its value with NOVAPLAN_VAR_%s.", v[1], v[1], v[1])
		if cr.noVariables {
			detail = "Variables of the environment aren't read. Write the value itself, in quotes."
		}
		if strings.Contains(v[1], ".") {
			detail = fmt.Sprintf("${ } belongs into a text in quotes. Here write %s.", v[1])
		}
		cr.correct(line, at, at+len(value), now(`""`), "Invalid value", detail)
		return true
	}
	plain := value
	if i := strings.Index(plain, " #"); i > 0 {
		plain = strings.TrimSpace(plain[:i])
	}
	if right := normalizeNumber(plain); right != "" {
		cr.correct(line, at, at+len(plain), now(right), "Invalid number",
			fmt.Sprintf("Write %s: nothing stands between the digits of a number, and a point before its decimals.",
				right))
		return true
	}
	if needsQuotes(plain) || phrasePattern().MatchString(plain) || suggestSize(plain) != "" {
		cr.correct(line, at, at+len(plain), now(quoteHCL(plain)), "Value without quotes",
			unquotedValueHint(argument, plain))
		return true
	}
	first, from := "", 0
	quoted := wordPattern().ReplaceAllStringFunc(value, func(w string) string {
		if w[0] == '"' || !needsQuotes(w) {
			return w
		}
		if first == "" {
			first, from = w, strings.Index(value, w)
		}
		return quoteHCL(w)
	})
	if first == "" {
		return false
	}
	cr.correct(line, at+from, at+from+len(first), now(quoted), "Value without quotes",
		unquotedValueHint(argument, first))
	return true
}

var (
	groupedDigitsPattern = lazy.Regexp(`^\d{1,3}(?:[ ,'_\x{a0}\x{202f}]\d{3})+$`)
	decimalCommaPattern  = lazy.Regexp(`^(\d+),(\d{1,2})$`)
	nonDigitPattern      = lazy.Regexp(`\D`)
)

// normalizeNumber converts a number with separators to HCL: 4,096 to 4096, and 1,5 to 1.5. It returns "" for anything
// else.
func normalizeNumber(s string) string {
	if parts := decimalCommaPattern().FindStringSubmatch(s); parts != nil {
		return parts[1] + "." + parts[2]
	}
	if groupedDigitsPattern().MatchString(s) {
		return nonDigitPattern().ReplaceAllString(s, "")
	}
	return ""
}

// wordPattern matches a quoted string, or a run of characters between brackets, commas and spaces.
var wordPattern = lazy.Regexp(`"(?:\\.|[^"\\])*"?|[^\s,\[\](){}"=]+`)

// phrasePattern matches several words without an operator between them.
var phrasePattern = lazy.Regexp(`^[\pL][\pL\pN_.-]*( [\pL\pN_.,-]+)+$`)

var unquotedStringPattern = lazy.Regexp(`^(?:` +
	`\d+(?:\.\d+)? ?[A-Za-zµ]+(?: ?\d+ ?[A-Za-z]+)*|` + // 4GiB, 1d12h, 5 minutes
	`[a-z][a-z0-9+.-]*://\S+|` + // a URI
	`(?:~?/|\.\.?/|[A-Za-z]:\\)\S*|` + // a path
	`(?:[0-9A-Fa-f]{2}:){5}[0-9A-Fa-f]{2}|` + // a MAC
	`\d+\.\d+\.\d+\S*|` + // a version, or a malformed IP address
	`sha(?:256|512):\S+|` +
	`(?:ssh-|ecdsa-|sk-)\S+ [A-Za-z0-9+/=]+(?: .*)?|` +
	`\d+%)$`)

// needsQuotes reports whether the unquoted text s can only have been meant as a string.
func needsQuotes(s string) bool {
	if unquotedStringPattern().MatchString(s) {
		return true
	}
	_, notAddress := netip.ParseAddr(s)
	_, notPrefix := netip.ParsePrefix(s)
	return notAddress == nil || notPrefix == nil
}
