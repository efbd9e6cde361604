package lang

import (
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hcltext"
)

const (
	maxRecordedOutput = 4096 // characters; a digest stands for the rest
	maxInlineOutput   = 80   // a longer list or map gets a line for each element
)

// recordOutput returns what a revision keeps of an output whose value before planning is v.
func (ev *evaluator) recordOutput(o *output, v cty.Value) spec.Output {
	recorded := spec.Output{Address: spec.NewAddress("output", o.name).In(ev.tenant), Value: "(sensitive)"}
	if o.sensitive || v.ContainsMarked() {
		return recorded
	}
	v = withRelativePaths(v, filepath.ToSlash(ev.dir))
	if v.Type() == cty.String && v.IsKnown() && !v.IsNull() && strings.Contains(v.AsString(), "\n") {
		recorded.Value = abridge(v.AsString())
	} else {
		recorded.Value = abridge(previewValue(v))
	}
	if at := o.value.expr.Range(); !v.IsWhollyKnown() && ev.files[at.Filename] != nil {
		recorded.Expression = abridge(withoutLayout(at.SliceBytes(ev.files[at.Filename].Bytes)))
	}
	return recorded
}

// withRelativePaths writes "." for the spec's folder, so that path.module gives the same output in every checkout.
func withRelativePaths(v cty.Value, dir string) cty.Value {
	folder, err := regexp.Compile(`\B` + regexp.QuoteMeta(dir) + `([^\w-]|$)`)
	if err != nil || len(dir) < 2 {
		return v
	}
	v, _ = cty.Transform(v, func(_ cty.Path, part cty.Value) (cty.Value, error) {
		if part.IsKnown() && strings.Contains(stringOf(part), dir) {
			part = cty.StringVal(folder.ReplaceAllString(part.AsString(), ".$1"))
		}
		return part, nil
	})
	return v
}

func abridge(text string) string {
	text = strings.ToValidUTF8(spec.WithoutLogins(text), "?")
	if start := fmt.Sprintf("%.*s", maxRecordedOutput, text); start != text {
		return fmt.Sprintf("%s\n... (%d bytes in all, sha256 %.8x)", start, len(text), sha256.Sum256([]byte(text)))
	}
	return text
}

// previewValue writes an unmarked value as HCL, with placeholders for its unknown parts.
func previewValue(v cty.Value) string {
	switch {
	case !v.IsKnown():
		return "(known after apply)"
	case v.IsNull():
		return "null"
	case v.Type() == cty.String:
		return hcltext.Quote(v.AsString())
	case v.Type() == cty.Number:
		return v.AsBigFloat().Text('g', 20)
	case v.Type() == cty.Bool:
		return fmt.Sprint(v.True())
	}
	brackets, parts := "[]", []string(nil)
	if v.Type().IsMapType() || v.Type().IsObjectType() {
		brackets = "{}"
	}
	for it := v.ElementIterator(); it.Next(); {
		key, element := it.Element()
		if parts = append(parts, previewValue(element)); brackets == "{}" {
			parts[len(parts)-1] = previewValue(key) + " = " + parts[len(parts)-1]
		}
	}
	text := strings.Join(parts, ", ")
	if len(text) > maxInlineOutput {
		text = "\n" + strings.Join(parts, ",\n") + ",\n"
	}
	return brackets[:1] + text + brackets[1:]
}

// withoutLayout returns the source of an expression in a form that comments and formatting don't affect.
func withoutLayout(source []byte) string {
	tokens, _ := hclsyntax.LexExpression(source, "", hcl.InitialPos) // It was parsed before.
	var text []byte
	var last hclsyntax.TokenType
	for _, t := range tokens {
		switch t.Type {
		case hclsyntax.TokenComment, hclsyntax.TokenNewline, hclsyntax.TokenEOF:
			continue
		case hclsyntax.TokenCBrack, hclsyntax.TokenCBrace, hclsyntax.TokenCParen:
			if last == hclsyntax.TokenComma {
				text = text[:len(text)-1]
			}
		case hclsyntax.TokenIdent, hclsyntax.TokenNumberLit:
			if last == hclsyntax.TokenIdent || last == hclsyntax.TokenNumberLit {
				text = append(text, ' ')
			}
		}
		text, last = append(text, t.Bytes...), t.Type
	}
	return strings.ReplaceAll(string(text), "\r\n", "\n")
}
