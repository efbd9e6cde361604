package lang

import (
	"errors"
	"fmt"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/ext/typeexpr"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"

	"github.com/novaplan/novaplan/spec"
)

// variable is one declared variable.
type variable struct {
	name        string
	description string
	typ         cty.Type
	defaults    *typeexpr.Defaults
	def         hcl.Expression
	sensitive   bool
	notNull     bool
	validations []validation
	rng         hcl.Range

	state     evalState // in a module, where values are found on demand
	value     cty.Value
	valueExpr hcl.Expression // the expression that set the value; nil for a flag or the environment
	given     bool           // the value was given rather than defaulted
	source    spec.Source    // where the value was given
	byFlag    bool
	input     Input
	subject   hcl.Range // where a wrong value is reported
}

type validation struct {
	condition attrItem
	message   attrItem
	rng       hcl.Range
}

func exprField[T any](name, typ string, at func(*T) *attrItem) field[T] {
	return newField(name, typ, func(a *arg, dst *T) { *at(dst) = *a.item })
}

var validationTable = newBodyTable("validation block",
	exprField("condition", "bool", func(v *validation) *attrItem { return &v.condition }).
		mandatory().withDoc("what must be true of the value"),
	exprField("error_message", "string", func(v *validation) *attrItem { return &v.message }).
		mandatory().withDoc("the message if the condition is false"),
)

var variableTable = (&table[variable]{
	kindName: "variable",
	doc:      "An input value, set by `-var`, `-var-file`, `*.auto.npvars`, `NOVAPLAN_VAR_name` or its default.",
	single:   true,
	fields: []field[variable]{
		addressOnly(newField("type", "type", setVariableType)).
			withDefaultDoc("any").
			withDoc("string, number, bool, any, list(...), " +
				"set(...), map(...), object({...}), tuple([...]), with optional(type, default)"),
		newField("default", "as type", func(a *arg, v *variable) { v.def = a.expr }).
			withDoc("default value; without one the variable is required"),
		textField("description", func(v *variable) *string { return &v.description }).
			withDoc("description for readers of the spec"),
		boolField("sensitive", func(v *variable) *bool { return &v.sensitive }).
			withDefaultDoc("false").withDoc("hides the value in all output"),
		newField("nullable", "bool", func(a *arg, v *variable) {
			if n, ok := a.boolean(); ok {
				v.notNull = !n
			}
		}).
			withDefaultDoc("true").withDoc("whether null is a valid value; if false, null selects the default"),
	},
	nested: []nestedBlock[variable]{
		nestBlock(blockInfo{name: "validation", doc: "a condition on the value"}, validationTable, nil,
			func(v *variable) { v.validations = nil },
			func(a *arg, v *variable, _ string, n validation) {
				n.rng = a.rng
				if n.condition.expr != nil && n.message.expr != nil {
					v.validations = append(v.validations, n)
				}
			}),
	},
	planned: map[string]string{"ephemeral": "ephemeral variables"},
}).build("variable block")

var typeWords = []string{"string", "number", "bool", "any"}

func setVariableType(a *arg, v *variable) {
	t, defaults, diags := typeexpr.TypeConstraintWithDefaults(a.expr)
	for _, d := range diags {
		if w := hcl.ExprAsKeyword(a.expr); w != "" {
			d.Detail += didYouMean(w, typeWords)
		}
		a.ev.add(d)
	}
	a.failed = diags.HasErrors()
	if !a.failed {
		v.typ, v.defaults = t, defaults
	}
}

// declareVariables decodes variable blocks.
func (ev *evaluator) declareVariables(blocks []*block) {
	for _, b := range blocks {
		v := variable{name: b.label, typ: cty.DynamicPseudoType, rng: b.def, value: cty.DynamicVal}
		if old, ok := ev.variables[b.label]; ok {
			ev.errorf(b.def, "Duplicate variable", "The variable %q is declared at %s already.",
				b.label, fileLine(old.rng))
			continue
		}
		if !hclsyntax.ValidIdentifier(b.label) {
			ev.errorf(b.labelRng, "Invalid name", "A variable's name is a word of letters, digits, - and _.")
			continue
		}
		variableTable.fill(ev, b.content, scope{}, &v, allItems)
		v.subject = v.rng
		ev.variables[b.label] = &v
	}
}

// resolveVariables assigns every variable its value and validates it.
func (ev *evaluator) resolveVariables(in *inputs) {
	for _, name := range sortedKeys(ev.variables) {
		ev.variables[name].input = in.describe(name, ev.dir)
		ev.resolveVariable(ev.variables[name], in)
	}
	in.reportUnknown(ev)
	all := map[string]cty.Value{}
	for name, v := range ev.variables {
		all[name] = v.value
	}
	ev.base.Variables["var"] = cty.ObjectVal(all)
	for _, name := range sortedKeys(ev.variables) {
		ev.validateVariable(ev.variables[name])
	}
}

func (ev *evaluator) resolveVariable(v *variable, in *inputs) {
	v.value = cty.DynamicVal
	raw, ok := in.valueFor(ev, v)
	if !ok {
		if v.def == nil {
			if ev.allowUnset && !in.failed[v.name] {
				ev.leaveUnset(v)
			} else if !in.failed[v.name] {
				ev.errorf(v.rng, "No value for variable", "The variable %q has no default: give it with -var %s=..., "+
					"NOVAPLAN_VAR_%s or in a *.auto.npvars file.", v.name, v.name, v.name)
			}
			return
		}
		val, diags := ev.evaluate(v.def, nil)
		if diags.HasErrors() {
			hint := ""
			if refs := v.def.Variables(); len(refs) > 0 && !v.sensitive {
				hint = constantHint(refs[0], v.typ)
			}
			ev.errorf(v.def.Range(), "Invalid default",
				"A default is a constant: it can't use variables or functions.%s", hint)
			return
		}
		raw, v.valueExpr = val, v.def
		if !v.sensitive {
			v.subject = v.def.Range()
		}
	}
	ev.assignVariable(v, raw)
}

// assignVariable converts a value to the variable's type and stores it. The argument of a module may be sensitive.
func (ev *evaluator) assignVariable(v *variable, raw cty.Value) {
	ev.warnDropped(v, raw)
	val, err := ev.convertVariable(v, raw)
	if err == nil {
		if plain, _ := val.UnmarkDeep(); hasTooManyDigits(plain) {
			err = errors.New("a number has at most a thousand digits")
		}
	}
	if v.valueExpr != nil && !v.sensitive {
		ev.warnNumbers(v.valueExpr, v.typ, 0)
	}
	if err != nil {
		detail := fmt.Sprintf("The variable %q wants %s: %s.", v.name, typeexpr.TypeString(v.typ), err)
		if v.sensitive || raw.ContainsMarked() {
			detail = fmt.Sprintf("The variable %q wants %s. Its value isn't shown, because it is sensitive.",
				v.name, typeexpr.TypeString(v.typ))
		}
		ev.errorf(v.subject, "Wrong type of variable", "%s", detail)
		return
	}
	if v.sensitive {
		val = val.Mark(sensitiveMark(ev.qualify("var." + v.name)))
	}
	v.value = val
}

func (ev *evaluator) convertVariable(v *variable, val cty.Value) (cty.Value, error) {
	if val.IsNull() && v.notNull {
		if v.def != nil {
			val, _ = ev.evaluate(v.def, nil)
		}
		if val.IsNull() {
			return val, fmt.Errorf("it can't be null, because nullable is false")
		}
	}
	if v.defaults != nil && !val.IsNull() {
		val = v.defaults.Apply(val)
	}
	return convertCells(val, v.typ)
}

// validateVariable evaluates the conditions of a variable.
func (ev *evaluator) validateVariable(v *variable) {
	if !v.value.IsKnown() {
		return
	}
	for i := range v.validations {
		c := &v.validations[i]
		if !ev.requireOnlyVariables(c.condition.refs) || !ev.requireOnlyVariables(c.message.refs) {
			continue
		}
		a := arg{
			ev: ev, item: &c.condition, expr: c.condition.expr, rng: c.condition.rng, name: "condition",
			refs: c.condition.refs,
		}
		val, ok := a.evaluate()
		if !ok {
			continue
		}
		val, _ = val.UnmarkDeep()
		if !val.IsKnown() {
			continue
		}
		val, err := convert.Convert(val, cty.Bool)
		if err != nil || val.IsNull() {
			a.fail("Wrong type", "The condition of a validation is true or false.")
			continue
		}
		if val.True() {
			continue
		}
		ev.errorf(v.subject, "Invalid value for variable", "%s\n\nThis was checked by the validation rule at %s.",
			ev.validationMessage(v, &c.message), fileLine(c.rng))
	}
}

func (ev *evaluator) validationMessage(v *variable, item *attrItem) string {
	a := arg{ev: ev, item: item, expr: item.expr, rng: item.rng, name: "error_message", refs: item.refs}
	val, ok := a.evaluate()
	fallback := fmt.Sprintf("The value of var.%s is refused.", v.name)
	if !ok {
		return fallback
	}
	if val.ContainsMarked() {
		return fallback + " The error message isn't shown, because it contains a sensitive value."
	}
	s, err := convert.Convert(val, cty.String)
	if err != nil || s.IsNull() || !s.IsKnown() {
		return fallback
	}
	return strings.TrimSpace(s.AsString())
}

func (ev *evaluator) requireOnlyVariables(refs []hcl.Traversal) bool {
	for _, t := range refs {
		if t.RootName() != "var" {
			ev.refError(t, "Invalid reference", "A validation can use variables and functions only.")
			return false
		}
		if !ev.requireVariable(t) {
			return false
		}
	}
	return true
}
