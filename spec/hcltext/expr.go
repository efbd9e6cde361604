package hcltext

import (
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// Expr returns an expression of a filter or weigher as HCL on one line, or "" if it is empty.
func Expr(e spec.Expr) string {
	if len(e) == 0 {
		return ""
	}
	root, err := e.Tree()
	if err != nil {
		return `"(malformed)"`
	}
	return ExprNode(root)
}

// ExprNode is Expr for a part of an expression.
func ExprNode(n *spec.ExprNode) string {
	switch n.Op {
	case spec.OpNull, spec.OpTrue, spec.OpFalse:
		return string(n.Op)
	case spec.OpNumber:
		return Number(n.Number)
	case spec.OpString:
		return Quote(n.Text)
	case spec.OpName:
		if a, err := spec.ParseAddress(n.Text); err == nil { // A check reads an instance block.
			return strings.Map(printableOrSpace, string(a.Local()))
		}
		return bare(n.Text)
	case spec.OpList:
		return "[" + strings.Join(eachText(n.Args), ", ") + "]"
	case spec.OpMap:
		return mapText(n)
	case spec.OpTemplate:
		return templateText(n)
	case spec.OpGet:
		if key := n.Args[1]; key.Op == spec.OpString && isIdentifier(key.Text) {
			return operandText(n.Args[0], bindsAsTerm) + "." + key.Text
		}
		return operandText(n.Args[0], bindsAsTerm) + "[" + ExprNode(n.Args[1]) + "]"
	case spec.OpCall:
		return bare(n.Text) + "(" + strings.Join(eachText(n.Args), ", ") + ")"
	case spec.OpNot:
		return "!" + operandText(n.Args[0], bindsAsTerm)
	case spec.OpNegate:
		return "-" + operandText(n.Args[0], bindsAsTerm)
	case spec.OpIf:
		return operandText(n.Args[0], 1) + " ? " + operandText(n.Args[1], 1) + " : " + ExprNode(n.Args[2])
	case spec.OpFor:
		return forText(n)
	}
	binds := n.Op.Precedence()
	return operandText(n.Args[0], binds) + " " + string(n.Op) + " " + operandText(n.Args[1], binds+1)
}

// Number returns a number as HCL, with an exponent only if it would be very long without.
func Number(v float64) string {
	if text := strconv.FormatFloat(v, 'f', -1, 64); len(text) <= 24 {
		return text
	}
	return strconv.FormatFloat(v, 'g', -1, 64)
}

// These continue the scale of spec.Op.Precedence.
const (
	bindsAsUnary = 7
	bindsAsTerm  = 8
)

// operandText puts parentheses around n if it binds less tightly than its place needs.
func operandText(n *spec.ExprNode, needs int) string {
	binds := bindsAsTerm
	switch {
	case n.Op == spec.OpIf, n.Op.Precedence() > 0:
		binds = n.Op.Precedence()
	case n.Op == spec.OpNot, n.Op == spec.OpNegate, n.Op == spec.OpNumber && n.Number < 0:
		binds = bindsAsUnary
	}
	if binds < needs {
		return "(" + ExprNode(n) + ")"
	}
	return ExprNode(n)
}

func eachText(nodes []*spec.ExprNode) (texts []string) {
	for _, n := range nodes {
		texts = append(texts, ExprNode(n))
	}
	return texts
}

func mapText(n *spec.ExprNode) string {
	var entries []string
	for i := 0; i < len(n.Args); i += 2 {
		key := ExprNode(n.Args[i])
		if n.Args[i].Op != spec.OpString {
			key = "(" + key + ")"
		}
		entries = append(entries, key+" = "+ExprNode(n.Args[i+1]))
	}
	if entries == nil {
		return "{}"
	}
	return "{ " + strings.Join(entries, ", ") + " }"
}

func templateText(n *spec.ExprNode) string {
	var b strings.Builder
	for i, part := range n.Args {
		text := ExprNode(part)
		// A last $ or % would combine with what follows to an escape or a directive.
		combines := i < len(n.Args)-1 && (strings.HasSuffix(part.Text, "$") || strings.HasSuffix(part.Text, "%"))
		if part.Op == spec.OpString && !combines {
			b.WriteString(text[1 : len(text)-1])
		} else {
			b.WriteString("${" + text + "}")
		}
	}
	return `"` + b.String() + `"`
}

func forText(n *spec.ExprNode) string {
	text := "[for "
	if n.Key != "" {
		text += bare(n.Key) + ", "
	}
	text += bare(n.Text) + " in " + operandText(n.Args[0], 1) + " : " + ExprNode(n.Args[1])
	if len(n.Args) == 3 {
		text += " if " + ExprNode(n.Args[2])
	}
	return text + "]"
}

// bare returns a name without quotes, and without any character that a terminal would act on.
func bare(name string) string { return strings.Map(printableOrSpace, name) }

func isIdentifier(s string) bool {
	for i, r := range s {
		if r != '_' && (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (i == 0 || r < '0' || r > '9') {
			return false
		}
	}
	return s != ""
}
