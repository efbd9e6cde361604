package lang

import (
	"bytes"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
)

// boundary is a position between two top-level items of a file.
type boundary struct {
	offset, line int
}

// scanner makes a fast pass over a native-syntax file before it is parsed. It tracks brackets, strings, templates,
// heredocs and comments, to enforce the limits and to find the boundaries between top-level items. On ambiguous input
// it stops and clears sure; the slower, exact scanTokens then decides, and the file is parsed as a whole.
type scanner struct {
	src        []byte
	lim        Limits
	pos        int
	line       int
	frames     []frame
	directives int // open %{if} and %{for} over all frames
	boundaries []boundary
	exceeded   *limitError
	sure       bool
}

// frame is one open bracket, string or heredoc.
type frame struct {
	kind       byte   // { ( [ as written, $ interpolation, % control, " string, < heredoc
	end        []byte // a heredoc's end marker
	ops        int
	directives int
}

// scanSource returns the item boundaries of src, the limit that it exceeds if any, and whether these results are
// reliable.
func scanSource(src []byte, lim Limits) (boundaries []boundary, exceeded *limitError, sure bool) {
	s := &scanner{src: src, lim: lim, line: 1, sure: true, frames: []frame{{}}}
	for s.pos < len(src) && s.sure && s.exceeded == nil {
		switch s.top().kind {
		case '"':
			s.scanString()
		case '<':
			s.scanHeredoc()
		default:
			s.scanCode()
		}
	}
	return s.boundaries, s.exceeded, s.sure && (s.exceeded != nil || len(s.frames) == 1)
}

func (s *scanner) top() *frame { return &s.frames[len(s.frames)-1] }

func (s *scanner) push(kind byte) {
	s.frames = append(s.frames, frame{kind: kind})
	if len(s.frames)+s.directives > s.lim.Nesting {
		s.exceeded = nestingError(s.lim, s.pos)
	}
}

func (s *scanner) pop() {
	if len(s.frames) == 1 {
		s.sure = false
		return
	}
	s.directives -= s.top().directives
	s.frames = s.frames[:len(s.frames)-1]
}

func (s *scanner) scanCode() {
	c := s.src[s.pos]
	switch c {
	case '\n':
		s.scanNewline()
	case '#':
		s.skipLineComment()
	case '/':
		s.scanSlash()
	case '"':
		s.push('"')
	case '{', '(', '[':
		s.countOperator()
		s.push(c)
	case '}':
		if k := s.top().kind; k != '{' && k != '$' && k != '%' {
			s.sure = false
			return
		}
		s.pop()
	case ')', ']':
		if k := s.top().kind; c == ')' && k != '(' || c == ']' && k != '[' {
			s.sure = false
			return
		}
		s.pop()
	case ',':
		s.top().ops = 0
	case '<':
		if s.openHeredoc() {
			return
		}
		s.countOperator()
	case '+', '-', '*', '%', '>', '=', '!', '&', '|', '?', ':', '.':
		s.countOperator()
	case '\'', '`', ';', '\\':
		s.sure = false
	default:
		s.skipPlain()
		return
	}
	s.pos++
}

// isPlainByte marks common bytes that mean nothing to the scanner, in code and in strings.
var isPlainByte = func() (plain [256]bool) {
	for _, c := range " _0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ" {
		plain[c] = true
	}
	return plain
}()

// skipPlain steps over the current byte and the plain bytes that follow it.
func (s *scanner) skipPlain() {
	src, i := s.src, s.pos+1
	for i < len(src) && isPlainByte[src[i]] {
		i++
	}
	s.pos = i
}

func (s *scanner) countOperator() {
	f := s.top()
	f.ops++
	if f.ops > s.lim.Operators {
		s.exceeded = operatorError(s.lim, s.pos)
	}
}

func (s *scanner) scanNewline() {
	s.line++
	f := s.top()
	if f.kind == 0 || f.kind == '{' {
		f.ops = 0
	}
	// A run of empty lines is one item.
	if next := s.pos + 1; f.kind == 0 &&
		!(s.pos > 0 && s.src[s.pos-1] == '\n' && next < len(s.src) && s.src[next] == '\n') {
		s.boundaries = append(s.boundaries, boundary{offset: s.pos + 1, line: s.line})
	}
}

func (s *scanner) skipLineComment() {
	i := bytes.IndexByte(s.src[s.pos:], '\n')
	if i < 0 {
		s.pos = len(s.src)
		return
	}
	s.pos += i - 1 // scanCode advances to the newline.
}

func (s *scanner) scanSlash() {
	rest := s.src[s.pos:]
	switch {
	case bytes.HasPrefix(rest, []byte("//")):
		s.skipLineComment()
	case bytes.HasPrefix(rest, []byte("/*")):
		i := bytes.Index(rest[2:], []byte("*/"))
		if i < 0 {
			s.sure = false
			return
		}
		s.line += bytes.Count(rest[:i+4], []byte("\n"))
		s.pos += i + 3
	default:
		s.countOperator()
	}
}

// openHeredoc enters a heredoc if one starts here.
func (s *scanner) openHeredoc() bool {
	rest := s.src[s.pos:]
	if !bytes.HasPrefix(rest, []byte("<<")) {
		return false
	}
	eol := bytes.IndexByte(rest, '\n')
	if eol < 0 {
		s.sure = false
		return true
	}
	end := bytes.TrimRight(bytes.TrimPrefix(rest[2:eol], []byte("-")), "\r")
	if !hclsyntax.ValidIdentifier(string(end)) {
		s.sure = false
		return true
	}
	s.push('<')
	s.top().end = end
	s.pos += eol + 1
	s.line++
	return true
}

func (s *scanner) scanHeredoc() {
	f := s.top()
	lineStart := s.pos == 0 || s.src[s.pos-1] == '\n'
	eol := bytes.IndexByte(s.src[s.pos:], '\n')
	if eol < 0 {
		s.sure = false
		return
	}
	if line := s.src[s.pos : s.pos+eol]; lineStart && bytes.Equal(bytes.TrimSpace(line), f.end) {
		s.pos += eol // the newline ends the attribute as well
		s.pop()
		return
	}
	for stop := s.pos + eol; s.pos < stop; {
		if s.scanTemplateByte() {
			return
		}
	}
	s.line++
	s.pos++
}

func (s *scanner) scanString() {
	switch s.src[s.pos] {
	case '"':
		s.pop()
		s.pos++
	case '\\':
		s.sure = s.pos+1 < len(s.src) && s.src[s.pos+1] != '\n'
		s.pos += 2
	case '\n':
		s.sure = false
	case '$', '%':
		s.scanTemplateByte()
	default:
		s.skipPlain()
	}
}

// scanTemplateByte steps over one byte of a template, or enters ${ or %{ and returns true.
func (s *scanner) scanTemplateByte() bool {
	c := s.src[s.pos]
	if c != '$' && c != '%' || s.pos+1 >= len(s.src) {
		s.pos++
		return false
	}
	switch s.src[s.pos+1] {
	case c:
		if s.pos+2 < len(s.src) && s.src[s.pos+2] == c {
			s.sure = false // $$${ could be read in two ways
		}
		s.pos += 2
		return false
	case '{':
		if c == '%' {
			s.countDirective()
		}
		s.push(c)
		s.pos += 2
		return true
	}
	s.pos++
	return false
}

// countDirective counts %{if} and %{for}, which nest without brackets.
func (s *scanner) countDirective() {
	word := bytes.TrimLeft(s.src[s.pos+2:min(len(s.src), s.pos+40)], "~ \t\r\n")
	n := 0
	switch {
	case bytes.HasPrefix(word, []byte("end")):
		n = -1
	case bytes.HasPrefix(word, []byte("if")), bytes.HasPrefix(word, []byte("for")):
		n = 1
	case len(word) < 4:
		s.sure = false
	}
	s.top().directives += n
	s.directives += n
}

// scanTokens is the exact scan, on the lexer's own tokens.
func scanTokens(tokens hclsyntax.Tokens, lim Limits) *limitError {
	type level struct {
		ops   int
		brace bool // newlines end expressions here
	}
	levels := []level{{brace: true}}
	directives := 0
	for i, t := range tokens {
		switch t.Type {
		case hclsyntax.TokenOBrace, hclsyntax.TokenOBrack, hclsyntax.TokenOParen, hclsyntax.TokenOQuote,
			hclsyntax.TokenOHeredoc, hclsyntax.TokenTemplateInterp, hclsyntax.TokenTemplateControl:
			levels[len(levels)-1].ops++
			levels = append(levels, level{brace: t.Type == hclsyntax.TokenOBrace})
			if t.Type == hclsyntax.TokenTemplateControl && i+1 < len(tokens) {
				switch string(tokens[i+1].Bytes) {
				case "if", "for":
					directives++
				}
			}
		case hclsyntax.TokenCBrace, hclsyntax.TokenCBrack, hclsyntax.TokenCParen, hclsyntax.TokenCQuote,
			hclsyntax.TokenCHeredoc, hclsyntax.TokenTemplateSeqEnd:
			if len(levels) > 1 {
				levels = levels[:len(levels)-1]
			}
			if t.Type == hclsyntax.TokenTemplateSeqEnd && i > 0 && directives > 0 {
				switch string(tokens[i-1].Bytes) {
				case "endif", "endfor":
					directives--
				}
			}
		case hclsyntax.TokenComma:
			levels[len(levels)-1].ops = 0
		case hclsyntax.TokenNewline:
			if l := &levels[len(levels)-1]; l.brace {
				l.ops = 0
			}
		case hclsyntax.TokenIdent, hclsyntax.TokenNumberLit, hclsyntax.TokenQuotedLit, hclsyntax.TokenStringLit,
			hclsyntax.TokenComment:
		default:
			levels[len(levels)-1].ops++
		}
		if len(levels)+directives > lim.Nesting {
			return nestingError(lim, t.Range.Start.Byte)
		}
		if levels[len(levels)-1].ops > lim.Operators {
			return operatorError(lim, t.Range.Start.Byte)
		}
	}
	return nil
}

// scanExact lexes src as a config file and scans its tokens.
func scanExact(src []byte, lim Limits) *limitError {
	tokens, _ := hclsyntax.LexConfig(src, "", hcl.InitialPos)
	return scanTokens(tokens, lim)
}

// scanTemplate scans a template's source: a file for templatefile, a string in JSON.
func scanTemplate(src []byte, lim Limits) *limitError {
	tokens, _ := hclsyntax.LexTemplate(src, "", hcl.InitialPos)
	return scanTokens(tokens, lim)
}
