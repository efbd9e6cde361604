package lang

import (
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/spec"
)

// setMetadata reads an instance's metadata. The password in it may be sensitive, and becomes a secret in any case.
func setMetadata(a *arg, i *spec.Instance) {
	v, ok := a.evaluate()
	if !ok {
		return
	}
	var password cty.Value
	hasPassword := false
	if a.ev.replay == nil { // An evaluated spec may have the password in its metadata.
		v, password, hasPassword = cutPassword(v)
	}
	if hasPassword {
		a.refs = nil // A diagnostic would show their values.
	}
	if v, ok = a.requirePlain(v); !ok || a.null {
		return
	}
	metadata, ok := a.textMapOf(v)
	if !ok {
		return
	}
	i.Metadata = metadata
	if !hasPassword {
		return
	}
	text, ok := a.secretText(password, "metadata."+spec.AdminPassKey)
	a.null = false
	switch {
	case ok && text == "":
		metadata[spec.AdminPassKey] = ""
	case ok:
		i.AdminPass = spec.NewSecret(text)
	}
}

// cutPassword takes the password out of a map or object. It leaves one alone that is sensitive as a whole.
func cutPassword(v cty.Value) (rest, password cty.Value, found bool) {
	if t := v.Type(); v.IsMarked() || !v.IsKnown() || v.IsNull() || !t.IsObjectType() && !t.IsMapType() {
		return v, password, false
	}
	entries := v.AsValueMap()
	if password, found = entries[spec.AdminPassKey]; !found {
		return v, password, false
	}
	delete(entries, spec.AdminPassKey)
	return cty.ObjectVal(entries), password, true
}
