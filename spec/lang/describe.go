package lang

import (
	"context"
	"slices"
	"strings"

	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"

	"github.com/novaplan/novaplan/internal/lazy"
)

// This file shows the tables of the language to editors and to the command line.

// BlockDoc describes a type of block. Its texts are plain sentences, with code in backticks.
type BlockDoc struct {
	Name        string `json:"name"`
	Description string `json:"description"`
	Label       string `json:"label"`         // "none", "optional" or "required"
	Max         int    `json:"max,omitempty"` // how many a nested block may occur; 0 for any number
	// AnyArgument is set if the block also takes arguments whose names the user chooses.
	AnyArgument bool          `json:"any_argument,omitempty"`
	Arguments   []ArgumentDoc `json:"arguments"`
	Blocks      []BlockDoc    `json:"blocks"`
	// Object is the type of a reference to the block, or cty.NilType if there are no such references.
	Object cty.Type `json:"-"`
}

// ArgumentDoc describes an argument of a block.
type ArgumentDoc struct {
	Name        string   `json:"name"`
	Description string   `json:"description"`
	Type        string   `json:"type"` // in words, such as "list of strings"
	Required    bool     `json:"required"`
	Default     string   `json:"default,omitempty"`   // in words
	Values      []string `json:"values,omitempty"`    // the choices for the value, or for the elements of a list
	RefersTo    string   `json:"refers_to,omitempty"` // the type of the blocks that it names
	// Keys describes the keys that have a meaning in a map, such as extra_specs. The map may take others too.
	Keys []ArgumentDoc `json:"keys,omitempty"`
	// Unevaluated is set if the argument is read as it is written, as addresses and types are.
	Unevaluated bool `json:"-"`
}

// Blocks describes the top-level blocks, in the order of their names.
func Blocks() []BlockDoc {
	var all []BlockDoc
	for _, header := range topSchema().Blocks {
		if hasKey(plannedBlocks, header.Type) || hasKey(foreignBlocks, header.Type) {
			continue
		}
		info := blockInfo{name: header.Type, labelRequired: len(header.LabelNames) > 0}
		k := tableOf(header.Type)
		info.schema, info.doc = k.schema(), k.description()
		b := describeBlock(info)
		b.AnyArgument, b.Object = k == kind(moduleTable) || k == kind(localsTable), k.objectType()
		if k == kind(instanceTable) {
			b.Object = instanceType
		}
		all = append(all, b)
	}
	slices.SortFunc(all, func(a, b BlockDoc) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// localsTable only describes its block, whose arguments have the names that the user gives them.
var localsTable = newBodyTable[struct{}]("locals block").
	withDoc("Names values for use as `local.name`. Each argument is one value.")

// tableOf returns the table of a top-level block.
func tableOf(typ string) kind {
	all := allKinds()
	if i := slices.IndexFunc(all, func(k kind) bool { return k.name() == typ }); i >= 0 {
		return all[i]
	}
	return map[string]kind{
		"novaplan": settingsTable, "scheduler": schedulerTable, "migration": migrationTable, "fencing": fencingTable,
		"backup": defaultBackupTable, "moved": movedTable, "removed": removedTable, "state": stateTable,
		"variable": variableTable, "output": outputTable, "quota": quotaTable, "check": checkTable,
		"module": moduleTable, "locals": localsTable,
	}[typ]
}

func describeBlock(info blockInfo) BlockDoc {
	b := BlockDoc{
		Name: info.name, Description: asSentence(info.doc), Label: "none", Max: info.max,
		Arguments: []ArgumentDoc{}, Blocks: []BlockDoc{},
	}
	switch {
	case info.labelRequired:
		b.Label = "required"
	case info.labelled:
		b.Label = "optional"
	}
	for _, f := range info.schema.fields {
		b.Arguments = append(b.Arguments, describeArgument(f))
	}
	for _, nested := range info.schema.blocks {
		b.Blocks = append(b.Blocks, describeBlock(nested))
	}
	return b
}

// These read the types of arguments, as the constructors in fields.go spell them.
var (
	choiceType    = lazy.Regexp(`^(list of )?"[^"]+"((, | or | and )"[^"]+")*$`)
	quotedWord    = lazy.Regexp(`"([^"]+)"`)
	referenceType = lazy.Regexp(
		`^(?:(?:reference to|address of) an? (\w+)|list of references to (?:remote )?(\w+)s|list of (\w+) addresses)$`)
	manualLink = lazy.Regexp(`\[([^\]]+)\]\([^)]*\)`)
)

func describeArgument(f fieldInfo) ArgumentDoc {
	a := ArgumentDoc{
		Name: f.name, Description: asSentence(f.doc), Type: f.typ, Required: f.required,
		Default: manualLink().ReplaceAllString(f.def, "$1"), Values: strings.Fields(f.values), Unevaluated: f.address,
		Keys: describeKeys(f.name),
	}
	if choiceType().MatchString(f.typ) {
		for _, m := range quotedWord().FindAllStringSubmatch(f.typ, -1) {
			a.Values = append(a.Values, m[1])
		}
	}
	if first, _, _ := strings.Cut(f.doc, " "); slices.Contains(a.Values, strings.TrimRight(first, ":,")) {
		a.Description = first + a.Description[len(first):] // A value keeps its spelling.
	}
	if m := referenceType().FindStringSubmatch(f.typ); m != nil {
		if name := m[1] + m[2] + m[3]; tableOf(name) != nil {
			a.RefersTo = name
		}
	}
	return a
}

// asSentence turns a cell of the reference into a sentence, without its links to other pages.
func asSentence(doc string) string {
	doc = manualLink().ReplaceAllString(doc, "$1")
	first, _, _ := strings.Cut(doc, " ")
	if doc != "" && !strings.ContainsAny(first, "_-") && !strings.HasPrefix(first, "libvirt") &&
		first == strings.ToLower(first) { // Names keep their spelling.
		doc = strings.ToUpper(doc[:1]) + doc[1:]
	}
	return strings.TrimRight(doc, ".") + "."
}

// Functions returns the functions of the language by name, for their signatures and descriptions.
func Functions() map[string]function.Function {
	all := newEvaluator(context.Background(), "", Options{}).functions()
	for name := range all {
		if plain, ok := statelessFunctions[name]; ok { // Its parameters aren't relaxed by acceptTuples.
			all[name] = plain
		}
		if hasKey(refusedFunctions, name) {
			delete(all, name)
		} else {
			all[name] = all[name].WithNewDescriptions(functionDocs[name], make([]string, len(all[name].Params())))
		}
	}
	return all
}

// WithinLimits reports whether the text of a file, which is JSON if its name says so, is safe to give to HCL's parser.
// That recurses, and can't be interrupted.
func WithinLimits(name string, src []byte) bool {
	lim := Limits{}.withDefaults()
	switch {
	case len(src) > lim.FileBytes:
		return false
	case strings.HasSuffix(name, ".json"):
		return scanJSON(src, lim) == nil
	}
	if _, exceeded, sure := scanSource(src, lim); exceeded != nil || sure {
		return exceeded == nil
	}
	return scanExact(src, lim) == nil
}
