package restore

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
)

// describeSystem says which image and properties come back with a root disk. It warns of those that can't.
func (r *restorer) describeSystem() (details []string) {
	st, have := r.given.State, r.inst.Have
	if have.Found != nil ||
		!slices.ContainsFunc(r.replaced, func(one state.Replacement) bool { return one.To.Boots() }) {
		return nil
	}
	next := st.Restored(have, &r.job)
	switch {
	case next.RootOrigin == state.RootUnknown:
		details = append(details, "the image of that root disk is not recorded, so no edit of image will rebuild it")
	case next.Image != have.Image:
		details = append(details, fmt.Sprintf("that root disk is of %s", next.Image))
	case next.ImageDigest != have.ImageDigest:
		details = append(details, fmt.Sprintf("that root disk is of another version of %s", next.Image))
	}
	before, after := have.PropertiesWith(st.WantedImage(have.Image)), next.PropertiesWith(st.WantedImage(next.Image))
	for _, name := range state.BootDifferences(before, after) {
		details = append(details,
			fmt.Sprintf("%s %s -> %s", name, cmp.Or(before[name], "default"), cmp.Or(after[name], "default")))
	}
	if !st.TellsBootProperties(&r.job, have) {
		return details
	}
	had := r.source.Guest.Properties
	for _, name := range state.BootDifferences(had, after) {
		advice := fmt.Sprintf("write %s = %q into the properties of its block", name, had[name])
		if had[name] == "" {
			advice = fmt.Sprintf("give %s its default in the properties of its block", name)
		}
		r.out.Warn(plan.Message{Code: plan.CodeProperties, Address: have.Address, Source: r.inst.Source(),
			Summary: fmt.Sprintf("%s keeps %s %s, but the system in %s ran with %s", have.Address, name,
				cmp.Or(after[name], "unset"), r.source.ID, cmp.Or(had[name], "the default")),
			Detail: []string{"If it doesn't boot, " + advice + "."}})
	}
	return details
}
