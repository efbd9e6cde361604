package render

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/alike"
)

// outdatedLines returns a line for each set of attributes in which guests are outdated, and the remedy.
func outdatedLines(guests []wire.Outdated) string {
	if len(guests) == 0 {
		return ""
	}
	var b strings.Builder
	attributes := func(g wire.Outdated) string { return strings.Join(g.Attributes, ", ") }
	for _, same := range groupInOrder(guests, attributes) {
		fmt.Fprintf(&b, "Outdated %s in %s: %s\n", attributes(same[0]), Count(len(same), "guest"),
			alike.List(same, func(g wire.Outdated) string { return g.Address }))
	}
	return b.String() + adviseRebuild(guests) + adviseIgnoring(guests)
}

// adviseIgnoring says how to end the notice for what can be changed inside a guest, or returns "".
func adviseIgnoring(guests []wire.Outdated) string {
	for _, g := range guests {
		names := slices.DeleteFunc(slices.Clone(g.Attributes), func(name string) bool { return name == "image" })
		if len(names) > 0 {
			return "  If you have made the change in the guest, write `lifecycle { ignore_changes = [" +
				strings.Join(names, ", ") + "] }` in its block.\n"
		}
	}
	return ""
}

func adviseRebuild(guests []wire.Outdated) string {
	at := slices.IndexFunc(guests, func(g wire.Outdated) bool { return g.Objection == "" })
	if at < 0 {
		return "  A guest keeps what it was built with until it is rebuilt; " + guests[0].Objection + ".\n"
	}
	return "  A guest keeps what it was built with until a command such as " +
		advise.Command("rebuild %s", guests[at].Address) + " replaces its root disk.\n"
}

// outdatedSection sums up the outdated guests of a status.
func outdatedSection(s *wire.Status) string {
	var guests []wire.Outdated
	for i := range s.Instances {
		if in := &s.Instances[i]; len(in.Outdated) > 0 {
			guests = append(guests, wire.Outdated{
				Address: in.Address, Attributes: in.Outdated, Objection: in.RebuildObjection,
			})
		}
	}
	return textIf(len(guests) > 0, "\n") + outdatedLines(guests)
}
