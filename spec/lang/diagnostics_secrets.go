package lang

import (
	"bytes"
	"slices"

	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/internal/lazy"
)

// A diagnostic quotes its line, and its advice may repeat a part of that line. This file keeps secrets out of both. A
// file with a mistake often can't be parsed, so most rules here read its text.

// secretName matches the names of attributes, keys and variables that hold a secret, but not those that hold its path.
const secretName = `(?i:(?:\b|_)(?:pass|pw)|passw(?:or)?d|passphrase|secret|token|community|(?:api|secret|private)_?key)`

var (
	// secretValue matches where a secret is written: after its name, in a call of sensitive, or as the path of a
	// webhook's URL. Unless it is a well-formed string in a list, the secret may reach to the end of the line.
	secretValue = lazy.Regexp(`(?:` + secretName + `(?:"?[ \t]*[=:][ \t]*|[ \t]+["'])|\bsensitive\(|` +
		`\b(?:url|webhook)[ \t]*[=:]?[ \t]*["']?https?://[^/\s]*/)("(?:[^"\\]|\\.)*"[ \t]*[,})]|.*)`)
	// computedValue matches the values that only say where a secret comes from.
	computedValue = lazy.Regexp(`^(?:"\$\{)?(?:(?:var|local|each|module)\.[\w.\[\]-]*(?:\}")?[ \t]*(?:[,})]|$)|` +
		`(?:trimspace\()?file\()`)
	secretReference = lazy.Regexp(secretName + `"?\]?$`)

	topLevelBlock = lazy.Regexp(`(?m)^[ \t]*variable[ \t]+\S+[ \t]*\{|^\w+(?:[ \t]+"[^"\n]*")*[ \t]*\{`)
	isSensitive   = lazy.Regexp(`\bsensitive"?[ \t]*[=:][ \t]*"?(?i:true)`)
	defaultValue  = lazy.Regexp(`\bdefault"?[ \t]*[=:]?[ \t]*`)
	afterDefault  = lazy.Regexp(`(?m)^[ \t]*"?(?:type|description|sensitive|nullable|validation)"?[ \t]*[=:{]`)

	// assignedName matches what precedes the value in a line of a variables file.
	assignedName = lazy.Regexp(`^[\s{]*"?[\w-]+"?[ \t]*[=:][ \t]*`)

	lettersAndDigits = lazy.Regexp(`[\pL\pN]+`)
	quotationPattern = lazy.Regexp(`"(?:[^"\\]|\\.)*"`)
)

// lineAround returns the limits of the line that has an offset. Of a very long line it returns the nearer parts.
func lineAround(file []byte, offset int) (start, end int) {
	const reach = 8 << 10
	start, end = max(0, offset-reach), min(len(file), offset+reach)
	start += bytes.LastIndexByte(file[start:offset], '\n') + 1
	if i := bytes.IndexByte(file[offset:end], '\n'); i >= 0 {
		end = offset + i
	}
	return start, end
}

// secretSpans returns the parts of a file that are secrets, within the line that has an offset.
func secretSpans(file []byte, offset int) (spans [][2]int) {
	start, end := lineAround(file, offset)
	line := bytes.TrimRight(file[start:end], " \t\r")
	for from := 0; from < len(line); {
		at := secretValue().FindSubmatchIndex(line[from:])
		if at == nil {
			break
		}
		first, last := from+at[2], from+at[3]
		if from = first; !computedValue().Match(line[first:]) {
			spans, from = append(spans, [2]int{start + first, start + last}), last
		}
	}
	if from, to := sensitiveDefault(file, offset); from < end && to > start {
		spans = append(spans, [2]int{max(from, start), min(to, end)})
	}
	return spans
}

// sensitiveDefault returns where the default is written, if the block around an offset is a sensitive variable. In
// JSON, which has no headers of blocks, it returns the first default in the offset's line, or else the last before it.
func sensitiveDefault(file []byte, offset int) (from, to int) {
	const reach = 8 << 10
	from, to = max(0, offset-reach), min(len(file), offset+reach)
	if !bytes.Contains(file[from:to], []byte("sensitive")) {
		return 0, 0
	}
	base := from
	for _, at := range topLevelBlock().FindAllIndex(file[from:to], -1) {
		if base+at[0] > offset {
			to = base + at[0]
			break
		}
		from = base + at[0]
	}
	if !isSensitive().Match(file[from:to]) {
		return 0, 0
	}
	start, end := lineAround(file, offset)
	value := -1
	for _, at := range defaultValue().FindAllIndex(file[from:min(to, end)], -1) {
		if value < start {
			value = from + at[1]
		}
	}
	if value < 0 {
		return 0, 0
	}
	if _, next := lineAround(file, value); next < to {
		if at := afterDefault().FindIndex(file[next:to]); at != nil {
			to = next + at[0]
		}
	}
	return value, to
}

// maskSpans overwrites the secrets in code, which begins at an offset of its file. Punctuation at their ends stays.
func maskSpans(code []byte, start int, spans [][2]int) []byte {
	code = bytes.Clone(code)
	for _, span := range spans {
		if from, to := max(span[0]-start, 0), min(span[1]-start, len(code)); from < to {
			secret := bytes.TrimRight(bytes.TrimLeft(code[from:to], ` "`), ` ",})`)
			copy(secret, bytes.Repeat([]byte("*"), len(secret)))
		}
	}
	return code
}

// detailOf returns the detail of a diagnostic without secrets.
func detailOf(d *hcl.Diagnostic, files map[string]*hcl.File) string {
	detail := maskText(d.Detail)
	if file := sourceOfSubject(d, files); file != nil {
		for _, span := range secretSpans(file, d.Subject.Start.Byte) {
			if span[0] <= d.Subject.End.Byte {
				detail = withoutWordsOf(detail, file[span[0]:span[1]])
			}
		}
	}
	return detail
}

// sourceOfSubject returns the text of the file that a diagnostic points into, or nil.
func sourceOfSubject(d *hcl.Diagnostic, files map[string]*hcl.File) []byte {
	if d.Subject == nil {
		return nil
	}
	if f := files[d.Subject.Filename]; f != nil && d.Subject.Start.Byte >= 0 && d.Subject.Start.Byte <= len(f.Bytes) {
		return f.Bytes
	}
	return nil
}

// withoutWordsOf replaces the quotations in a text that have a word of a secret, and its longer words anywhere else.
func withoutWordsOf(text string, secret []byte) string {
	words := map[string]bool{}
	for _, one := range lettersAndDigits().FindAll(secret, -1) {
		words[string(one)] = true
	}
	text = quotationPattern().ReplaceAllStringFunc(text, func(quoted string) string {
		parts := lettersAndDigits().FindAllString(quoted, -1)
		if slices.ContainsFunc(parts, func(one string) bool { return words[one] }) {
			return `"***"`
		}
		return quoted
	})
	return lettersAndDigits().ReplaceAllStringFunc(text, func(one string) string {
		if len(one) > len("the") && words[one] {
			return "***"
		}
		return one
	})
}

// hideGivenValues keeps the diagnostics about variables files from quoting a line that may have a sensitive value.
func (ld *loader) hideGivenValues(diags hcl.Diagnostics, in *inputs) {
	for _, d := range diags {
		file := sourceOfSubject(d, ld.files)
		if file == nil || !hasKey(in.read, d.Subject.Filename) {
			continue
		}
		if at := d.Subject.Start; !ld.isPublicLine(in.read[d.Subject.Filename], at.Line) ||
			len(secretSpans(file, at.Byte)) > 0 {
			hideLine(d, file)
		}
	}
}

// isPublicLine reports whether a line of a variables file has values, and all are known not to be sensitive.
func (ld *loader) isPublicLine(attrs hcl.Attributes, line int) (public bool) {
	for name, a := range attrs {
		if a.Range.Start.Line <= line && line <= a.Range.End.Line {
			if v := ld.ev.variables[name]; v == nil || v.sensitive {
				return false
			}
			public = true
		}
	}
	return public
}

// hideLine makes a diagnostic about a variables file show no value of its line.
func hideLine(d *hcl.Diagnostic, file []byte) {
	if d.Extra == (withoutSnippet{}) { // Its author has chosen what it says.
		return
	}
	start, end := lineAround(file, d.Subject.Start.Byte)
	line := file[start:max(end, min(d.Subject.End.Byte, len(file)))]
	d.Detail, d.Extra = withoutWordsOf(d.Detail, line[len(assignedName().Find(line)):]), withoutSnippet{}
}
