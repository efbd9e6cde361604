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

func (r *reader) noteMark(name string, src []byte) {
	if !bytes.HasPrefix(src, []byte("\ufeff")) {
		return
	}
	if r.ev.marked == nil {
		r.ev.marked = map[string]bool{}
	}
	r.ev.marked[name] = true
}

// warnMarks says of user data whose file begins with a byte-order mark that the guest gets it without: whoever gives
// the same file to another tool has a guest that ignores it.
func (ev *evaluator) warnMarks() {
	if len(ev.marked) == 0 {
		return
	}
	told := map[string]bool{}
	for _, b := range ev.kinds["instance"].list {
		item := b.content.attr(b.kind.schema(), "user_data")
		if item == nil {
			continue
		}
		for _, name := range filesIn(item.expr) {
			if ev.marked[name] && !told[name] {
				told[name] = true
				ev.warnf(item.expr.Range(), "Byte-order mark left out",
					"%s begins with a byte-order mark, which cloud-init doesn't know. The guest gets the text "+
						"without it. To be rid of this warning, save the file as UTF-8 without a mark (BOM).", name)
			}
		}
	}
}

// warnUnseen names characters in user data that nobody sees and that a shell or cloud-init takes for part of a word. In
// a text in quotes they may be meant.
func (ev *evaluator) warnUnseen() {
	told := map[string]bool{}
	for _, b := range ev.kinds["instance"].list {
		item := b.content.attr(b.kind.schema(), "user_data")
		elements, _ := b.out.([]spec.Instance)
		if item == nil || len(elements) == 0 {
			continue
		}
		script, _ := elements[0].UserData.Plain() // the others are made of the same text
		if isASCII([]byte(script)) || told[script] {
			continue
		}
		told[script] = true
		if line, r := unseenIn(script); r != 0 {
			ev.warnf(withoutText(item.expr, b.def), "Invisible character in user data",
				"Line %d of the text has a character that looks like a space or like nothing and is none to a "+
					"program: %U. It often comes from a web page or a chat; write the line anew.", line, r)
		}
	}
}

// unseenIn returns the first character of a script that nobody sees and that changes what a line does, and its line; 0
// when there is none.
func unseenIn(script string) (line int, found rune) {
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

// oddIn says what is in a name or a path that nobody sees, and that makes it another one; "" when there is nothing.
func oddIn(s string) string {
	for _, r := range s {
		if r == '\u200b' || r == '\ufeff' || r == '\u2060' || r == '\u200e' || r == '\u200f' ||
			r != ' ' && unicode.Is(unicode.Zs, r) {
			return fmt.Sprintf("%s has a character in it that looks like a space or like nothing, %U, "+
				"and is another text with it. It often comes from a web page or a chat: write it anew.",
				strconv.QuoteToASCII(s), r)
		}
	}
	if strings.TrimSpace(s) != s && !strings.Contains(s, "\n") {
		return fmt.Sprintf("%q begins or ends with a space, and is another text with it.", s)
	}
	return ""
}

// filesIn returns the names that an expression gives to file and templatefile.
func filesIn(expr hcl.Expression) []string {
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
