package lang

import "github.com/novaplan/novaplan/spec"

var precacheTable = body("precache block",
	refsField("hosts", "host", func(p *spec.Precache) *[]spec.Address { return &p.Hosts }).or("all").is(
		"which hosts have it"),
	refsField("pools", "pool", func(p *spec.Precache) *[]spec.Address { return &p.Pools }).or("all").is(
		"which of their pools"),
)

// refsField reads a list of references, or what a block with count or for_each stands for.
func refsField[T any](name, kind string, at func(*T) *[]spec.Address) field[T] {
	return newField(name, "list of references to "+kind+"s", func(a *arg, dst *T) {
		if addresses, ok := a.references(kind); ok {
			*at(dst) = addresses
		}
	})
}

// references reads a list of references, each once.
func (a *arg) references(kind string) ([]spec.Address, bool) {
	v, ok := a.plain()
	if !ok || a.null {
		return nil, false
	}
	if v.Type().Equals(a.ev.kinds[kind].kind.objectType()) {
		a.fail("Wrong type", "%s wants a list of references to %ss: put square brackets around this one.", a.name, kind)
		return nil, false
	}
	if !v.CanIterateElements() {
		a.fail("Wrong type", "%s wants a list of references to %ss, this is %s.", a.name, kind, friendly(v))
		return nil, false
	}
	addresses := make([]spec.Address, 0, v.LengthInt())
	seen := make(map[spec.Address]bool, v.LengthInt())
	for it := v.ElementIterator(); it.Next(); {
		_, e := it.Element()
		address, ok := a.referenceValue(e, kind)
		if !ok {
			return nil, false
		}
		if !seen[address] {
			seen[address] = true
			addresses = append(addresses, address)
		}
	}
	return addresses, true
}
