package lsp

import (
	"bytes"
	"slices"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/json"
	"go.lsp.dev/protocol"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/spec/lang"
)

// source is one version of a file's text. Its ranges have the file's absolute path as their name.
type source struct {
	path  string
	text  []byte // without a byte-order mark, and with \n between lines
	mark  uint32 // 1 if the editor counts a byte-order mark in the first line
	lines []int  // the offset of each line

	parsed *hcl.File // the result of file
}

func newSource(path, text string) *source {
	s := &source{path: path, lines: []int{0}}
	if rest, marked := strings.CutPrefix(text, "\ufeff"); marked {
		text, s.mark = rest, 1
	}
	s.text = []byte(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text))
	for i, c := range s.text {
		if c == '\n' {
			s.lines = append(s.lines, i+1)
		}
	}
	return s
}

// line returns a line without its end. The first is 0.
func (s *source) line(n int) []byte {
	line, _, _ := bytes.Cut(s.text[s.lines[n]:], []byte("\n"))
	return line
}

// pos converts an editor's position, which counts UTF-16 code units, and may lie beyond its line or the text.
func (s *source) pos(p protocol.Position) hcl.Pos {
	n, units := int(p.Line), int(p.Character)
	if n >= len(s.lines) {
		n, units = len(s.lines)-1, len(s.text)+1
	}
	if n == 0 {
		units -= int(s.mark)
	}
	pos := hcl.Pos{Line: n + 1, Column: 1, Byte: s.lines[n]}
	for rest := s.line(n); len(rest) > 0 && units > 0; pos.Column++ {
		r, size := utf8.DecodeRune(rest)
		rest, units, pos.Byte = rest[size:], units-utf16.RuneLen(r), pos.Byte+size
	}
	return pos
}

// position converts an offset to an editor's position.
func (s *source) position(offset int) protocol.Position {
	offset = max(0, min(offset, len(s.text)))
	n, _ := slices.BinarySearch(s.lines, offset+1)
	p := protocol.Position{Line: uint32(n - 1)}
	for _, r := range string(s.text[s.lines[n-1]:offset]) {
		p.Character += uint32(utf16.RuneLen(r))
	}
	if p.Line == 0 {
		p.Character += s.mark
	}
	return p
}

func (s *source) span(from, to int) protocol.Range {
	return protocol.Range{Start: s.position(from), End: s.position(to)}
}

func (s *source) rangeOf(r hcl.Range) protocol.Range { return s.span(r.Start.Byte, r.End.Byte) }

// file returns as much of the syntax as can be read. Text beyond the limits counts as empty.
func (s *source) file() *hcl.File {
	if s.parsed != nil {
		return s.parsed
	}
	text := append(slices.Clip(s.text), '\n') // The cursor at the end is still inside a block that isn't closed.
	whole := hcl.Range{Filename: s.path, Start: hcl.InitialPos, End: hcl.Pos{Line: len(s.lines) + 1, Byte: len(text)}}
	body := &hclsyntax.Body{SrcRange: whole, EndRange: whole, Attributes: hclsyntax.Attributes{}}
	s.parsed = &hcl.File{Body: body, Bytes: text}
	switch {
	case !lang.WithinLimits(s.path, s.text):
	case strings.HasSuffix(s.path, ".json"):
		s.parsed, _ = json.Parse(s.text, s.path)
	case isVariables(s.path):
		part, _ := s.parse(text, hcl.InitialPos)
		body.Attributes = part.Attributes
	default:
		body.Blocks = s.parseBlocks(text)
	}
	return s.parsed
}

// body returns the syntax of a file that isn't JSON, or nil.
func (s *source) body() *hclsyntax.Body {
	body, _ := s.file().Body.(*hclsyntax.Body)
	return body
}

// parse returns what can be read of a part of the file, and whether that is all of it.
func (s *source) parse(part []byte, start hcl.Pos) (body *hclsyntax.Body, whole bool) {
	if !lang.WithinLimits(s.path, part) {
		return &hclsyntax.Body{}, false
	}
	f, diags := hclsyntax.ParseConfig(part, s.path, start)
	return f.Body.(*hclsyntax.Body), !diags.HasErrors()
}

// parseBlocks parses the top-level blocks one by one, so that a mistake in one doesn't swallow those below.
func (s *source) parseBlocks(text []byte) (blocks hclsyntax.Blocks) {
	cutWrongly := false
	for first := 0; first < len(s.lines); {
		next := s.nextHeader(first)
		part := text[s.lines[first]:]
		if next < len(s.lines) {
			part = text[s.lines[first]:s.lines[next]]
		}
		body, whole := s.parse(part, hcl.Pos{Line: first + 1, Column: 1, Byte: s.lines[first]})
		blocks, first = append(blocks, body.Blocks...), next
		cutWrongly = cutWrongly || !whole && (bytes.Contains(part, []byte("<<")) || bytes.Contains(part, []byte("/*")))
	}
	if cutWrongly { // What looked like a header may be in a heredoc or a comment.
		if body, whole := s.parse(text, hcl.InitialPos); whole {
			return body.Blocks
		}
	}
	return blocks
}

var blockHeader = lazy.Regexp(`^([a-z_]+)( +"[^"]*")* *\{`)

func (s *source) isHeader(line int) bool {
	m := blockHeader().FindSubmatch(s.line(line))
	return m != nil && language().blocks[string(m[1])] != nil
}

// nextHeader returns the first line after the given one that begins a top-level block, or else the number of lines.
func (s *source) nextHeader(line int) int {
	for line++; line < len(s.lines) && !s.isHeader(line); {
		line++
	}
	return line
}

// blockAround returns the text from the header above a line to the next one.
func (s *source) blockAround(line int) (start int, text []byte) {
	end := len(s.text)
	if next := s.nextHeader(line); next < len(s.lines) {
		end = s.lines[next]
	}
	for line > 0 && !s.isHeader(line) {
		line--
	}
	return s.lines[line], s.text[s.lines[line]:end]
}

// finishedAt returns the text as it might be once the user has finished the line of the cursor: a name follows a dot or
// an equals sign at the cursor, and the line's quotes and brackets are closed. The text before the cursor stays
// the same.
func (s *source) finishedAt(pos hcl.Pos) *source {
	line := s.line(pos.Line - 1)
	end := s.lines[pos.Line-1] + len(line)
	name := ""
	if bytes.HasSuffix(s.text[:pos.Byte], []byte(".")) && wordAfter(s.text, pos.Byte) == "" {
		name = "x"
	}
	closing := ""
	if _, block := s.blockAround(pos.Line - 1); len(unclosed(block)) > 0 {
		closing = closersOf(line)
	}
	if bytes.HasSuffix(bytes.TrimRight(s.text[:pos.Byte], " \t"), []byte("=")) &&
		strings.HasPrefix(strings.TrimLeft(string(s.text[pos.Byte:end])+closing, " \t"), "}") {
		name = "x" // Without a value, the parser drops a block on one line.
	}
	if name+closing == "" {
		return s
	}
	return newSource(s.path, string(s.text[:pos.Byte])+name+string(s.text[pos.Byte:end])+closing+string(s.text[end:]))
}

// closers maps the tokens that open something to the text that closes it.
var closers = map[hclsyntax.TokenType]string{
	hclsyntax.TokenOQuote: `"`, hclsyntax.TokenOBrack: "]", hclsyntax.TokenOParen: ")", hclsyntax.TokenOBrace: "}",
	hclsyntax.TokenTemplateInterp: "}", hclsyntax.TokenTemplateControl: "}",
}

// unclosed returns what closes the quotes and brackets that are open at the end of text, the outermost first.
func unclosed(text []byte) (open []string) {
	tokens, _ := hclsyntax.LexConfig(text, "", hcl.InitialPos)
	for _, t := range tokens {
		switch t.Type {
		case hclsyntax.TokenCQuote, hclsyntax.TokenCBrack, hclsyntax.TokenCParen, hclsyntax.TokenCBrace,
			hclsyntax.TokenTemplateSeqEnd:
			open = open[:max(0, len(open)-1)]
		default:
			if closer, opens := closers[t.Type]; opens {
				open = append(open, closer)
			}
		}
	}
	return open
}

func closersOf(line []byte) string {
	open := unclosed(line)
	slices.Reverse(open)
	return strings.Join(open, "")
}

func isWordRune(r rune) bool {
	return r == '_' || r == '-' || unicode.IsLetter(r) || unicode.IsDigit(r)
}

// wordBefore and wordAfter return the two parts of the name at an offset.
func wordBefore(text []byte, offset int) string {
	return string(text[len(bytes.TrimRightFunc(text[:offset], isWordRune)):offset])
}

func wordAfter(text []byte, offset int) string {
	return string(text[offset : len(text)-len(bytes.TrimLeftFunc(text[offset:], isWordRune))])
}
