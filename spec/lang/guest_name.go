package lang

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// checkGuestName refuses a name that a guest can't have as its host name.
func (a *arg) checkGuestName(s string) {
	switch {
	case s != strings.Trim(s, "-."):
		a.invalid("The guest's host name doesn't begin or end with - or ., this is %q.", s)
	case s == "" || spec.GuestName(s) != s:
		a.invalid("The guest's host name has letters, digits, - and ., this is %q.", s)
	default:
		if reason := guestNameProblem(s); reason != "" {
			a.invalid("%s", reason)
		}
	}
}

// guestNameProblem explains why a name of letters, digits, dashes and dots isn't a valid host name, or returns "" if it
// is valid.
func guestNameProblem(s string) string {
	labels := strings.Split(s, ".")
	long := slices.IndexFunc(labels, func(l string) bool { return len(l) > spec.MaxGuestLabel })
	edge := slices.IndexFunc(labels, func(l string) bool { return l != strings.Trim(l, "-") })
	switch {
	case slices.Contains(labels, ""):
		return fmt.Sprintf("A guest's host name can't have two dots in a row, this is %q.", s)
	case edge >= 0:
		return fmt.Sprintf("No part of a guest's host name begins or ends with -, this is %q.", s)
	case len(s) > spec.MaxGuestName:
		return fmt.Sprintf("The guest's host name has at most %d characters, as Linux has it, this has %d.",
			spec.MaxGuestName, len(s))
	case long >= 0:
		return fmt.Sprintf("The guest's host name has at most %d characters between two dots, this has %d: %q.",
			spec.MaxGuestLabel, len(labels[long]), labels[long])
	}
	return ""
}

// checkDefaultGuestName warns if the name derived from the block's label and key isn't a valid host name. It is not an
// error, because earlier versions built such guests, which then chose their own names.
func (c *checker) checkDefaultGuestName(i *spec.Instance) {
	if reason := guestNameProblem(i.Name); reason != "" {
		c.warn("name", "Not a host name",
			"%s is called by its label and key. %s A new guest is told %q instead. "+
				"Give it a name of its own: name = \"...\".", i.Address, reason, spec.ValidGuestName(i.Name))
	}
}
