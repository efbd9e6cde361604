package spec

import (
	"errors"
	"fmt"
)

// Expr is an expression over a request and a candidate host, with everything else already evaluated. It lists its terms
// in prefix order, each followed by its operands, so that its encoding is flat however deeply it nests. Package expr
// checks and evaluates it, and package hcltext prints it.
type Expr []Term

// Term is one operator, name or constant of an Expr.
type Term struct {
	Op       Op      `json:"op"`
	Operands int     `json:"operands,omitempty"`
	Text     string  `json:"text,omitempty"`
	Key      string  `json:"key,omitempty"` // the key variable of OpFor, if it has one; for OpName see Assert
	Number   float64 `json:"number,omitempty"`
}

// Op is the kind of a term: one of the constants below, or a binary operator as HCL spells it. These words are stored,
// so they never change.
type Op string

// The kinds of terms other than binary operators.
const (
	OpNull     Op = "null"
	OpTrue     Op = "true"
	OpFalse    Op = "false"
	OpNumber   Op = "number"   // Number
	OpString   Op = "string"   // Text
	OpName     Op = "name"     // Text is request, candidate, the variable of an OpFor, or a name of an Assert
	OpList     Op = "list"     // the elements
	OpMap      Op = "map"      // keys and values in turn
	OpTemplate Op = "template" // the parts of a string
	OpGet      Op = "get"      // a collection and a key
	OpCall     Op = "call"     // the arguments of the function Text
	OpNot      Op = "not"
	OpNegate   Op = "negate"
	OpIf       Op = "if"  // a condition and two results
	OpFor      Op = "for" // a collection, a result and optionally a condition; Text is the value variable
)

// Precedence returns how tightly a binary operator binds, from 1 for ||. It is 0 for any other term.
func (o Op) Precedence() int {
	switch o {
	case "||":
		return 1
	case "&&":
		return 2
	case "==", "!=":
		return 3
	case "<", "<=", ">", ">=":
		return 4
	case "+", "-":
		return 5
	case "*", "/", "%":
		return 6
	}
	return 0
}

// The limits of one expression.
const (
	MaxExprTerms = 10_000 // the elements of constant lists and maps count too
	MaxExprDepth = 100
	MaxExprText  = 256 << 10 // bytes in all its strings and names
)

// ExprNode is a term together with its operands.
type ExprNode struct {
	Term
	At   int // the term's index in the Expr
	Args []*ExprNode
}

var errMalformed = errors.New("the expression is malformed")

// Tree returns e as a tree in which each term has the operands that it needs. A spec may come from any client, so it
// returns an error if e is malformed or exceeds a limit.
func (e Expr) Tree() (*ExprNode, error) {
	if len(e) > MaxExprTerms {
		return nil, fmt.Errorf("an expression is limited to %d terms, the elements of lists and maps included",
			MaxExprTerms)
	}
	text := 0
	for i := range e {
		text += len(e[i].Text) + len(e[i].Key)
	}
	if text > MaxExprText {
		return nil, fmt.Errorf("an expression is limited to %d bytes of text", MaxExprText)
	}
	next := 0
	root, err := e.readNode(&next, 1)
	if err == nil && next < len(e) {
		return nil, errMalformed
	}
	return root, err
}

func (e Expr) readNode(next *int, depth int) (*ExprNode, error) {
	if depth > MaxExprDepth {
		return nil, fmt.Errorf("an expression can be nested %d deep", MaxExprDepth)
	}
	if *next >= len(e) || !e[*next].isWellFormed() {
		return nil, errMalformed
	}
	n := &ExprNode{Term: e[*next], At: *next}
	*next++
	for range n.Operands {
		arg, err := e.readNode(next, depth+1)
		if err != nil {
			return nil, err
		}
		n.Args = append(n.Args, arg)
	}
	return n, nil
}

func (t Term) isWellFormed() bool {
	switch n := t.Operands; t.Op {
	case OpNull, OpTrue, OpFalse, OpString, OpName:
		return n == 0
	case OpNumber:
		return n == 0 && t.Number-t.Number == 0 // It is finite.
	case OpList, OpTemplate, OpCall:
		return n >= 0
	case OpMap:
		return n >= 0 && n%2 == 0
	case OpNot, OpNegate:
		return n == 1
	case OpIf:
		return n == 3
	case OpFor:
		return n == 2 || n == 3
	default:
		return n == 2 && (t.Op == OpGet || t.Op.Precedence() > 0)
	}
}
