package lang

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/spec"
)

// boolWords are words that people write for true and false.
var boolWords = map[string]string{"yes": "true", "on": "true", "y": "true", "enabled": "true", "enable": "true",
	"no": "false", "off": "false", "n": "false", "disabled": "false", "disable": "false"}

// referenceKind finds the kind of block that a type of attribute is about.
var referenceKind = regexp.MustCompile(`^(?:list of )?references? to (?:an? )?(\w+?)s?$`)

// meantBy says what was probably meant by a name that nothing has. What that is depends on what is wanted there.
func (ev *evaluator) meantBy(t hcl.Traversal) string {
	root, word := t.RootName(), traversalText(t)
	inside, whole := ev.inTemplate(t)
	switch lower := strings.ToLower(root); {
	case inside && !(whole && strings.HasSuffix(t.SourceRange().Filename, ".json")):
		// in JSON a reference looks so, too
		return fmt.Sprintf(" If the guest's shell is to read it, write $${%s}; if it is a value of the spec, "+
			"declare variable %q and write ${var.%s}.", word, root, root)
	case root == "terraform":
		return " There are no workspaces here: each fleet has a folder or a server of its own, " +
			"and a variable can tell them apart."
	case root == "path":
		return " Paths are relative to the folder of the spec already."
	case root == "self":
		return ""
	case len(t) == 1 && (lower == "true" || lower == "false" || lower == "null"):
		return " Write " + lower + "."
	case len(t) == 1 && (lower == "none" || lower == "nil" || lower == "undefined"):
		return " Write null, or leave the argument out."
	}
	if ev.wanted != nil {
		if hint := ev.meantAsValue(word); hint != "" {
			return hint
		}
	}
	if len(t) == 1 {
		if b := boolWords[strings.ToLower(root)]; b != "" {
			return fmt.Sprintf(" If it is meant as yes or no, write %s; if as a text, write it in quotes: %q.", b, root)
		}
		return fmt.Sprintf(" If it is meant as a text, write it in quotes: %q.", root)
	}
	return didYouMean(root, append(slices.Clone(valueRoots), sortedKeys(ev.kinds)...))
}

// meantAsValue says what to write for a word where ev.wanted is wanted; "" when that isn't certain.
func (ev *evaluator) meantAsValue(word string) string {
	typ := ev.wanted.typ
	if kind := referenceKind.FindStringSubmatch(typ); kind != nil {
		if k := ev.kinds[kind[1]]; k != nil {
			return ev.meantAsReference(k, word)
		}
	}
	switch {
	case strings.Contains(word, "."):
		return ""
	case strings.Contains(typ, "bool") && boolWords[strings.ToLower(word)] != "":
		return " Write " + boolWords[strings.ToLower(word)] + "."
	case strings.HasPrefix(typ, `"`) && !strings.Contains(typ, `"`+word+`"`): // a choice of words that lacks this one
		return fmt.Sprintf(" %s is %s.", ev.wanted.name, typ)
	case typ == "bool":
		return " Write true or false."
	case typ == "number":
		return fmt.Sprintf(" %s wants a number.", ev.wanted.name)
	}
	return ""
}

func (ev *evaluator) meantAsReference(k *kindBlocks, word string) string {
	kind := k.kind.name()
	if k.byLabel[word] != nil {
		return fmt.Sprintf(" Write %s.", spec.NewAddress(kind, word))
	}
	var labels []string
	for _, b := range k.list {
		if b.repeat == byKey && slices.Contains(b.keys, word) {
			return fmt.Sprintf(" Write %s.", b.address.Key(word))
		}
		labels = append(labels, b.label)
	}
	first, rest, _ := strings.Cut(word, ".")
	if rest != "" && didYouMean(first, []string{kind}) != "" { // flavour.small
		return fmt.Sprintf(" Did you mean %s.%s?", kind, rest)
	}
	if near := didYouMean(word, labels); near != "" && len(labels) < 5000 {
		label := strings.TrimSuffix(strings.TrimPrefix(near, " Did you mean "), "?")
		return fmt.Sprintf(" Did you mean %s?", spec.NewAddress(kind, label))
	}
	return fmt.Sprintf(" Write %s.label for a block %s \"label\".", kind, kind)
}

// inTemplate reports whether a name stands alone between ${ and }, as a shell's variable does, and whether that is all
// of its text.
func (ev *evaluator) inTemplate(t hcl.Traversal) (inside, whole bool) {
	rng := t.SourceRange()
	f := ev.files[rng.Filename]
	if f == nil || len(t) != 1 || !rng.CanSliceBytes(f.Bytes) {
		return false, false
	}
	before, after := f.Bytes[:rng.Start.Byte], f.Bytes[rng.End.Byte:]
	if strings.HasSuffix(rng.Filename, ".json") { // escapes before it make the text shorter than it is written
		rest := f.Bytes[max(0, rng.Start.Byte-len("${ ")):]
		at := regexp.MustCompile(`\$\{~? *(` + regexp.QuoteMeta(t.RootName()) + `) *~?\}`).FindSubmatchIndex(rest)
		if at == nil {
			return false, false
		}
		before, after = f.Bytes[:len(f.Bytes)-len(rest)+at[2]], rest[at[3]:]
	}
	before, opened := bytes.CutSuffix(bytes.TrimRight(before, " ~"), []byte("${"))
	after, closed := bytes.CutPrefix(bytes.TrimLeft(after, " ~"), []byte("}"))
	return opened && closed, bytes.HasSuffix(before, []byte(`"`)) && bytes.HasPrefix(after, []byte(`"`))
}

// shellsWord finds a shell's variable that is called like something of the spec, such as host or count, which is no
// text.
func (ev *evaluator) shellsWord(t hcl.Traversal) bool {
	inside, whole := ev.inTemplate(t)
	if !inside || whole {
		return false
	}
	word := t.RootName()
	ev.refError(t, "Not a text", "%s alone is no text here. If the guest's shell is to read it, write $${%s}; "+
		"a value of the spec has more to its name, such as ${var.size} or ${flavor.small.name}.", word, word)
	return true
}
