package lang

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
)

// HCL, YAML and JSON keep the last value of a repeated key, so a copied entry of an inventory replaces its original.
// This file warns of that.

// maxListedKeys limits the keys or places that one warning lists.
const maxListedKeys = 10

// withoutSnippet is the Extra of a diagnostic whose line must not be quoted, because it may hold a secret.
type withoutSnippet struct{}

// warnUnquoted warns without quoting the source.
func (ev *evaluator) warnUnquoted(rng hcl.Range, summary, detail string) {
	ev.add(&hcl.Diagnostic{
		Severity: hcl.DiagWarning, Summary: summary, Detail: detail, Subject: &rng, Extra: withoutSnippet{},
	})
}

// writtenKey is a key of an object, where it is written.
type writtenKey struct {
	name    string
	line    int
	earlier int // the line on which the same object had the key before, or 0
}

// linesByKey holds the line of each key of one object.
type linesByKey map[string]int

func (lines linesByKey) add(name string, line int) writtenKey {
	key := writtenKey{name, line, lines[name]}
	lines[name] = line
	return key
}

// keySource describes the text that keys are written in.
type keySource struct {
	at        hcl.Range
	suffix    string // follows the line numbers if they aren't those of at's file
	sensitive bool
}

// warnRepeatedKeys emits one warning for the repeated keys of a source.
func (ev *evaluator) warnRepeatedKeys(repeated []writtenKey, in keySource) {
	id := "repeated " + in.at.String()
	if len(repeated) == 0 || ev.seen[id] {
		return
	}
	ev.seen[id] = true
	var text strings.Builder
	for _, key := range repeated[:min(len(repeated), maxListedKeys)] {
		name := fmt.Sprintf("The key %.80q", key.name)
		if in.sensitive {
			name = "A key of a sensitive value"
		}
		if key.earlier == key.line {
			fmt.Fprintf(&text, "%s is written twice on line %d%s.\n", name, key.line, in.suffix)
		} else {
			fmt.Fprintf(&text, "%s is on line %d and again on line %d%s.\n", name, key.earlier, key.line, in.suffix)
		}
	}
	if more := len(repeated) - maxListedKeys; more > 0 {
		fmt.Fprintf(&text, "There are %d more.\n", more)
	}
	ev.warnUnquoted(in.at, "Repeated key",
		text.String()+"The later value replaces the earlier one. Rename or remove one of them.")
}

// checkObjectKeys warns of repeated keys in the object literals of a spec file. src is the source of body.
func (ev *evaluator) checkObjectKeys(body hcl.Body, src []byte) {
	if node, ok := body.(*hclsyntax.Body); ok && mayHaveObjects(src) {
		_ = hclsyntax.Walk(node, &keyWalker{ev: ev})
	}
}

// checkGivenKeys is checkObjectKeys for the value that a file, a flag or the environment gives to a variable.
func (ev *evaluator) checkGivenKeys(expr hcl.Expression, v *variable) {
	if node, ok := expr.(hclsyntax.Expression); ok { // The JSON syntax refuses repeated keys.
		w := &keyWalker{ev: ev}
		if v.sensitive {
			w.sensitive++
		}
		_ = hclsyntax.Walk(node, w)
	}
}

// mayHaveObjects is a cheap prefilter for checkObjectKeys. It looks for a brace that opens no block or interpolation.
func mayHaveObjects(src []byte) bool {
	for {
		before, after, found := bytes.Cut(src, []byte("{"))
		if !found {
			return false
		}
		before, src = bytes.TrimRight(before, " \t"), after
		if len(before) == 0 || bytes.HasSuffix(before, []byte("in")) {
			return true
		}
		if c := before[len(before)-1]; c != '"' && c != '$' && (c < 'a' || c > 'z') {
			return true
		}
	}
}

type keyWalker struct {
	ev        *evaluator
	sensitive int // the number of enclosing nodes that make a value sensitive
}

func (w *keyWalker) Enter(node hclsyntax.Node) hcl.Diagnostics {
	if makesSensitive(node) {
		w.sensitive++
	}
	object, ok := node.(*hclsyntax.ObjectConsExpr)
	if !ok {
		return nil
	}
	var repeated []writtenKey
	lines, in := linesByKey{}, keySource{sensitive: w.sensitive > 0}
	for _, item := range object.Items {
		name, ok := constantKey(item.KeyExpr)
		if !ok {
			continue
		}
		if key := lines.add(name, item.KeyExpr.Range().Start.Line); key.earlier > 0 {
			if repeated = append(repeated, key); len(repeated) == 1 {
				in.at = item.KeyExpr.Range()
			}
		}
	}
	if repeated != nil {
		w.ev.warnRepeatedKeys(repeated, in)
	}
	return nil
}

func (w *keyWalker) Exit(node hclsyntax.Node) hcl.Diagnostics {
	if makesSensitive(node) {
		w.sensitive--
	}
	return nil
}

// makesSensitive reports whether node is a call of sensitive, or a block with that argument.
func makesSensitive(node hclsyntax.Node) bool {
	switch n := node.(type) {
	case *hclsyntax.FunctionCallExpr:
		return n.Name == "sensitive"
	case *hclsyntax.Block:
		return n.Body != nil && n.Body.Attributes["sensitive"] != nil
	}
	return false
}

// constantKey returns the key of an object literal's item, unless that is computed.
func constantKey(expr hcl.Expression) (string, bool) {
	if key, ok := expr.(*hclsyntax.ObjectConsKeyExpr); ok {
		switch e := key.Wrapped.(type) {
		case *hclsyntax.LiteralValueExpr, *hclsyntax.ScopeTraversalExpr:
		case *hclsyntax.TemplateExpr:
			if !e.IsStringLiteral() {
				return "", false
			}
		default:
			return "", false
		}
	}
	v, diags := expr.Value(nil)
	if diags.HasErrors() {
		return "", false
	}
	return keyName(v)
}

// keyName converts a value to the name that it has as a key.
func keyName(v cty.Value) (string, bool) {
	if v.IsNull() || !v.IsKnown() || hasTooManyDigits(v) {
		return "", false
	}
	name, err := convert.Convert(v, cty.String)
	if err != nil {
		return "", false
	}
	return name.AsString(), true
}
