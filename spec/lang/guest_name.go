package lang

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// What a host name may have: Linux's HOST_NAME_MAX, and the length of a label by RFC 1035.
const (
	maxGuestName  = 64
	maxGuestLabel = 63
)

// checkGuestName refuses a name that a guest can't have as its host name.
func (a *arg) checkGuestName(s string) {
	switch {
	case s != strings.Trim(s, "-."):
		a.invalid("The guest's host name doesn't begin or end with - or ., this is %q.", s)
	case s == "" || spec.GuestName(s) != s:
		a.invalid("The guest's host name has letters, digits, - and ., this is %q.", s)
	default:
		if why := badGuestName(s); why != "" {
			a.invalid("%s", why)
		}
	}
}

// badGuestName says why a name of letters, digits, dashes and dots is still none for a guest; "" when it is one.
func badGuestName(s string) string {
	labels := strings.Split(s, ".")
	long := slices.IndexFunc(labels, func(l string) bool { return len(l) > maxGuestLabel })
	edge := slices.IndexFunc(labels, func(l string) bool { return l != strings.Trim(l, "-") })
	switch {
	case slices.Contains(labels, ""):
		return fmt.Sprintf("A guest's host name can't have two dots in a row, this is %q.", s)
	case edge >= 0:
		return fmt.Sprintf("No part of a guest's host name begins or ends with -, this is %q.", s)
	case len(s) > maxGuestName:
		return fmt.Sprintf("The guest's host name has at most %d characters, as Linux has it, this has %d.",
			maxGuestName, len(s))
	case long >= 0:
		return fmt.Sprintf("The guest's host name has at most %d characters between two dots, this has %d: %q.",
			maxGuestLabel, len(labels[long]), labels[long])
	}
	return ""
}

// guestName warns of a host name that was made from the block's label and key, and that guests can't have. Before, such
// guests were built, and chose a name themselves.
func (c *checker) guestName(i *spec.Instance) {
	if why := badGuestName(i.Name); why != "" {
		c.warn("name", "Not a host name",
			"%s is called by its label and key. %s Give it a name of its own: name = \"...\".", i.Address, why)
	}
}
