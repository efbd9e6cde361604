package inplace

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/edits"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/plan"
)

// ListOutdated returns the guests that will still have other user data or keys than their blocks. It leaves out what
// a block ignores, and the plan's own edits, about which it warns.
func (u *Updater) ListOutdated(kept []*fleet.Instance) (all []plan.Outdated) {
	if len(u.given.Options.Asks) > 0 {
		return nil
	}
	for _, inst := range kept {
		if inst.Want == nil || !u.given.Owns(inst.Address()) {
			continue
		}
		names := slices.DeleteFunc(u.outdated.BootData(inst.Have, inst.Want), inst.Want.Ignores)
		names = withoutDeliveredKey(inst.Want, names)
		if len(names) == 0 || slices.ContainsFunc(u.draft.JobsOf(inst.Address()), isRebuild) {
			continue
		}
		if was := u.baseBlock(inst); was != nil {
			edited := edits.FirstBoot(u.given, was, inst.Want)
			names = slices.DeleteFunc(names, func(name string) bool { return slices.Contains(edited, name) })
		}
		if len(names) > 0 {
			all = append(all, plan.Outdated{
				Address: inst.Address(), Attributes: names, Objection: guard.RebuildObjection(u.given.State, inst),
			})
		}
	}
	return all
}

func isRebuild(j *draft.Job) bool {
	return j.Op.Action == state.RebuildOrRestore || j.Op.Kind == state.RebuildElsewhere
}

// unseenEdits returns the edited attributes, except those that return to what the guest was built with.
func (u *Updater) unseenEdits(inst *fleet.Instance, edited []string) []string {
	if inst.Have.FirstBoot == nil {
		return edited
	}
	outdated := u.outdated.BootData(inst.Have, inst.Want)
	return slices.DeleteFunc(slices.Clone(edited), func(name string) bool {
		return (name == "user_data" || name == "keypair") && !slices.Contains(outdated, name)
	})
}
