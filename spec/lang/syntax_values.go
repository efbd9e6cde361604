package lang

import (
	"fmt"
	"net/netip"
	"strings"
	"sync"

	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hcltext"
)

// assignmentPattern splits a line that assigns an argument, in HCL's or another language's syntax.
var assignmentPattern = lazy.Regexp(`^(\s*)("?)([\pL_][\pL\pN_-]*)("?)(\s*)(:=|=>|==|=|:)\s*(\S.*?)?\s*$`)

// explainAssignment explains an assignment that is written in another language's syntax.
func (h *hinter) explainAssignment(line int, d *hcl.Diagnostic) *hcl.Diagnostic {
	s := h.lines[line]
	parts := assignmentPattern().FindStringSubmatchIndex(s)
	if parts == nil || parts[14] < 0 {
		return nil
	}
	part := func(i int) string { return s[parts[2*i]:parts[2*i+1]] }
	name, sign, value, at := part(3), part(6), part(7), parts[14]
	switch {
	case d.Summary == "Argument or block definition required" && sign != "=", d.Summary == "Invalid argument name":
		detail := fmt.Sprintf("An argument is set with an equals sign: write %s = ...", name)
		if part(2) != "" && sign == "=" {
			detail = fmt.Sprintf("The name of an argument has no quotes: write %s = ...", name)
		}
		return h.hint(line, parts[4], parts[13], "Invalid argument", detail)
	case sign != "=":
		return nil
	case strings.HasSuffix(value, ";"), strings.HasSuffix(value, ",") && d.Summary == "Unexpected comma after argument":
		return h.hint(line, parts[15]-1, parts[15], "Invalid argument",
			fmt.Sprintf("An argument ends with its line: leave the %q out.", value[len(value)-1:]))
	}
	value, hasComma := strings.CutSuffix(value, ",")
	hint := h.explainValue(line, at, name, strings.TrimSpace(value))
	if hint != nil && hasComma {
		hint.Detail += ` Leave the "," out.`
	}
	return hint
}

var shellVariablePattern = lazy.Regexp(`^\$\{?([A-Za-z_][\w.]*)\}?$`)

// explainValue explains a value that lacks quotes, has digit separators or is a shell variable.
func (h *hinter) explainValue(line, at int, argument, value string) *hcl.Diagnostic {
	if v := shellVariablePattern().FindStringSubmatch(value); v != nil {
		detail := fmt.Sprintf("Variables of the environment aren't read. Declare variable %q, write var.%s, "+
			"and give it its value with NOVAPLAN_VAR_%s.", v[1], v[1], v[1])
		if h.noVariables {
			detail = "Variables of the environment aren't read. Write the value itself, in quotes."
		}
		if strings.Contains(v[1], ".") {
			detail = fmt.Sprintf("${ } belongs into a text in quotes. Here write %s.", v[1])
		}
		return h.hint(line, at, at+len(value), "Invalid value", detail)
	}
	plain := value
	if i := strings.Index(plain, " #"); i > 0 {
		plain = strings.TrimSpace(plain[:i])
	}
	if right := normalizeNumber(plain); right != "" {
		return h.hint(line, at, at+len(plain), "Invalid number",
			fmt.Sprintf("Write %s: nothing stands between the digits of a number, and a point before its decimals.",
				right))
	}
	if needsQuotes(plain) || phrasePattern().MatchString(plain) || suggestSize(plain) != "" {
		return h.hint(line, at, at+len(plain), "Value without quotes", unquotedValueHint(argument, plain))
	}
	for _, span := range wordPattern().FindAllStringIndex(value, -1) {
		if word := value[span[0]:span[1]]; word[0] != '"' && needsQuotes(word) {
			return h.hint(line, at+span[0], at+span[1], "Value without quotes", unquotedValueHint(argument, word))
		}
	}
	return nil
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

// argumentTypes maps argument names to their documented types. A name whose type differs between blocks maps to "".
var argumentTypes = sync.OnceValue(func() map[string]string {
	types := map[string]string{}
	var add func(s *schema)
	add = func(s *schema) {
		for _, f := range s.fields {
			if old, known := types[f.name]; known && old != f.typ {
				types[f.name] = ""
				continue
			}
			types[f.name] = f.typ
		}
		for _, b := range s.blocks {
			add(b.schema)
		}
	}
	for _, k := range allKinds() {
		add(k.schema())
	}
	return types
})

var argumentNamePattern = lazy.Regexp(`([\pL_][\pL\pN_-]*)\s*=[^=]*$`)

// argumentOf returns the name of the argument being assigned at the end of a line prefix, or "".
func argumentOf(before string) string {
	if parts := argumentNamePattern().FindStringSubmatch(before); parts != nil {
		return parts[1]
	}
	return ""
}

// unquotedValueHint advises how to write an unquoted value. Depending on the argument's type, it suggests a reference,
// a duration, a size or a string.
func unquotedValueHint(argument, text string) string {
	typ := argumentTypes()[argument]
	if addr := intendedReference(typ, text); addr != "" {
		return fmt.Sprintf("Write %s.", addr)
	}
	var err error
	switch usual := suggestUnit(text); {
	case typ == "duration":
		if usual = text; suggestDuration(text) != "" {
			usual = suggestDuration(text)
		}
		_, err = parseDuration(usual)
		text = usual
	case strings.HasPrefix(typ, "size"):
		if usual = text; suggestSize(text) != "" {
			usual = suggestSize(text)
		}
		_, err = parseSize(usual, 1)
		text = usual
	default:
		text = usual
	}
	if err != nil {
		return strings.ToUpper(err.Error()[:1]) + err.Error()[1:] + "."
	}
	return fmt.Sprintf("Write it in quotes: %s.", hcltext.Quote(text))
}

// intendedReference returns the address that text stands for if typ is a reference type, and "" otherwise. For a
// flavor, both "small" and "flavor small" yield flavor.small.
func intendedReference(typ, text string) spec.Address {
	kind := referenceKindPattern().FindStringSubmatch(typ)
	if kind == nil {
		return ""
	}
	for _, lead := range []string{" ", "."} {
		text = strings.TrimPrefix(text, kind[1]+lead)
	}
	return spec.NewAddress(kind[1], text)
}
