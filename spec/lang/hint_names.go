package lang

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/spec"
)

// boolWords are words that people write for true and false.
var boolWords = map[string]string{"yes": "true", "on": "true", "y": "true", "enabled": "true", "enable": "true",
	"no": "false", "off": "false", "n": "false", "disabled": "false", "disable": "false"}

// referenceKindPattern extracts the kind of block from the documented type of a reference attribute.
var referenceKindPattern = lazy.Regexp(`^(?:list of )?references? to (?:an? )?(\w+?)s?$`)

// unknownNameHint suggests what the user meant by an undeclared name, based on the type that the attribute expects.
func (ev *evaluator) unknownNameHint(t hcl.Traversal) string {
	root, word := t.RootName(), traversalText(t)
	inside, whole := ev.isInterpolated(t)
	switch lower := strings.ToLower(root); {
	case inside && !(whole && strings.HasSuffix(t.SourceRange().Filename, ".json")):
		// In JSON, a string that is a single interpolation is an ordinary reference.
		return fmt.Sprintf(" If the guest's shell is to read it, write $${%s}; if it is a value of the spec, "+
			"declare variable %q and write ${var.%s}.", word, root, root)
	case root == "terraform":
		return " There are no workspaces here: each fleet has a folder or a server of its own, " +
			"and a variable can tell them apart."
	case root == "path":
		return " There are path.module and path.root. Paths are relative to the folder of their file already."
	case root == "self":
		return ""
	case len(t) == 1 && (lower == "true" || lower == "false" || lower == "null"):
		return " Write " + lower + "."
	case len(t) == 1 && (lower == "none" || lower == "nil" || lower == "undefined"):
		return " Write null, or leave the argument out."
	}
	if ev.currentField != nil {
		if hint := ev.valueHint(word); hint != "" {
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

// valueHint suggests a value of ev.currentField's type for a bare word, or returns "" if the intent is unclear.
func (ev *evaluator) valueHint(word string) string {
	typ := ev.currentField.typ
	if kind := referenceKindPattern().FindStringSubmatch(typ); kind != nil {
		if k := ev.kinds[kind[1]]; k != nil {
			return ev.blockHint(k, word)
		}
	}
	switch {
	case strings.Contains(word, "."):
		return ""
	case strings.Contains(typ, "bool") && boolWords[strings.ToLower(word)] != "":
		return " Write " + boolWords[strings.ToLower(word)] + "."
	case strings.HasPrefix(typ, `"`) && !strings.Contains(typ, `"`+word+`"`): // The word is not in the enumeration.
		return fmt.Sprintf(" %s is %s.", ev.currentField.name, typ)
	case typ == "bool":
		return " Write true or false."
	case typ == "number":
		return fmt.Sprintf(" %s wants a number.", ev.currentField.name)
	}
	return ""
}

func (ev *evaluator) blockHint(k *kindBlocks, word string) string {
	kind := k.kind.name()
	if k.find(word) != nil {
		return fmt.Sprintf(" Write %s.", spec.NewAddress(kind, word))
	}
	var labels []string
	for _, b := range k.visible() {
		if b.repeat == byKey && slices.Contains(b.keys, word) {
			return fmt.Sprintf(" Write %s.", b.address.Relative().Key(word))
		}
		labels = append(labels, b.label)
	}
	first, rest, _ := strings.Cut(word, ".")
	if rest != "" && didYouMean(first, []string{kind}) != "" { // a misspelled kind: flavour.small
		return fmt.Sprintf(" Did you mean %s.%s?", kind, rest)
	}
	if near := didYouMean(word, labels); near != "" && len(labels) < 5000 {
		label := strings.TrimSuffix(strings.TrimPrefix(near, " Did you mean "), "?")
		return fmt.Sprintf(" Did you mean %s?", spec.NewAddress(kind, label))
	}
	return fmt.Sprintf(" Write %s.label for a block %s \"label\".", kind, kind)
}

// isInterpolated reports whether a name is alone between ${ and }, like a shell variable, and whether that
// interpolation is the whole string.
func (ev *evaluator) isInterpolated(t hcl.Traversal) (inside, whole bool) {
	rng := t.SourceRange()
	f := ev.files[rng.Filename]
	if f == nil || len(t) != 1 || !rng.CanSliceBytes(f.Bytes) {
		return false, false
	}
	before, after := f.Bytes[:rng.Start.Byte], f.Bytes[rng.End.Byte:]
	if strings.HasSuffix(rng.Filename, ".json") { // JSON escapes shift the offsets, so search for the name.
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

// refuseShellVariable reports an error, and returns true, if t is a shell variable that shares its name with a root,
// such as ${host} or ${count}.
func (ev *evaluator) refuseShellVariable(t hcl.Traversal) bool {
	inside, whole := ev.isInterpolated(t)
	if !inside || whole {
		return false
	}
	word := t.RootName()
	ev.refError(t, "Not a text", "%s alone is no text here. If the guest's shell is to read it, write $${%s}; "+
		"a value of the spec has more to its name, such as ${var.size} or ${flavor.small.name}.", word, word)
	return true
}
