package lang

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"unicode"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/spec"
)

func (r *fileReader) noteBOM(name string, src []byte) {
	if !bytes.HasPrefix(src, []byte("\ufeff")) {
		return
	}
	if r.ev.filesWithBOM == nil {
		r.ev.filesWithBOM = map[string]bool{}
	}
	r.ev.filesWithBOM[name] = true
}

// warnBOMs warns that the byte-order mark of a user data file was stripped. If the same file were passed to another
// tool, the guest would ignore it.
func (ev *evaluator) warnBOMs() {
	if len(ev.filesWithBOM) == 0 {
		return
	}
	reported := map[string]bool{}
	for _, b := range ev.kinds["instance"].list {
		item := b.content.attr(b.kind.schema(), "user_data")
		if item == nil {
			continue
		}
		for _, name := range referencedFiles(item.expr) {
			if ev.filesWithBOM[name] && !reported[name] {
				reported[name] = true
				ev.warnf(item.expr.Range(), "Byte-order mark left out",
					"%s begins with a byte-order mark, which cloud-init doesn't know. The guest gets the text "+
						"without it. To be rid of this warning, save the file as UTF-8 without a mark (BOM).", name)
			}
		}
	}
}

// warnInvisibleInUserData warns of invisible characters in user data that a shell or cloud-init would treat as part of
// a word. Characters inside quotes may be intended and are ignored.
func (ev *evaluator) warnInvisibleInUserData() {
	reported := map[string]bool{}
	for _, b := range ev.kinds["instance"].list {
		item := b.content.attr(b.kind.schema(), "user_data")
		elements, _ := b.elements.([]spec.Instance)
		if item == nil || len(elements) == 0 {
			continue
		}
		script, _ := elements[0].UserData.Plain() // The other elements come from the same expression.
		if isASCII([]byte(script)) || reported[script] {
			continue
		}
		reported[script] = true
		if line, r := findInvisible(script); r != 0 {
			ev.warnf(rangeHidingText(item.expr, b.def), "Invisible character in user data",
				"Line %d of the text has a character that looks like a space or like nothing and is none to a "+
					"program: %U. It often comes from a web page or a chat; write the line anew.", line, r)
		}
	}
}

// findInvisible returns the first invisible character that changes the meaning of a script, and its line number. It
// returns zeros if there is none.
func findInvisible(script string) (line int, found rune) {
	isShell := strings.HasPrefix(script, "#!")
	if !isShell && !strings.HasPrefix(script, "#cloud-config") {
		return 0, 0
	}
	for i, text := range strings.Split(script, "\n") {
		quotes, indent := 0, true
		for _, r := range text {
			switch {
			case r == '"' || r == '\'':
				quotes++
			case r == '#' && quotes%2 == 0:
				r = '\n'
			case r == '\u200b' || r == '\ufeff' || r == '\u2060',
				r != ' ' && unicode.Is(unicode.Zs, r) && (indent || isShell):
				if quotes%2 == 0 {
					return i + 1, r
				}
			}
			if r == '\n' {
				break // a comment
			}
			indent = indent && unicode.IsSpace(r)
		}
	}
	return 0, 0
}

// invisibleCharWarning returns a warning if a name or path has invisible characters or surrounding spaces, and ""
// otherwise.
func invisibleCharWarning(s string) string {
	for _, r := range s {
		if r == '\u200b' || r == '\ufeff' || r == '\u2060' || r == '\u200e' || r == '\u200f' ||
			r != ' ' && unicode.Is(unicode.Zs, r) {
			return fmt.Sprintf("%s has a character in it that looks like a space or like nothing, %U, "+
				"which makes it a different string. It often comes from a web page or a chat: write it anew.",
				strconv.QuoteToASCII(s), r)
		}
	}
	if strings.TrimSpace(s) != s && !strings.Contains(s, "\n") {
		return fmt.Sprintf("%q begins or ends with a space, which makes it a different string.", s)
	}
	return ""
}

// referencedFiles returns the constant paths that an expression passes to file and templatefile.
func referencedFiles(expr hcl.Expression) []string {
	node, ok := expr.(hclsyntax.Node)
	if !ok {
		return nil
	}
	var names []string
	_ = hclsyntax.VisitAll(node, func(n hclsyntax.Node) hcl.Diagnostics {
		call, ok := n.(*hclsyntax.FunctionCallExpr)
		if !ok || call.Name != "file" && call.Name != "templatefile" || len(call.Args) == 0 {
			return nil
		}
		if v, diags := call.Args[0].Value(nil); !diags.HasErrors() && v.Type() == cty.String &&
			v.IsKnown() && !v.IsNull() {
			names = append(names, v.AsString())
		}
		return nil
	})
	return names
}
