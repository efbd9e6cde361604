package fleet

import (
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// HandEdits returns the edits of a guest that novaplan built, apart from those that were undone and those that its
// block has just taken over. want may be nil.
func HandEdits(d *observed.Domain, have *state.Instance, want *spec.Instance) (edits []observed.HandEdit) {
	if d == nil || len(d.Edits) == 0 || have.Found != nil {
		return nil
	}
	for _, e := range d.Edits {
		isTakenOver := want != nil && slices.Contains(want.XMLPatch, e.Patch) &&
			!slices.Contains(have.Setup.OrNone().Patch, e.Patch)
		isLeftByResize := e.Live && have.Spare.VCPUs > 0 && e.Path == "/domain/vcpu/@current"
		if !e.Undone && !isTakenOver && !isLeftByResize {
			edits = append(edits, e)
		}
	}
	return edits
}

// NameEdit returns the part of the definition that an edit concerns.
func NameEdit(e observed.HandEdit) string {
	name := strings.TrimPrefix(strings.TrimPrefix(e.Path, "/domain/"), "devices/")
	if e.Live {
		return name + " (live)"
	}
	return name
}

// NameEdits names the first few of some edits.
func NameEdits(edits []observed.HandEdit) string {
	var names []string
	for _, e := range edits {
		names = append(names, NameEdit(e))
	}
	return phrase.List(names, 3)
}

// EditDrift describes the edits of a domain in one clause, if it has any.
func EditDrift(d *observed.Domain, have *state.Instance) []string {
	if edits := HandEdits(d, have, nil); len(edits) > 0 {
		return []string{"edited by hand: " + NameEdits(edits)}
	}
	return nil
}
