package lang

import (
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
)

// explainOneLineBlock replaces HCL's message about a block that has too much on its first line. It reports whether d is
// such a message.
func explainOneLineBlock(line []byte, d *hcl.Diagnostic) bool {
	if d.Summary != "Invalid single-argument block definition" && d.Summary != "Argument definition required" {
		return false
	}
	if outline := unfoldedOutline(line); outline != "" {
		d.Summary = "Too much for a block on one line"
		d.Detail = "A block on one line holds only one argument. Unfold it, with a line break after each opening " +
			"brace and after each argument:\n" + outline
	}
	return true
}

// unfoldedOutline returns the blocks and arguments of a line, each on a line of its own, or "" if there is no block
// with an argument. It leaves the values out, because they may be secrets.
func unfoldedOutline(line []byte) string {
	tokens, _ := hclsyntax.LexConfig(line, "", hcl.InitialPos)
	var outline strings.Builder
	blocks, brackets, header := 0, 0, -1 // header is where the header of a block begins, while it is being read
	add := func(text string) { outline.WriteString("\n" + strings.Repeat("  ", 1+blocks) + text) }
	for i, t := range tokens[:max(0, len(tokens)-1)] {
		switch next := tokens[i+1].Type; {
		case t.Type == hclsyntax.TokenOBrace && header >= 0:
			add(string(line[header:t.Range.End.Byte]))
			blocks, header = blocks+1, -1
		case t.Type == hclsyntax.TokenOBrace:
			brackets++
		case t.Type == hclsyntax.TokenCBrace && brackets > 0:
			brackets--
		case t.Type == hclsyntax.TokenCBrace && blocks > 0:
			blocks--
			add("}")
		case t.Type != hclsyntax.TokenIdent || brackets > 0:
		case next == hclsyntax.TokenEqual && blocks > 0:
			add(string(t.Bytes) + " = ...")
			header = -1
		case (next == hclsyntax.TokenOBrace || next == hclsyntax.TokenOQuote) && header < 0 &&
			(i == 0 || tokens[i-1].Type != hclsyntax.TokenEqual):
			header = t.Range.Start.Byte
		}
	}
	if !strings.Contains(outline.String(), " = ...") {
		return ""
	}
	if blocks > 0 {
		add("...")
	}
	for blocks > 0 {
		blocks--
		add("}")
	}
	return outline.String()
}
