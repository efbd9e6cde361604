package lang

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/internal/textfile"
	"github.com/novaplan/novaplan/spec"
)

// EnvPrefix starts the names of environment variables that give values to variables.
const EnvPrefix = "NOVAPLAN_VAR_"

// inputs are the values that come from outside, before they are matched with declared variables.
type inputs struct {
	env    map[string]string
	auto   []varFile // *.auto.npvars, in name order
	files  []varFile // -var-file, as given
	flags  map[string]string
	failed map[string]bool // variables whose given value couldn't be read
	// read has the values of each variables file by its name. They are nil if the file has a mistake in its syntax.
	read map[string]hcl.Attributes
}

type varFile struct {
	name  string
	attrs hcl.Attributes
}

// Input says where a variable of the folder has its value from.
type Input struct {
	Variable string
	// From is "-var", "-var-file" and its path, the name of an environment variable, or that of an automatic file. It is
	// "" if the variable has its default.
	From      string
	Automatic bool // From is an automatic file
	Overrides bool // without From, an automatic file would give the value
}

// Inputs returns the sources of the folder's variables, in the order of their names.
func (f *Folder) Inputs() (all []Input) {
	for _, name := range sortedKeys(f.ev.variables) {
		all = append(all, f.ev.variables[name].input)
	}
	return all
}

// describe returns the source that valueFor uses for a variable.
func (in *inputs) describe(name, dir string) Input {
	found := Input{Variable: name}
	if _, ok := in.env[name]; ok {
		found.From = EnvPrefix + name
	}
	override := func(from string, automatic bool) {
		found.From, found.Automatic, found.Overrides = from, automatic, found.Overrides || found.Automatic
	}
	for _, f := range in.auto {
		if f.attrs[name] != nil {
			override(f.name, true)
		}
	}
	for _, f := range in.files {
		if f.attrs[name] != nil {
			override("-var-file "+pathFrom(dir, f.name), false)
		}
	}
	if _, ok := in.flags[name]; ok {
		override("-var", false)
	}
	return found
}

// pathFrom returns a path relative to dir if it lies in there, and otherwise as it is.
func pathFrom(dir, path string) string {
	abs, _ := filepath.Abs(path) // Rel fails without it.
	if inside, err := filepath.Rel(dir, abs); err == nil && filepath.IsLocal(inside) {
		return filepath.ToSlash(inside)
	}
	return path
}

// findInputs reads the variable files of the folder and those named by the options.
func (ld *loader) findInputs() *inputs {
	in := &inputs{env: map[string]string{}, flags: ld.opts.Vars, failed: map[string]bool{}}
	in.read = map[string]hcl.Attributes{}
	for _, e := range ld.opts.Env {
		if name, value, ok := strings.Cut(e, "="); ok && strings.HasPrefix(name, EnvPrefix) {
			in.env[strings.TrimPrefix(name, EnvPrefix)] = value
		}
	}
	for _, name := range ld.varNames {
		if attrs, ok := ld.readVarFile(in, name, filepath.Join(ld.dir, name)); ok {
			in.auto = append(in.auto, varFile{name, attrs})
		}
	}
	for _, name := range ld.opts.VarFiles {
		if attrs, ok := ld.readVarFile(in, name, name); ok {
			in.files = append(in.files, varFile{name, attrs})
		}
	}
	return in
}

func (ld *loader) readVarFile(in *inputs, name, path string) (hcl.Attributes, bool) {
	before := ld.ev.errors
	in.read[name] = nil
	src, ok := ld.readFile(name, path)
	if !ok {
		return nil, false
	}
	f := ld.parseFile(name, src)
	if f == nil {
		return nil, false
	}
	attrs, diags := f.Body.JustAttributes()
	for _, d := range diags {
		ld.ev.add(d)
	}
	if ld.ev.errors == before {
		in.read[name] = attrs
	}
	return attrs, !diags.HasErrors()
}

// valueFor returns the value given for v. In order of precedence, it comes from -var, -var-file, an automatic file or
// the environment.
func (in *inputs) valueFor(ev *evaluator, v *variable) (cty.Value, bool) {
	if raw, ok := in.flags[v.name]; ok {
		v.given, v.byFlag = true, true
		v.source = spec.Source{File: "-var " + v.name}
		return in.parse(ev, v, raw, "-var")
	}
	for _, files := range [][]varFile{in.files, in.auto} {
		for _, f := range slices.Backward(files) {
			if a, ok := f.attrs[v.name]; ok {
				return in.fromFile(ev, v, a)
			}
		}
	}
	if raw, ok := in.env[v.name]; ok {
		v.given = true
		v.source = spec.Source{File: EnvPrefix + v.name}
		return in.parse(ev, v, raw, EnvPrefix+v.name)
	}
	return cty.NilVal, false
}

func (in *inputs) fromFile(ev *evaluator, v *variable, a *hcl.Attribute) (cty.Value, bool) {
	v.given = true
	v.source = sourceOf(a.Range)
	if !v.sensitive {
		v.subject = a.Expr.Range()
	}
	val, diags := ev.evaluate(a.Expr, nil)
	if diags.HasErrors() {
		in.failed[v.name] = true
		rng, hint := a.NameRange, ""
		for _, t := range a.Expr.Variables() {
			if hint = constantHint(t, v.typ); hint != "" {
				rng = t.SourceRange()
				break
			}
		}
		ev.errorf(rng, "Invalid value for variable",
			"The value of %s in a variables file is a constant: it can't use variables or functions.%s", v.name, hint)
		return cty.NilVal, false
	}
	v.valueExpr = a.Expr
	ev.checkGivenKeys(a.Expr, v)
	return val, true
}

// constantHint suggests a constant of type typ for a bare word. It returns "" if t refers to a variable or a local
// value.
func constantHint(t hcl.Traversal, typ cty.Type) string {
	for typ.IsCollectionType() {
		typ = typ.ElementType()
	}
	word := traversalText(t)
	is := boolWords[strings.ToLower(word)]
	if lower := strings.ToLower(word); lower == "true" || lower == "false" {
		is = lower
	}
	switch {
	case len(t) > 1 && (t.RootName() == "var" || t.RootName() == "local"):
		return ""
	case is != "" && typ == cty.Bool:
		return " Write " + is + "."
	case is != "" && typ != cty.String:
		return fmt.Sprintf(" If it is meant as yes or no, write %s; if as a text, write it in quotes: %q.", is, word)
	case typ == cty.Number || typ == cty.Bool:
		return fmt.Sprintf(" %s isn't a %s.", word, typ.FriendlyName())
	}
	return fmt.Sprintf(" Write it in quotes: %q.", word)
}

// parse reads a value from a flag or the environment. The text is taken literally for a variable of a primitive type,
// and parsed as an expression otherwise.
func (in *inputs) parse(ev *evaluator, v *variable, raw, origin string) (cty.Value, bool) {
	raw, err := textfile.Value(raw)
	if err != nil {
		in.failed[v.name] = true
		ev.errorf(v.rng, "Not UTF-8", "The value given with %s for %s, %s.", origin, v.name, err)
		return cty.NilVal, false
	}
	if v.typ.IsPrimitiveType() || v.typ == cty.DynamicPseudoType && !looksLikeExpression(raw) {
		return cty.StringVal(raw), true
	}
	name := "<" + origin + " " + v.name + ">"
	tokens, _ := hclsyntax.LexExpression([]byte(raw), name, hcl.InitialPos)
	if exceeded := scanTokens(tokens, ev.lim); exceeded != nil || len(raw) > ev.lim.FileBytes {
		in.failed[v.name] = true
		ev.errorf(v.rng, "Limit exceeded", "The value given with %s is nested too deeply or too long.", origin)
		return cty.NilVal, false
	}
	expr, diags := hclsyntax.ParseExpression([]byte(raw), name, hcl.InitialPos)
	if !diags.HasErrors() {
		var val cty.Value
		ev.meterLoops(expr, []byte(raw))
		if val, diags = ev.evaluate(expr, nil); !diags.HasErrors() {
			ev.checkGivenKeys(expr, v)
			return val, true
		}
	}
	in.failed[v.name] = true
	detail := "The value given with %s for %s isn't an expression of its type, such as [\"a\", " +
		"\"b\"] or { key = \"value\" }."
	ev.errorf(v.rng, "Invalid value for variable", detail, origin, v.name)
	return cty.NilVal, false
}

// looksLikeExpression reports whether the text for an untyped variable should be parsed as an expression.
func looksLikeExpression(raw string) bool {
	s := strings.TrimSpace(raw)
	return s != "" && strings.ContainsAny(s[:1], `[{"`)
}

// reportUnknown reports values for undeclared variables. A flag is an error, because it would have no effect. A file
// only causes a warning, because several folders may share it.
func (in *inputs) reportUnknown(ev *evaluator) {
	declared := sortedKeys(ev.variables)
	for _, name := range sortedKeys(in.flags) {
		if ev.variables[name] == nil {
			if ev.partial {
				continue
			}
			ev.add(&hcl.Diagnostic{Severity: hcl.DiagError, Summary: "Unknown variable",
				Detail: "-var gives a value to " + name + ", which no variable block declares." +
					didYouMean(name, declared)})
		}
	}
	for _, f := range append(slices.Clone(in.auto), in.files...) {
		for _, name := range sortedKeys(f.attrs) {
			if ev.variables[name] == nil && !ev.partial {
				ev.warnf(f.attrs[name].NameRange, "Unknown variable", "No variable block declares %q.%s",
					name, didYouMean(name, declared))
			}
		}
	}
}
