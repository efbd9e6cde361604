package lang

import (
	"strings"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/spec"
)

// boolStrings lists the strings that people write for true and false because other tools accept them.
var boolStrings = map[string]bool{
	"true": true, "yes": true, "on": true, "y": true, "t": true, "1": true, "enabled": true, "enable": true,
	"false": false, "no": false, "off": false, "n": false, "f": false, "0": false, "disabled": false, "disable": false,
	"none": false, "never": false, "null": false, "unlocked": false, "not locked": false,
}

// parseBoolString interprets a string that was meant as a bool.
func parseBoolString(v cty.Value) (value, ok bool) {
	if v.IsNull() || !v.IsKnown() || v.Type() != cty.String {
		return false, false
	}
	value, ok = boolStrings[strings.ToLower(strings.TrimSpace(v.AsString()))]
	return value, ok
}

func setLocked(a *arg, i *spec.Instance) {
	v, ok := a.plainValue()
	if !ok || a.null {
		return
	}
	value, isBool := parseBoolString(v)
	// "yes" is accepted as a reason, since it locks as intended.
	isNoReason := isBool && (!value || strings.EqualFold(v.AsString(), "true"))
	isBlank := v.Type() == cty.String && strings.TrimSpace(v.AsString()) == ""
	_, isCondition := a.expr.(*hclsyntax.ConditionalExpr)
	if (isNoReason || isBlank) && a.isComputed() && !(isCondition && v.AsString() == "false") {
		if v, ok = a.convert(v, cty.Bool); !ok {
			return
		}
	}
	switch {
	case v.Type() == cty.Bool && v.True():
		i.Locked = "locked = true"
	case v.Type() == cty.Bool:
		i.Locked = ""
	case isNoReason:
		refuseQuotedBool(a, v.AsString(), value)
	case v.Type() == cty.String && !isBlank:
		i.Locked = v.AsString()
	default:
		a.invalid("locked is true, false or the reason, this is %s.", describeValue(v))
	}
}

// refuseQuotedBool refuses a string such as "no", which would lock the instance with that reason. A conditional whose
// other result is a string converts false to such a string too.
func refuseQuotedBool(a *arg, text string, value bool) {
	if _, condition := a.expr.(*hclsyntax.ConditionalExpr); condition && text == "false" {
		a.invalid("Beside a text in a condition, false is the text \"false\", which would be the reason. " +
			"Write null instead.")
		return
	}
	a.invalid("This is the text %q, which would be the reason of the lock. Write true or false without quotes: "+
		"locked = %t.", text, value)
}
