// Package attribute has the table of an instance's attributes: the effect of an edit, and how ignore_changes treats
// it. The language, the record and the planner read it. Begin with table.go.
//
// A new setting needs a field in spec.Instance, a row in instanceTable of spec/lang, and a row here.
package attribute

import (
	"slices"

	"github.com/novaplan/novaplan/spec"
)

type row struct {
	name   string // as in the language
	effect Effect
	ignore ignoreRule
	field
}

// Effect is a set of consequences that an edit has for an existing instance.
type Effect uint8

// The effects.
const (
	Planned   Effect = 1 << iota // a phase of the planner has its own code for the attribute
	Setting                      // plans show the edit, and approval records it without an operation
	FirstBoot                    // plans warn that the guest won't see the edit; a rebuild applies it
	Hardware                     // a reboot or migration warns if the edit is not applied yet
)

// ignoreRule says how lifecycle.ignore_changes treats an attribute.
type ignoreRule int

const (
	keepByName  ignoreRule = iota // it can be named, and a proposal then keeps the previous value
	keepWithAll                   // likewise, but only with "all"
	checkByName                   // it can be named, and all code that compares it must call Instance.Ignores
	notIgnorable
)

// Names returns the attributes that have all effects in a set.
func Names(e Effect) (names []string) {
	for _, r := range table {
		if r.effect&e == e {
			names = append(names, r.name)
		}
	}
	return names
}

// Ignorable returns the words that ignore_changes accepts.
func Ignorable() []string {
	names := []string{"all"}
	for _, r := range table {
		if r.ignore == keepByName || r.ignore == checkByName {
			names = append(names, r.name)
		}
	}
	return names
}

// KeepIgnored gives the attributes that in ignores their previous values, unless a value refers to a block that is no
// longer declared.
func KeepIgnored(in, was *spec.Instance, declared map[spec.Address]bool) {
	for _, r := range table {
		ignored := r.ignore == keepByName && in.Ignores(r.name) || r.ignore == keepWithAll && in.Ignores("all")
		if ignored && (r.equal(in, was) || !r.dangles(was, declared)) {
			r.copy(in, was)
		}
	}
}

// dangles reports whether the attribute refers to a block that is not declared.
func (r *row) dangles(in *spec.Instance, declared map[spec.Address]bool) bool {
	var alone spec.Instance
	r.copy(&alone, in)
	return slices.ContainsFunc(alone.References(), func(a *spec.Address) bool { return *a != "" && !declared[*a] })
}

// Copy copies the attributes with an effect.
func Copy(e Effect, to, from *spec.Instance) {
	for _, r := range table {
		if r.effect&e != 0 {
			r.copy(to, from)
		}
	}
}

// Edited names the attributes with an effect that differ and are not ignored.
func Edited(e Effect, was, want *spec.Instance) (names []string) {
	for _, r := range editedRows(e, was, want) {
		names = append(names, r.name)
	}
	return names
}

// ShowSettings calls show with each plan line for the settings that differ and are not ignored.
func ShowSettings(was, want *spec.Instance, show func(name, old, now string)) {
	for _, r := range editedRows(Setting, was, want) {
		for _, l := range r.lines {
			if old, now := Format(l.value(was)), Format(l.value(want)); old != now {
				show(r.name+l.suffix, old, now)
			}
		}
	}
}

func editedRows(e Effect, was, want *spec.Instance) (rows []*row) {
	for i := range table {
		if r := &table[i]; r.effect&e != 0 && !r.equal(was, want) && !want.Ignores(r.name) {
			rows = append(rows, r)
		}
	}
	return rows
}
