package api

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

// Simultaneous applies come from folders that may lack each other's changes, so the later one would undo the earlier
// one, and with -auto-approve no person sees that in the plan.

// checkOverlap returns an error if an unattended approval would undo changes that were applied while its command ran.
// An approval is valid only for its base revision, so no revision can slip in after this check.
func checkOverlap(st state.State, a *planner.Approval, u *wire.Unattended) error {
	if u == nil || a.Base != st.Head(a.Tenant()) || a.Spec == nil && !a.Options.Destroy {
		return nil
	}
	now := st.Part(a.Tenant())
	next := planner.Propose(st, cmp.Or(a.Spec, now), a.Options).Part(a.Tenant())
	ours := convert.Difference(now, next)
	for _, rev := range st.Revisions.All() {
		if len(ours) == 0 || rev.TenantName() != a.Tenant() || !slices.Contains(u.Simultaneous, rev.Number) {
			continue
		}
		before := &spec.Spec{} // if the base is no longer kept, every block counts as added by rev
		after, err := st.SpecOf(rev)
		if base, kept := st.RevisionByNumber(rev.Base); kept && err == nil {
			before, err = st.SpecOf(base)
		}
		if err != nil {
			return err
		}
		if lost := revertedChanges(before, after, ours); len(lost) > 0 {
			return overlapError(rev, lost)
		}
	}
	return nil
}

// revertedChanges describes the changes from before to after that again touches too, one line for each block.
func revertedChanges(before, after *spec.Spec, again []wire.BlockDiff) []string {
	theirs := map[string]wire.BlockDiff{}
	for _, d := range convert.Difference(before, after) {
		theirs[d.Address] = d
	}
	var lines []string
	for _, ours := range again {
		other, both := theirs[ours.Address]
		switch {
		case !both, spec.Address(ours.Address).Kind() == "output": // An output follows from other blocks.
		case other.Change != "changed" || ours.Change != "changed":
			lines = append(lines,
				fmt.Sprintf("%s was just %s and would be %s", ours.Address, other.Change, ours.Change))
		default:
			if names := commonAttributes(other, ours); names != "" {
				lines = append(lines,
					fmt.Sprintf("%s: %s was just changed and would be changed again", ours.Address, names))
			}
		}
	}
	return lines
}

func commonAttributes(a, b wire.BlockDiff) string {
	var names []string
	for _, x := range a.Attributes {
		if slices.ContainsFunc(b.Attributes, func(y wire.Attribute) bool {
			return strings.HasPrefix(x.Name+".", y.Name+".") || strings.HasPrefix(y.Name+".", x.Name+".")
		}) {
			names = append(names, x.Name)
		}
	}
	return strings.Join(names, ", ")
}

// maxListedBlocks is how many blocks a refusal names.
const maxListedBlocks = 10

func overlapError(rev *state.Revision, lost []string) error {
	e := &wire.Error{Code: wire.CodeConflict, Message: "this would take back what was applied at the same time"}
	e.Detail = []string{fmt.Sprintf("Revision %d is by %s.", rev.Number, rev.By)}
	e.Detail = append(e.Detail, phrase.Abridge(lost, maxListedBlocks, "... and %d more")...)
	e.Detail = append(e.Detail,
		"Nothing was changed. Get those changes into your files (git pull), or apply only your own with -target.",
		"To take them back on purpose, run it again without -auto-approve and confirm the plan.")
	return e
}
