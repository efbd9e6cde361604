package lsp

import (
	"slices"
	"strings"

	hcllang "github.com/hashicorp/hcl-lang/lang"
	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/spec/hcltext"
	"github.com/novaplan/novaplan/spec/lang"
)

// entry is the key or the value at the cursor, in a map whose keys the language knows, such as extra_specs.
type entry struct {
	keys  []lang.ArgumentDoc
	key   string    // without quotes; empty while the cursor is in the key
	typed string    // from the beginning of the key or value to the cursor
	rng   hcl.Range // of the whole key or value
}

var (
	beginningOfWord = lazy.Regexp(`^"?[\w:.-]*$`)
	restOfWord      = lazy.Regexp(`^[\w:.-]*"?`)
)

// entryAtCursor returns nil outside such a map. It reads tokens, since a map with an unfinished entry doesn't parse.
func (c *cursor) entryAtCursor() *entry {
	start, text := c.edited.blockAround(c.pos.Line - 1)
	at := c.pos.Byte - start
	tokens, _ := hclsyntax.LexConfig(text[:at], "", hcl.InitialPos)
	var e entry
	var argument *lang.ArgumentDoc
	depth, from := 0, 0 // The block's body has depth 1, and the map 2. The current key or value begins at from.
	for i := 1; i < len(tokens); i++ {
		switch t, before := tokens[i], tokens[i-1]; {
		case t.Type == hclsyntax.TokenOBrace:
			if depth == 1 && (before.Type == hclsyntax.TokenIdent || before.Type == hclsyntax.TokenCQuote) {
				argument = nil // This is a nested block.
			}
			depth, e.key, from = depth+1, "", t.Range.End.Byte
		case t.Type == hclsyntax.TokenCBrace:
			depth--
		case t.Type == hclsyntax.TokenEqual && depth == 1:
			argument = argumentOf(language().blocks[string(tokens[0].Bytes)], string(before.Bytes))
		case t.Type == hclsyntax.TokenEqual:
			e.key, from = strings.Trim(string(text[from:t.Range.Start.Byte]), " \t\""), t.Range.End.Byte
		case t.Type == hclsyntax.TokenComma, strings.HasSuffix(string(t.Bytes), "\n"): // A comment has its line's end.
			e.key, from = "", t.Range.End.Byte
		}
	}
	e.typed = strings.TrimLeft(string(text[from:at]), " \t")
	if depth != 2 || argument == nil || len(argument.Keys) == 0 || !beginningOfWord().MatchString(e.typed) {
		return nil
	}
	e.keys = argument.Keys
	e.rng.Start.Byte, e.rng.End.Byte = c.pos.Byte-len(e.typed), c.pos.Byte
	if e.typed == "" && at < len(text) && text[at] == '"' {
		e.rng.End.Byte++
	}
	e.rng.End.Byte += len(restOfWord().Find(c.edited.text[e.rng.End.Byte:]))
	return &e
}

func (e *entry) find(key string) *lang.ArgumentDoc {
	if i := slices.IndexFunc(e.keys, func(k lang.ArgumentDoc) bool { return k.Name == key }); i >= 0 {
		return &e.keys[i]
	}
	return nil
}

// candidates returns the keys, or the values of the entry's key, that begin as typed. e may be nil.
func (e *entry) candidates() (list []hcllang.Candidate) {
	if e == nil {
		return nil
	}
	prefix, quoted := strings.CutPrefix(e.typed, `"`)
	offer := func(label, doc string, kind hcllang.CandidateKind) {
		text := label
		if quoted || e.key != "" || !hclsyntax.ValidIdentifier(label) {
			text = hcltext.Quote(label)
		}
		if strings.HasPrefix(label, prefix) {
			list = append(list, hcllang.Candidate{
				Label: label, Kind: kind, Description: hcllang.Markdown(doc),
				TextEdit: hcllang.TextEdit{NewText: text, Range: e.rng},
			})
		}
	}
	for _, k := range e.keys {
		if e.key == "" {
			offer(k.Name, describeKey(&k), hcllang.AttributeCandidateKind)
		} else if e.key == k.Name {
			for _, value := range k.Values {
				offer(value, "", hcllang.StringCandidateKind)
			}
		}
	}
	return list
}

func describeKey(k *lang.ArgumentDoc) string {
	if len(k.Values) == 0 {
		return k.Description
	}
	return k.Description + "\n\nChoices: " + strings.Join(k.Values, ", ") + "."
}
