package spec

import (
	"fmt"
	"strconv"
	"strings"
)

// Address names one block instance of a spec: "instance.web[2]", `instance.db["primary"]`,
// `flavor["m1.small"]`. It is the object's identity, and never depends on a host.
//
// The canonical form writes a label that is not an identifier as an index (`flavor["m1.small"]`),
// a count as [n] and a for_each key as ["key"]. The blocks of a tenant stack have its name as a
// prefix: "shop/instance.web[2]". A block in a module has the module's address before its own:
// `module.team["a"].instance.web[2]`.
type Address string

// NewAddress returns the canonical address of block kind.label without a key.
func NewAddress(kind, label string) Address {
	if isIdentifier(label) {
		return Address(kind + "." + label)
	}
	return Address(kind + "[" + strconv.Quote(label) + "]")
}

// Tenant returns the name of the tenant stack that the address belongs to, or "" if it belongs to the host stack.
func (a Address) Tenant() string {
	for i := range len(a) {
		switch a[i] {
		case '/':
			return string(a[:i])
		case '.', '[':
			return ""
		}
	}
	return ""
}

// Local returns the address as its own folder writes it, without a prefix.
func (a Address) Local() Address {
	if tenant := a.Tenant(); tenant != "" {
		return a[len(tenant)+1:]
	}
	return a
}

// In returns the address with a tenant's prefix, unless it is empty or has a prefix already.
func (a Address) In(tenant string) Address {
	if a == "" || tenant == "" || a.Tenant() != "" {
		return a
	}
	return Address(tenant) + "/" + a
}

// Index returns the address of element n of a block with count.
func (a Address) Index(n int) Address {
	return Address(string(a) + "[" + strconv.Itoa(n) + "]")
}

// Key returns the address of element key of a block with for_each.
func (a Address) Key(key string) Address {
	return Address(string(a) + "[" + strconv.Quote(key) + "]")
}

// Kind returns the block type: "instance", "host", ...
func (a Address) Kind() string {
	a = a.Relative()
	if i := strings.IndexAny(string(a), ".["); i >= 0 {
		return string(a[:i])
	}
	return string(a)
}

// Block returns the address without its count or for_each key.
func (a Address) Block() Address {
	if !strings.HasSuffix(string(a), "]") {
		return a
	}
	p, err := a.parse()
	if err != nil {
		return a
	}
	return p.block()
}

// Label returns the block's label: "web" for instance.web[2].
func (a Address) Label() string {
	p, err := a.parse()
	if err != nil {
		return string(a)
	}
	return p.label
}

// Short returns the label and key without the kind: "web[2]" for instance.web[2], and "team.web[2]" in module.team.
// Messages use it where no name is available; for a host they use Host.Name ("a1" for host.kvm["a1"]).
func (a Address) Short() string {
	if a == "" { // Most optional references are empty, and building a parse error is expensive.
		return ""
	}
	p, err := a.parse()
	if err != nil {
		return string(a)
	}
	if p.module != "" {
		return p.module.Short() + "." + p.label + p.key
	}
	return p.label + p.key
}

// ParseAddress checks s and returns its canonical form.
func ParseAddress(s string) (Address, error) {
	p, err := Address(s).parse()
	if err != nil {
		return "", err
	}
	return p.block() + Address(p.key), nil
}

type addressParts struct {
	tenant, kind, label, key string  // key is in its canonical brackets, or empty
	module                   Address // canonical, without the tenant
}

func (p addressParts) block() Address {
	return NewAddress(p.kind, p.label).InModule(p.module).In(p.tenant)
}

// MaxModuleDepth is how deeply modules can be nested.
const MaxModuleDepth = 16

// cutModules splits the modules off the beginning of s. It leaves those beyond MaxModuleDepth, which then don't parse.
func cutModules(s string) (module Address, rest string) {
	for range MaxModuleDepth {
		name, key, after, ok := cutModuleStep(s)
		if !ok {
			break
		}
		module, s = Address(modulePrefix+name+key).InModule(module), after
	}
	return module, s
}

func (a Address) parse() (addressParts, error) {
	bad := func() (addressParts, error) {
		return addressParts{}, fmt.Errorf("%q is not an address: want kind.label, kind.label[n] or kind.label[\"key\"]",
			string(a))
	}
	module, s := cutModules(string(a.Local()))
	tenant := a.Tenant()
	end := strings.IndexAny(s, ".[")
	if end <= 0 || !isIdentifier(s[:end]) || tenant != "" && CheckTenantName(tenant) != nil {
		return bad()
	}
	p := addressParts{tenant: tenant, module: module, kind: s[:end]}
	s = s[end:]
	if s[0] == '.' {
		s = s[1:]
		end = strings.IndexByte(s, '[')
		if end < 0 {
			end = len(s)
		}
		p.label, s = s[:end], s[end:]
		if !isIdentifier(p.label) {
			return bad()
		}
	} else {
		label, rest, ok := cutBracket(s)
		if !ok || label[0] != '"' {
			return bad()
		}
		p.label, _ = strconv.Unquote(label)
		s = rest
	}
	if s == "" {
		return p, nil
	}
	key, rest, ok := cutBracket(s)
	if !ok || rest != "" {
		return bad()
	}
	p.key = "[" + key + "]"
	return p, nil
}

// cutBracket splits `[x]rest`, where x is a decimal number or a quoted string, and returns x in
// canonical form.
func cutBracket(s string) (inner, rest string, ok bool) {
	if len(s) < 3 || s[0] != '[' {
		return "", "", false
	}
	s = s[1:]
	if s[0] == '"' {
		q, err := strconv.QuotedPrefix(s)
		if err != nil || len(s) == len(q) || s[len(q)] != ']' {
			return "", "", false
		}
		v, err := strconv.Unquote(q)
		if err != nil {
			return "", "", false
		}
		return strconv.Quote(v), s[len(q)+1:], true
	}
	end := strings.IndexByte(s, ']')
	if end < 0 {
		return "", "", false
	}
	n, err := strconv.Atoi(s[:end])
	if err != nil || n < 0 {
		return "", "", false
	}
	return strconv.Itoa(n), s[end+1:], true
}

func isIdentifier(s string) bool {
	for i, r := range s {
		letter := r == '_' || r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z'
		if !letter && (i == 0 || r != '-' && (r < '0' || r > '9')) {
			return false
		}
	}
	return s != ""
}
