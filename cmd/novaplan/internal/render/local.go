package render

import (
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/lazy"
)

// A tenant reads addresses as its folder writes them. They are changed before anything is laid out, so that columns
// stay aligned.

// prefixedAddress matches the beginning of an address with a prefix. An escape sequence of JSON may precede it.
var prefixedAddress = lazy.Regexp(`(^|\\[nt]|\\u[0-9a-f]{4}|[^\w/.-])([\w-]+)/` +
	`((?:instance|volume|snapshot|flavor|image|network|server_group|keypair|security_group|module|check)[.\[])`)

// LocalText returns text without the prefix of a tenant's addresses. tenant may be "".
func LocalText(tenant, text string) string {
	if tenant == "" || !strings.Contains(text, tenant+"/") {
		return text
	}
	var b strings.Builder
	end := 0
	for _, m := range prefixedAddress().FindAllStringSubmatchIndex(text, -1) {
		if text[m[4]:m[5]] == tenant {
			b.WriteString(text[end:m[4]])
			end = m[6]
		}
	}
	return b.String() + text[end:]
}

// Local returns a copy of a value of package wire with LocalText applied to all its strings. It returns v itself if
// tenant is "".
func Local[T any](tenant string, v *T) *T {
	if tenant == "" {
		return v
	}
	return withEditedJSON(v, func(text string) string { return LocalText(tenant, text) })
}

// LocalPlan is Local for a plan. It keeps the prefix where nothing else tells an old value from the new one, as when a
// folder's own flavor takes the place of the fleet's.
func LocalPlan(tenant string, p *wire.Plan) *wire.Plan {
	local := Local(tenant, p)
	if local == p {
		return p
	}
	for i := range local.Changes {
		for k, a := range local.Changes[i].Attributes {
			if a.Old == a.New {
				local.Changes[i].Attributes[k] = p.Changes[i].Attributes[k]
			}
		}
	}
	return local
}
