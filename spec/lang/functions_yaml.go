package lang

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	ctyyaml "github.com/zclconf/go-cty-yaml"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
	"github.com/zclconf/go-cty/cty/function"
	"go.yaml.in/yaml/v4"

	"github.com/novaplan/novaplan/internal/lazy"
)

// decodeYAML is the decoder of yamldecode. Terraform's library decides what is valid and what scalars mean. But it
// tells no lines, and lets the last key win in a merge, so a document with merges is put together from its nodes.
func decodeYAML(library function.Function, text string) (cty.Value, []writtenKey, error) {
	if err := checkYAMLDepth(text); err != nil {
		return cty.NilVal, nil, withSpacingHint(err, text)
	}
	v, err := library.Call([]cty.Value{cty.StringVal(text)})
	if err != nil {
		return v, nil, withSpacingHint(err, text)
	}
	merged, r := readYAML(text)
	if r.hasMerges {
		v = merged
	}
	return v, r.keys, nil
}

// oddSpacingPattern matches a tab or a no-break space where YAML wants a space.
var oddSpacingPattern = lazy.Regexp(`(?m)^[ -]*[\t\x{a0}]|:\x{a0}`)

// withSpacingHint adds the invisible character to a syntax error that it may have caused.
func withSpacingHint(err error, text string) error {
	at := oddSpacingPattern().FindStringIndex(text)
	if at == nil {
		return err
	}
	character := "a no-break space"
	if text[at[1]-1] == '\t' {
		character = "a tab"
	}
	return fmt.Errorf("%w. Line %d has %s: write ordinary spaces", err, 1+strings.Count(text[:at[1]], "\n"), character)
}

// yamlReader converts the nodes of a valid document to values.
type yamlReader struct {
	keys      []writtenKey
	hasMerges bool
	anchors   map[string]cty.Value
	scalars   map[string]cty.Value // by their source
}

// readYAML returns the value of a document, or cty.DynamicVal if it can't be parsed.
func readYAML(text string) (cty.Value, *yamlReader) {
	r := &yamlReader{anchors: map[string]cty.Value{}, scalars: map[string]cty.Value{}}
	var doc yaml.Node
	if yaml.Unmarshal([]byte(text), &doc) != nil || len(doc.Content) != 1 {
		return cty.DynamicVal, r
	}
	return r.read(doc.Content[0]), r
}

func (r *yamlReader) read(n *yaml.Node) (v cty.Value) {
	switch n.Kind {
	case yaml.AliasNode:
		if v, ok := r.anchors[n.Value]; ok {
			return v
		}
		return cty.NullVal(cty.DynamicPseudoType) // The library refuses an alias within its own anchor.
	case yaml.MappingNode:
		v = r.readMapping(n)
	case yaml.SequenceNode:
		elements := make([]cty.Value, len(n.Content))
		for i, element := range n.Content {
			elements[i] = r.read(element)
		}
		v = cty.TupleVal(elements)
	default:
		v = r.readScalar(n)
	}
	if n.Anchor != "" {
		r.anchors[n.Anchor] = v
	}
	return v
}

// readMapping lets a mapping's own keys win over merged ones, wherever << stands. YAML allows one << only. If there
// are several, the later one wins, and counts as repeated if they have a key in common.
func (r *yamlReader) readMapping(n *yaml.Node) cty.Value {
	own, all, lines := map[string]cty.Value{}, map[string]cty.Value{}, linesByKey{}
	for pair := range slices.Chunk(n.Content, 2) {
		key := pair[0]
		if key.Tag != "!!merge" && (key.Value != "<<" || key.Style&yaml.TaggedStyle != 0) {
			name, _ := keyName(r.readScalar(key))
			r.keys = append(r.keys, lines.add(name, key.Line))
			own[name] = r.read(pair[1])
			continue
		}
		r.hasMerges = true
		merged, before := mergedAttributes(r.read(pair[1])), len(all)
		maps.Copy(all, merged)
		if written := lines.add("<<", key.Line); len(all) < before+len(merged) {
			r.keys = append(r.keys, written)
		}
	}
	maps.Copy(all, own)
	return cty.ObjectVal(all)
}

// mergedAttributes returns what the value of a << contributes. In a sequence of mappings, the first one wins.
func mergedAttributes(v cty.Value) map[string]cty.Value {
	if v.Type().IsObjectType() {
		return v.AsValueMap()
	}
	all := map[string]cty.Value{}
	if v.Type().IsTupleType() {
		for _, mapping := range slices.Backward(v.AsValueSlice()) {
			maps.Copy(all, mergedAttributes(mapping))
		}
	}
	return all
}

// typedScalarPattern matches the scalars that may be a number, a bool, null or a time.
var typedScalarPattern = lazy.Regexp(`^(?:[-+.0-9][ -~]*|[a-zA-Z~]{0,5})$`)

// readScalar has the library interpret a scalar. It passes a plain one as a block, which needs no escapes.
func (r *yamlReader) readScalar(n *yaml.Node) cty.Value {
	isQuoted := n.Style&(yaml.SingleQuotedStyle|yaml.DoubleQuotedStyle) != 0
	isText := isQuoted || !typedScalarPattern().MatchString(n.Value)
	src := "|-\n " + n.Value
	switch isTagged := n.Style&yaml.TaggedStyle != 0; {
	case isText && !isQuoted && n.Tag == "!!null":
		return cty.NullVal(cty.DynamicPseudoType)
	case isTagged && isText:
		src = n.Tag + " " + strconv.QuoteToASCII(n.Value)
	case isTagged:
		src = n.Tag + " " + src
	case isText:
		return cty.StringVal(n.Value)
	}
	v, known := r.scalars[src]
	if !known {
		var err error
		if v, err = ctyyaml.Standard.Unmarshal([]byte(src), cty.DynamicPseudoType); err != nil {
			v = cty.StringVal(n.Value)
		}
		r.scalars[src] = v
	}
	if n.Style == yaml.LiteralStyle || n.Style == yaml.FoldedStyle {
		v, _ = convert.Convert(v, cty.String) // Every primitive converts.
	}
	return v
}
