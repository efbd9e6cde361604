package refs

import (
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// Declared returns the address of every block in a spec.
func Declared(s *spec.Spec) map[spec.Address]bool {
	known := map[spec.Address]bool{}
	for b := range s.Heads() {
		known[b.Address] = true
	}
	return known
}

// Of returns the addresses of the blocks that an instance needs. Unset references are "".
func Of(in *spec.Instance) []spec.Address {
	var list []spec.Address
	for _, a := range in.References() {
		list = append(list, *a)
	}
	return list
}

// Number returns the position of a list element that is addressed by number: vm[2] or vm["2"].
func Number(a spec.Address) (int, bool) {
	if !strings.HasSuffix(string(a), "]") {
		return 0, false
	}
	key := strings.Trim(strings.TrimPrefix(string(a), string(a.Block())), `[]"`)
	n, err := strconv.Atoi(key)
	return n, err == nil
}

// Key returns the subscript of an address with its brackets, or "" if it has none.
func Key(a spec.Address) string { return strings.TrimPrefix(string(a), string(a.Block())) }

// DefaultName returns the name of an instance or volume whose block sets none.
func DefaultName(a spec.Address) string {
	name := a.DefaultName()
	if a.Kind() == "instance" {
		return spec.GuestName(name)
	}
	return name
}

// Selection is a set of addresses that the user named. It can be as large as the fleet.
type Selection map[spec.Address]bool

// Select returns the selection of the listed addresses.
func Select(list []spec.Address) Selection {
	s := make(Selection, len(list))
	for _, a := range list {
		s[a] = true
	}
	return s
}

// HasAny reports whether one of the addresses is selected, by itself or through its block or a module.
func (s Selection) HasAny(names []spec.Address) bool {
	return len(s) > 0 && slices.ContainsFunc(names, s.has)
}

func (s Selection) has(a spec.Address) bool {
	for module := range a.Modules() {
		if s[module] {
			return true
		}
	}
	return s[a] || s[a.Block()]
}
