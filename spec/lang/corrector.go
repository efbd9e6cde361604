package lang

import (
	"bytes"
	"unicode/utf8"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
)

// mender reads a native-syntax file with mistakes as it was surely meant. What nobody sees, such as a no-break space
// from a web page, is put right without a word. What somebody typed is named with what to write instead, and corrected
// for this reading only, so that one slip doesn't hide the other mistakes of the file, or bring up others that aren't
// there.
//
// No correction changes the number of lines: that is how places in the two texts are matched.
type mender struct {
	name  string
	lim   Limits
	text  [][]byte // lines as they are shown: as written, but for what nobody sees
	meant [][]byte // lines as they are parsed
	slips []slip
	named map[int]bool // lines whose mistakes have been explained
	stuck bool         // what follows can't be told from what a slip spoiled
	// noVariables: the text is no spec, and has none.
	noVariables bool

	file  *hcl.File       // what is meant; nil when what can be read of it would mislead
	diags hcl.Diagnostics // of file, without those that slips explain
	whole bool            // file holds all of the source

	shown, parsed []int // where the lines of text and of meant start
	told          map[*hcl.Diagnostic]bool
}

// slip is a mistake that was understood.
type slip struct {
	line, from, to  int // line from 0, bytes in its text
	summary, detail string
}

// The work that goes into a file with mistakes is bounded: it is read at most so often, and fewer times when it is
// large.
const (
	mostReadings    = 40
	bytesForMending = 64 << 20
)

// mend is given a source that didn't parse, and what its parser made of it.
func mend(name string, src []byte, file *hcl.File, diags hcl.Diagnostics, lim Limits) *mender {
	m := newMender(name, src, file, diags, lim)
	m.mend()
	return m
}

func newMender(name string, src []byte, file *hcl.File, diags hcl.Diagnostics, lim Limits) *mender {
	m := &mender{name: name, lim: lim, file: file, diags: diags, named: map[int]bool{}}
	m.text = bytes.Split(bytes.TrimRight(src, "\x1a"), []byte("\n")) // DOS ends a text so
	if last := len(m.text) - 1; len(m.text[last]) > 0 {
		m.text = append(m.text, nil) // the end marker of a heredoc wants its line end
	}
	m.meant = append([][]byte(nil), m.text...)
	return m
}

func (m *mender) mend() {
	m.conflicts()
	for range min(mostReadings, 2+bytesForMending/(len(m.source())+1)) {
		if !m.once() {
			break
		}
	}
	m.conclude()
}

// once reads what is meant. It reports true when something was corrected, so that it has to be read again.
func (m *mender) once() bool {
	src := bytes.Join(m.meant, []byte("\n"))
	tokens, _ := hclsyntax.LexConfig(src, m.name, hcl.InitialPos)
	if scanTokens(tokens, m.lim) != nil {
		return false // it may nest deeper, read so, than a parser can take
	}
	if m.heredocStart(tokens) || !m.stuck && m.characters(tokens) {
		return true
	}
	if m.stuck {
		return false
	}
	m.file, m.diags = hclsyntax.ParseConfig(src, m.name, hcl.InitialPos)
	return m.diags.HasErrors() && m.explain(tokens)
}

// source returns the text to show.
func (m *mender) source() []byte { return bytes.Join(m.text, []byte("\n")) }

// tidy puts a line right without a word.
func (m *mender) tidy(line int, now []byte) {
	if bytes.Equal(m.text[line], m.meant[line]) {
		m.text[line] = now
	}
	m.meant[line] = now
}

// correct explains the bytes from to to of a line, and reads the line as now.
func (m *mender) correct(line, from, to int, now []byte, summary, detail string) {
	if !bytes.Equal(m.text[line], m.meant[line]) { // a second slip: the bytes are those of what is meant
		from, to = 0, len(m.text[line])
	}
	if len(m.slips) == 0 || m.slips[len(m.slips)-1].line != line || m.slips[len(m.slips)-1].detail != detail {
		m.slips = append(m.slips, slip{line: line, from: from, to: to, summary: summary, detail: detail})
	}
	m.named[line] = true
	m.meant[line] = now
}

// conclude puts diagnostics where they are in the text that is shown.
func (m *mender) conclude() {
	m.shown, m.parsed = lineStarts(m.text), lineStarts(m.meant)
	m.whole = !m.stuck && !m.diags.HasErrors()
	var out hcl.Diagnostics
	for _, s := range m.slips {
		out = append(out, s.diagnostic(m))
	}
	if m.stuck {
		m.file = nil
	} else {
		out = append(out, m.relocate(m.diags)...)
	}
	m.diags, m.told = out, map[*hcl.Diagnostic]bool{}
	for _, d := range out {
		m.told[d] = true
	}
}

func (s slip) diagnostic(m *mender) *hcl.Diagnostic {
	line := m.text[s.line]
	from, to := min(s.from, len(line)), min(max(s.to, s.from+1), len(line))
	from += len(line[from:to]) - len(bytes.TrimLeft(line[from:to], " \t"))
	at := func(col int) hcl.Pos {
		return hcl.Pos{Line: s.line + 1, Column: utf8.RuneCount(line[:col]) + 1, Byte: m.shown[s.line] + col}
	}
	return &hcl.Diagnostic{Severity: hcl.DiagError, Summary: s.summary, Detail: s.detail,
		Subject: &hcl.Range{Filename: m.name, Start: at(from), End: at(to)}}
}

// relocate moves diagnostics of what was meant to where they are in the text that is shown, and drops those of lines
// that were explained. It may be called with diagnostics that it returned before, and with those of other files.
func (m *mender) relocate(diags hcl.Diagnostics) hcl.Diagnostics {
	if len(m.slips) == 0 {
		return diags
	}
	var out hcl.Diagnostics
	for _, d := range diags {
		switch {
		case m.told[d] || d.Subject == nil || d.Subject.Filename != m.name:
			out = append(out, d)
		case !m.named[d.Subject.Start.Line-1]:
			moved := *d
			moved.Subject = &hcl.Range{Filename: m.name, Start: m.move(d.Subject.Start), End: m.move(d.Subject.End)}
			out = append(out, &moved)
		}
	}
	return out
}

func (m *mender) move(p hcl.Pos) hcl.Pos {
	if i := p.Line - 1; i >= 0 && i < len(m.shown) {
		p.Byte = m.shown[i] + min(max(p.Byte-m.parsed[i], 0), len(m.text[i]))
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
