package lang

import (
	"bytes"
	"encoding/json"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
)

// scanJSON checks the nesting of a JSON source and of the templates in its strings.
func scanJSON(src []byte, lim Limits) *limitError {
	depth := 0
	for i := 0; i < len(src); i++ {
		switch src[i] {
		case '{', '[':
			if depth++; depth > lim.Nesting {
				return nestingError(lim, i)
			}
		case '}', ']':
			depth = max(0, depth-1)
		case '"':
			end := stringEnd(src, i)
			if exceeded := scanJSONString(src[i:end], lim); exceeded != nil {
				exceeded.offset = i
				return exceeded
			}
			i = end - 1
		}
	}
	return nil
}

// stringEnd returns the offset behind the JSON string that starts at i.
func stringEnd(src []byte, i int) int {
	for i++; i < len(src); i++ {
		switch src[i] {
		case '\\':
			i++
		case '"':
			return i + 1
		}
	}
	return len(src)
}

// scanJSONString scans a quoted string both as template and as expression, because which it is
// depends on the attribute. Strings with few special characters can't exceed a limit.
func scanJSONString(quoted []byte, lim Limits) *limitError {
	if bytes.Contains(quoted, []byte("for")) {
		if exceeded := scanJSONFor(quoted, lim); exceeded != nil {
			return exceeded
		}
	}
	special := bytes.Count(quoted, []byte(`\`))
	for _, c := range quoted {
		if bytes.IndexByte([]byte("([{!-?%+.*/<>=&|:"), c) >= 0 {
			special++
		}
	}
	if special < min(lim.Nesting, lim.Operators) {
		return nil
	}
	var s string
	if json.Unmarshal(quoted, &s) != nil {
		return nil // The parser will report the error.
	}
	if exceeded := scanTemplate([]byte(s), lim); exceeded != nil {
		return exceeded
	}
	tokens, _ := hclsyntax.LexExpression([]byte(s), "", hcl.InitialPos)
	return scanTokens(tokens, lim)
}

// scanJSONFor refuses a string with more than one for expression. HCL parses JSON strings only when it evaluates them,
// so their loops can't be metered.
func scanJSONFor(quoted []byte, lim Limits) *limitError {
	var s string
	if json.Unmarshal(quoted, &s) != nil {
		return nil
	}
	if exceeded := scanTemplate([]byte(s), lim); exceeded != nil {
		return exceeded
	}
	tokens, _ := hclsyntax.LexTemplate([]byte(s), "", hcl.InitialPos)
	count := 0
	for i, t := range tokens {
		opener := i > 0 && (tokens[i-1].Type == hclsyntax.TokenOBrack || tokens[i-1].Type == hclsyntax.TokenOBrace ||
			tokens[i-1].Type == hclsyntax.TokenTemplateControl || tokens[i-1].Type == hclsyntax.TokenNewline)
		if opener && t.Type == hclsyntax.TokenIdent && string(t.Bytes) == "for" {
			count++
		}
	}
	if count > 1 {
		return &limitError{subject: "the number of for expressions in one string of the JSON syntax", limit: 1}
	}
	return nil
}
