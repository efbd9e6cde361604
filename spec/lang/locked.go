package lang

import (
	"strings"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/spec"
)

// answers are the texts that people write for true and false, because other tools take them.
var answers = map[string]bool{
	"true": true, "yes": true, "on": true, "y": true, "t": true, "1": true, "enabled": true, "enable": true,
	"false": false, "no": false, "off": false, "n": false, "f": false, "0": false, "disabled": false, "disable": false,
	"none": false, "never": false, "null": false, "unlocked": false, "not locked": false,
}

// answer reads a text that was meant for true or false.
func answer(v cty.Value) (is, ok bool) {
	if v.IsNull() || !v.IsKnown() || v.Type() != cty.String {
		return false, false
	}
	is, ok = answers[strings.ToLower(strings.TrimSpace(v.AsString()))]
	return is, ok
}

func setLocked(a *arg, i *spec.Instance) {
	v, ok := a.plain()
	if !ok || a.null {
		return
	}
	is, answered := answer(v)
	switch {
	case v.Type() == cty.Bool && v.True():
		i.Locked = "locked = true"
	case v.Type() == cty.Bool:
		i.Locked = ""
	case answered && (!is || strings.EqualFold(v.AsString(), "true")): // "yes" locks, as it says
		lockedInQuotes(a, v.AsString(), is)
	case v.Type() == cty.String && strings.TrimSpace(v.AsString()) != "":
		i.Locked = v.AsString()
	default:
		a.invalid("locked is true, false or the reason, this is %s.", friendly(v))
	}
}

// lockedInQuotes refuses a text that would lock with the reason "no". Beside a reason in a condition, false becomes
// such a text too.
func lockedInQuotes(a *arg, text string, is bool) {
	if _, condition := a.expr.(*hclsyntax.ConditionalExpr); condition && text == "false" {
		a.invalid("Beside a text in a condition, false is the text \"false\", which would be the reason. " +
			"Write null instead.")
		return
	}
	a.invalid("This is the text %q, which would be the reason of the lock. Write true or false without quotes: "+
		"locked = %t.", text, is)
}
