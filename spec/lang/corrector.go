package lang

import (
	"bytes"
	"unicode/utf8"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
)

// corrector recovers from syntax errors in a native-syntax file by parsing the text that the user evidently intended.
// It silently fixes invisible characters, such as a no-break space from a web page. It reports visible mistakes with
// advice and corrects them in memory only, so that one mistake neither hides other errors nor causes spurious ones.
//
// No correction changes the number of lines, so positions in the two texts are matched by line.
type corrector struct {
	name        string
	lim         Limits
	text        [][]byte // the lines for snippets: as written, except for invisible characters
	corrected   [][]byte // the corrected lines, which are parsed
	corrections []correction
	explained   map[int]bool // lines whose mistakes have been reported
	stuck       bool         // a mistake makes the rest of the file uninterpretable
	// noVariables is set if the text isn't a spec, so that advice must not suggest variables.
	noVariables bool

	file     *hcl.File       // the corrected file; nil if a partial result would mislead
	diags    hcl.Diagnostics // the file's diagnostics, without those that a correction explains
	complete bool            // file covers the whole source

	textStarts, correctedStarts []int // the offsets of the lines in text and in corrected
	reported                    map[*hcl.Diagnostic]bool
}

// correction describes a mistake that the corrector recognised.
type correction struct {
	line, from, to  int // zero-based line, and byte offsets within it
	summary, detail string
}

// These limits bound the work spent on a file with syntax errors: the number of passes, and the bytes parsed over all
// passes.
const (
	maxCorrectionPasses = 40
	maxCorrectionBytes  = 64 << 20
)

// correctSyntax runs a corrector on a source that failed to parse. The file and diags are the result of that attempt.
func correctSyntax(name string, src []byte, file *hcl.File, diags hcl.Diagnostics, lim Limits) *corrector {
	cr := newCorrector(name, src, file, diags, lim)
	cr.run()
	return cr
}

func newCorrector(name string, src []byte, file *hcl.File, diags hcl.Diagnostics, lim Limits) *corrector {
	cr := &corrector{name: name, lim: lim, file: file, diags: diags, explained: map[int]bool{}}
	cr.text = bytes.Split(bytes.TrimRight(src, "\x1a"), []byte("\n")) // DOS ends a text file with Ctrl-Z.
	if last := len(cr.text) - 1; len(cr.text[last]) > 0 {
		cr.text = append(cr.text, nil) // A heredoc's end marker needs a final newline.
	}
	cr.corrected = append([][]byte(nil), cr.text...)
	return cr
}

func (cr *corrector) run() {
	cr.correctConflicts()
	for range min(maxCorrectionPasses, 2+maxCorrectionBytes/(len(cr.source())+1)) {
		if !cr.runPass() {
			break
		}
	}
	cr.buildDiagnostics()
}

// runPass parses the corrected text. It returns true if it made a further correction, so that another pass is needed.
func (cr *corrector) runPass() bool {
	src := bytes.Join(cr.corrected, []byte("\n"))
	tokens, _ := hclsyntax.LexConfig(src, cr.name, hcl.InitialPos)
	if scanTokens(tokens, cr.lim) != nil {
		return false // The corrected text may nest too deeply for the parser.
	}
	if cr.correctHeredocStart(tokens) || !cr.stuck && cr.correctCharacters(tokens) {
		return true
	}
	if cr.stuck {
		return false
	}
	cr.file, cr.diags = hclsyntax.ParseConfig(src, cr.name, hcl.InitialPos)
	return cr.diags.HasErrors() && cr.correctParseErrors(tokens)
}

// source returns the text to show.
func (cr *corrector) source() []byte { return bytes.Join(cr.text, []byte("\n")) }

// correctSilently replaces a line without reporting a mistake.
func (cr *corrector) correctSilently(line int, now []byte) {
	if bytes.Equal(cr.text[line], cr.corrected[line]) {
		cr.text[line] = now
	}
	cr.corrected[line] = now
}

// correct reports a mistake in the bytes [from, to) of a line, and replaces the line by now for parsing.
func (cr *corrector) correct(line, from, to int, now []byte, summary, detail string) {
	if !bytes.Equal(cr.text[line], cr.corrected[line]) {
		// The line was corrected before, so the offsets don't match the original.
		from, to = 0, len(cr.text[line])
	}
	if len(cr.corrections) == 0 || cr.corrections[len(cr.corrections)-1].line != line ||
		cr.corrections[len(cr.corrections)-1].detail != detail {
		cr.corrections = append(cr.corrections,
			correction{line: line, from: from, to: to, summary: summary, detail: detail})
	}
	cr.explained[line] = true
	cr.corrected[line] = now
}

// buildDiagnostics builds the final diagnostics, with positions in the text as written.
func (cr *corrector) buildDiagnostics() {
	cr.textStarts, cr.correctedStarts = lineStarts(cr.text), lineStarts(cr.corrected)
	cr.complete = !cr.stuck && !cr.diags.HasErrors()
	var out hcl.Diagnostics
	for _, s := range cr.corrections {
		out = append(out, s.diagnostic(cr))
	}
	if cr.stuck {
		cr.file = nil
	} else {
		out = append(out, cr.relocate(cr.diags)...)
	}
	cr.diags, cr.reported = out, map[*hcl.Diagnostic]bool{}
	for _, d := range out {
		cr.reported[d] = true
	}
}

func (s correction) diagnostic(cr *corrector) *hcl.Diagnostic {
	line := cr.text[s.line]
	from, to := min(s.from, len(line)), min(max(s.to, s.from+1), len(line))
	from += len(line[from:to]) - len(bytes.TrimLeft(line[from:to], " \t"))
	at := func(col int) hcl.Pos {
		return hcl.Pos{Line: s.line + 1, Column: utf8.RuneCount(line[:col]) + 1, Byte: cr.textStarts[s.line] + col}
	}
	return &hcl.Diagnostic{Severity: hcl.DiagError, Summary: s.summary, Detail: s.detail,
		Subject: &hcl.Range{Filename: cr.name, Start: at(from), End: at(to)}}
}

// relocate maps diagnostics from the corrected text to the text as written, and drops those on lines that are already
// explained. The corrector's own diagnostics and those of other files pass unchanged.
func (cr *corrector) relocate(diags hcl.Diagnostics) hcl.Diagnostics {
	if len(cr.corrections) == 0 {
		return diags
	}
	var out hcl.Diagnostics
	for _, d := range diags {
		switch {
		case cr.reported[d] || d.Subject == nil || d.Subject.Filename != cr.name:
			out = append(out, d)
		case !cr.explained[d.Subject.Start.Line-1]:
			moved := *d
			moved.Subject = &hcl.Range{
				Filename: cr.name, Start: cr.originalPos(d.Subject.Start), End: cr.originalPos(d.Subject.End),
			}
			out = append(out, &moved)
		}
	}
	return out
}

func (cr *corrector) originalPos(p hcl.Pos) hcl.Pos {
	if i := p.Line - 1; i >= 0 && i < len(cr.textStarts) {
		p.Byte = cr.textStarts[i] + min(max(p.Byte-cr.correctedStarts[i], 0), len(cr.text[i]))
	}
	return p
}

func lineStarts(lines [][]byte) []int {
	starts := make([]int, len(lines))
	for i, at := 0, 0; i < len(lines); i++ {
		starts[i] = at
		at += len(lines[i]) + 1
	}
	return starts
}
