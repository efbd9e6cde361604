package lang

import (
	"bytes"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
)

// explain goes through what the parser complained about, and corrects what it understands. It reports false when that
// is nothing.
func (m *mender) explain(tokens hclsyntax.Tokens) bool {
	changed := false
	for _, d := range m.diags {
		if d.Subject == nil || m.stuck {
			continue
		}
		line := d.Subject.Start.Line - 1
		if line < 0 || line >= len(m.meant) {
			continue
		}
		if d.Summary == "Unterminated template string" && openHeredoc(tokens) != nil {
			// What was corrected may have hidden the end: in a shell's ${#list}, # makes a comment of the closing
			// brace.
			return changed || m.heredocEnd(openHeredoc(tokens))
		}
		if d.Summary == "Invalid escape sequence" {
			d.Detail += " A backslash itself is written \\\\; in a path use /."
			continue
		}
		changed = m.shellText(tokens, d) || m.statement(line, d) || changed
	}
	return changed
}

// openHeredoc returns the start of the heredoc that has no end; nil when each has one.
func openHeredoc(tokens hclsyntax.Tokens) *hclsyntax.Token {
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

var partOfWord = regexp.MustCompile(`^[\pL\pN_-]`)

func markerOf(start *hclsyntax.Token) string {
	return strings.TrimSpace(strings.TrimPrefix(strings.TrimPrefix(string(start.Bytes), "<<"), "-"))
}

// likeMarker tells a line that was probably meant as the end marker: eot for EOT, or EOF.
func likeMarker(word, marker string) bool {
	return strings.EqualFold(word, marker) ||
		len(word) == 3 && strings.HasPrefix(word, "EO") && strings.HasPrefix(marker, "EO")
}

// heredocEnd looks for the line that was meant as the end of a heredoc.
func (m *mender) heredocEnd(start *hclsyntax.Token) bool {
	marker, first := markerOf(start), start.Range.Start.Line-1
	for line := first + 1; line < len(m.meant); line++ {
		word := strings.TrimSpace(string(m.meant[line]))
		if word == marker { // the end is right, so something above it was left open
			return m.shellText(hclsyntax.Tokens{*start}, &hcl.Diagnostic{Subject: &start.Range})
		}
		tail, ok := strings.CutPrefix(word, marker)
		if !ok || partOfWord.MatchString(tail) {
			if !likeMarker(word, marker) ||
				bytes.Contains(bytes.Join(m.meant[first+1:line], []byte("\n")), []byte(word)) {
				continue // it may end a heredoc of the shell's own
			}
			m.correct(line, 0, len(m.text[line]), []byte(marker), "Heredoc not ended",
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
			m.correct(line, 0, len(m.text[line]), m.meant[line], "Heredoc not ended", detail)
			m.stuck = true
			return false
		}
		m.correct(line, 0, len(m.text[line]), []byte(marker), "Heredoc not ended", detail)
		return true
	}
	m.correct(first, 0, len(m.text[first]), m.meant[first], "Heredoc not ended",
		fmt.Sprintf("The text that begins here has no end: a line with %s and nothing else.", marker))
	m.stuck = true
	return false
}

// shellText corrects what is a shell's, curl's or printf's in a text, and no template. All of a heredoc is gone through
// at once.
func (m *mender) shellText(tokens hclsyntax.Tokens, d *hcl.Diagnostic) bool {
	from, to := d.Subject.Start.Line-1, d.Subject.Start.Line
	for i := range tokens {
		t := &tokens[i]
		if t.Type != hclsyntax.TokenOHeredoc || t.Range.Start.Byte > d.Subject.Start.Byte {
			continue
		}
		marker, end := markerOf(t), t.Range.Start.Line
		for end < len(m.meant) && string(bytes.TrimSpace(m.meant[end])) != marker {
			end++
		}
		if end >= d.Subject.Start.Line-1 {
			from, to = t.Range.Start.Line, end
		}
	}
	changed, first := false, ""
	for line := from; line < to && line < len(m.meant); line++ {
		now, word, at := withoutShell(string(m.meant[line]))
		if word == "" {
			continue
		}
		if changed = true; first == "" {
			first = word
			m.correct(line, at, at+len(word), []byte(now), "Invalid template", shellHint(word))
			continue
		}
		m.meant[line], m.named[line] = []byte(now), true
	}
	return changed
}

// shellHint says how to write something of a shell's in a text.
func shellHint(word string) string {
	return fmt.Sprintf("%s is no template of novaplan's. If the guest's shell or another program is to read it, "+
		"write %s%s, here and wherever the text has the like.", word, word[:1], word)
}

// shellSlip finds the first line of a template that holds something of a shell's, and says how to write it.
func shellSlip(src []byte) string {
	for i, line := range strings.Split(string(src), "\n") {
		if _, first, _ := withoutShell(line); first != "" {
			return fmt.Sprintf("line %d: %s", i+1, strings.TrimSuffix(shellHint(first), "."))
		}
	}
	return ""
}

// withoutShell doubles the $ or % of what looks like a template and is none. It returns the first such thing and where
// it is.
func withoutShell(line string) (now, first string, at int) {
	var out strings.Builder
	for i := 0; i < len(line); {
		if i+1 < len(line) && (line[i] == '$' || line[i] == '%') && line[i+1] == '{' {
			seq := braced(line[i:])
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

// braced returns what begins with ${ or %{ up to its closing brace, or only these two when it has none in the line.
func braced(s string) string {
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

// setting takes apart a line that gives an argument its value.
var setting = regexp.MustCompile(`^(\s*)("?)([\pL_][\pL\pN_-]*)("?)(\s*)(:=|=>|==|=|:)\s*(\S.*?)?\s*$`)

// statement corrects a line in which an argument is set, as people write that elsewhere.
func (m *mender) statement(line int, d *hcl.Diagnostic) bool {
	s := string(m.meant[line])
	parts := setting.FindStringSubmatchIndex(s)
	if parts == nil || parts[14] < 0 {
		return false
	}
	part := func(i int) string { return s[parts[2*i]:parts[2*i+1]] }
	name, sign, value, at := part(3), part(6), part(7), parts[14]
	now := func(value string) []byte { return []byte(part(1) + name + " = " + value) }
	switch {
	case d.Summary == "Argument or block definition required" && sign != "=", d.Summary == "Invalid argument name":
		what := fmt.Sprintf("An argument is set with an equals sign: write %s = ...", name)
		if part(2) != "" && sign == "=" {
			what = fmt.Sprintf("The name of an argument has no quotes: write %s = ...", name)
		}
		m.correct(line, parts[4], parts[13], now(value), "Invalid argument", what)
		return true
	case sign != "=":
		return false
	case strings.HasSuffix(value, ",") || strings.HasSuffix(value, ";"):
		if d.Summary != "Unexpected comma after argument" && !strings.HasSuffix(value, ";") {
			if !m.value(line, at, name, strings.TrimSpace(value[:len(value)-1]), now) {
				return false
			}
			m.slips[len(m.slips)-1].detail += ` Leave the "," out.`
			return true
		}
		m.correct(line, parts[15]-1, parts[15], now(value[:len(value)-1]), "Invalid argument",
			fmt.Sprintf("An argument ends with its line: leave the %q out.", value[len(value)-1:]))
		return true
	}
	return m.value(line, at, name, value, now)
}

var shellVariable = regexp.MustCompile(`^\$\{?([A-Za-z_][\w.]*)\}?$`)

// value corrects the value of an argument that should stand in quotes, or is a shell's.
func (m *mender) value(line, at int, argument, value string, now func(string) []byte) bool {
	if v := shellVariable.FindStringSubmatch(value); v != nil {
		detail := fmt.Sprintf("Variables of the environment aren't read. Declare variable %q, write var.%s, "+
			"and give it its value with NOVAPLAN_VAR_%s.", v[1], v[1], v[1])
		if m.noVariables {
			detail = "Variables of the environment aren't read. Write the value itself, in quotes."
		}
		if strings.Contains(v[1], ".") {
			detail = fmt.Sprintf("${ } belongs into a text in quotes. Here write %s.", v[1])
		}
		m.correct(line, at, at+len(value), now(`""`), "Invalid value", detail)
		return true
	}
	plain := value
	if i := strings.Index(plain, " #"); i > 0 {
		plain = strings.TrimSpace(plain[:i])
	}
	if right := withoutGroups(plain); right != "" {
		m.correct(line, at, at+len(plain), now(right), "Invalid number",
			fmt.Sprintf("Write %s: nothing stands between the digits of a number, and a point before its decimals.",
				right))
		return true
	}
	if rawText(plain) || phrase.MatchString(plain) || usualSize(plain) != "" {
		m.correct(line, at, at+len(plain), now(inQuotes(plain)), "Value without quotes", rightly(argument, plain))
		return true
	}
	first, from := "", 0
	quoted := word.ReplaceAllStringFunc(value, func(w string) string {
		if w[0] == '"' || !rawText(w) {
			return w
		}
		if first == "" {
			first, from = w, strings.Index(value, w)
		}
		return inQuotes(w)
	})
	if first == "" {
		return false
	}
	m.correct(line, at+from, at+from+len(first), now(quoted), "Value without quotes", rightly(argument, first))
	return true
}

var (
	grouped    = regexp.MustCompile(`^\d{1,3}(?:[ ,'_\x{a0}\x{202f}]\d{3})+$`)
	decimals   = regexp.MustCompile(`^(\d+),(\d{1,2})$`)
	groupMarks = regexp.MustCompile(`\D`)
)

// withoutGroups returns a number as the language writes it that somebody wrote as people do: 4096 for 4,096, and 1.5
// for 1,5.
func withoutGroups(s string) string {
	if parts := decimals.FindStringSubmatch(s); parts != nil {
		return parts[1] + "." + parts[2]
	}
	if grouped.MatchString(s) {
		return groupMarks.ReplaceAllString(s, "")
	}
	return ""
}

// word is a text in quotes, or what stands between brackets and commas.
var word = regexp.MustCompile(`"(?:\\.|[^"\\])*"?|[^\s,\[\](){}"=]+`)

// phrase is several words, with nothing in it that calculates.
var phrase = regexp.MustCompile(`^[\pL][\pL\pN_.-]*( [\pL\pN_.,-]+)+$`)

var rawTexts = regexp.MustCompile(`^(?:` + strings.Join([]string{
	`\d+(?:\.\d+)? ?[A-Za-zµ]+(?: ?\d+ ?[A-Za-z]+)*`, // 4GiB, 1d12h, 5 minutes
	`[a-z][a-z0-9+.-]*://\S+`,                        // a URI
	`(?:~?/|\.\.?/|[A-Za-z]:\\)\S*`,                  // a path
	`(?:[0-9A-Fa-f]{2}:){5}[0-9A-Fa-f]{2}`,           // a MAC
	`\d+\.\d+\.\d+\S*`,                               // a version, an address with a mistake
	`sha(?:256|512):\S+`,
	`(?:ssh-|ecdsa-|sk-)\S+ [A-Za-z0-9+/=]+(?: .*)?`,
	`\d+%`,
}, "|") + `)$`)

// rawText tells what can only be meant as a text.
func rawText(s string) bool {
	if rawTexts.MatchString(s) {
		return true
	}
	_, notAddress := netip.ParseAddr(s)
	_, notPrefix := netip.ParsePrefix(s)
	return notAddress == nil || notPrefix == nil
}
