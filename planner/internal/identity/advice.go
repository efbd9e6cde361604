package identity

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// describe states which element is which, one line each.
func (s *shuffle) describe() []string {
	var lines []string
	for _, one := range s.renames {
		lines = append(lines, fmt.Sprintf("%s was %s and is %s now.", one.name, one.from, one.to))
	}
	where := "in the list"
	if s.list == "" {
		where = "in the spec"
	}
	for _, e := range slices.Concat(s.displaced, s.ended) {
		lines = append(lines,
			fmt.Sprintf("%s was %s and isn't %s any more: %s.", e.name, e.address, where, describeFate(e.address)))
	}
	for _, e := range s.fresh {
		lines = append(lines, fmt.Sprintf("%s is new, as %s.", e.name, e.address))
	}
	return lines
}

func describeFate(a spec.Address) string {
	if a.Kind() != "instance" {
		return "its data goes to the trash"
	}
	return "it is terminated"
}

// confirmingBlocks returns the moved and removed blocks that confirm the shuffle.
func (s *shuffle) confirmingBlocks() []string {
	var lines []string
	for _, one := range s.condensed {
		lines = append(lines, movedLines(one.from, one.to)...)
	}
	for _, e := range s.displaced {
		lines = append(lines, removedLines(e.address)...)
	}
	return lines
}

func movedLines(from, to spec.Address) []string {
	return []string{"moved {", fmt.Sprintf("  from = %s", from), fmt.Sprintf("  to   = %s", to), "}"}
}

func removedLines(from spec.Address) []string {
	return []string{"removed {", fmt.Sprintf("  from    = %s", from), "  destroy = true", "}"}
}
