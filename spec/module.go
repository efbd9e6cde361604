package spec

import (
	"iter"
	"strconv"
	"strings"
)

// ModuleKind is the kind of the address of a module: module.team, module.team["a"], module.team.module.db.
const ModuleKind = "module"

const modulePrefix = ModuleKind + "."

// cutModuleStep splits `module.name[key].rest`. It reports false if s doesn't begin with a module or ends with it. The
// key is in its canonical brackets, or empty.
func cutModuleStep(s string) (name, key, rest string, ok bool) {
	if s, ok = strings.CutPrefix(s, modulePrefix); !ok {
		return "", "", "", false
	}
	end := strings.IndexAny(s, ".[")
	if end < 0 || !isIdentifier(s[:end]) {
		return "", "", "", false
	}
	if name, s = s[:end], s[end:]; s[0] == '[' {
		if key, s, ok = cutBracket(s); !ok {
			return "", "", "", false
		}
		key = "[" + key + "]"
	}
	rest, ok = strings.CutPrefix(s, ".")
	return name, key, rest, ok
}

// Relative returns the address as the folder of its own module writes it, without a tenant and without modules.
func (a Address) Relative() Address {
	for a = a.Local(); ; {
		_, _, rest, ok := cutModuleStep(string(a))
		if !ok {
			return a
		}
		a = Address(rest)
	}
}

// Module returns the address of the module that holds a, with its key, or "" if a is in the folder itself.
func (a Address) Module() Address {
	if inner := a.Relative(); len(inner) < len(a.Local()) {
		return a[:len(a)-len(inner)-1]
	}
	return ""
}

// InModule returns the address that a, which has no tenant, has inside a module. An empty module is the folder itself.
func (a Address) InModule(module Address) Address {
	if module == "" || a == "" {
		return a
	}
	return module + "." + a
}

// Modules yields the modules around a, innermost first. A repeated one is yielded with its key and then without.
func (a Address) Modules() iter.Seq[Address] {
	return func(yield func(Address) bool) {
		for m := a.Module(); m != ""; m = m.Module() {
			if !yield(m) || m.Block() != m && !yield(m.Block()) {
				return
			}
		}
	}
}

// HoldsData reports whether the address is of an instance, a volume or a snapshot. These can take over each other's
// addresses; see Shift.
func (a Address) HoldsData() bool {
	kind := a.Kind()
	return kind == "instance" || kind == "volume" || kind == "snapshot"
}

// Keyless returns the address without any count or for_each keys, including its modules' keys.
func (a Address) Keyless() Address {
	if module := a.Module(); module != "" {
		return a.Relative().Block().InModule(module.Keyless())
	}
	return a.Block()
}

// Covers reports whether a is other, the block of other, or a module around other.
func (a Address) Covers(other Address) bool {
	rest, ok := strings.CutPrefix(string(other), string(a))
	return ok && a != "" && (rest == "" || rest[0] == '[' || rest[0] == '.')
}

// DefaultName returns the name of a block that sets none: the labels and keys of its modules and its own, joined by
// dashes. That keeps the blocks of one module apart when it is used twice.
func (a Address) DefaultName() string {
	p, err := a.parse()
	if err != nil {
		return string(a)
	}
	name := p.label
	if p.key != "" {
		key := p.key[1 : len(p.key)-1]
		if plain, err := strconv.Unquote(key); err == nil {
			key = plain
		}
		name += "-" + key
	}
	if p.module != "" {
		return p.module.DefaultName() + "-" + name
	}
	return name
}

// IsModuleName reports whether a module can have that label.
func IsModuleName(name string) bool { return isIdentifier(name) }
