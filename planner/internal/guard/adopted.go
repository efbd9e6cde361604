package guard

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
)

// RefuseOtherGuest refuses a block that names another guest than the one at its address. It blocks the plan, because
// the block's other edits are probably meant for the other guest too.
func RefuseOtherGuest(out *draft.Draft, inst *fleet.Instance) bool {
	have, want := inst.Have, inst.Want.Adopt
	if have.Found == nil && want == nil || have.Found != nil && want != nil && want.UUID == have.UUID {
		return false
	}
	m := plan.Message{Code: plan.CodeNotAdopted, Address: inst.Address(), Source: inst.Source(), Blocks: true,
		Summary: fmt.Sprintf("%s is the adopted domain %s, and must keep its adopt block", have.Address, have.Domain),
		Detail: []string{
			fmt.Sprintf("Write adopt { uuid = %q }. Another guest needs a block with another name.", have.UUID),
		}}
	if have.Found == nil {
		m.Summary = fmt.Sprintf("%s was made by novaplan, and can't become an adopted guest", have.Address)
		m.Detail = []string{"Put its block back as it was. The guest to adopt needs a block with another name."}
	}
	out.Fail(m)
	return true
}

// RefuseObstacle refuses an operation that needs an ability which an adopted guest lacks.
func RefuseObstacle(out *draft.Draft, inst *fleet.Instance, ability state.Ability) bool {
	o := inst.Have.Lacks(ability)
	if o != nil {
		out.Fail(plan.Message{Code: plan.CodeAdopted, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf("%s %s", inst.Address(), o)})
	}
	return o != nil
}

// RefuseAdopted refuses something that no adopted guest can do, for a reason.
func RefuseAdopted(out *draft.Draft, inst *fleet.Instance, action, why string) bool {
	if inst.Have.Found != nil {
		out.Fail(plan.Message{Code: plan.CodeAdopted, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf("%s is adopted and can't %s: %s", inst.Address(), action, why)})
	}
	return inst.Have.Found != nil
}

// RefuseFormerDisk refuses an adopted guest that is defined with, or runs on, a file that it has given up. That
// blocks a plan that would give the guest back, because only the record knows its disks.
func RefuseFormerDisk(given *input.Given, out *draft.Draft, inst *fleet.Instance) bool {
	if inst.Have.Found == nil || inst.Domain == nil {
		return false
	}
	var disks []state.Disk
	for _, file := range inst.Domain.Disks { // A definition that is back to the recorded one isn't inspected.
		disks = append(disks, state.Disk{Path: file})
	}
	if seen := inst.Host.Observed.Inspected[inst.Have.UUID]; seen != nil {
		disks = append(disks, seen.Disks...)
	}
	file, user := given.State.FormerDisk(inst.Have, disks), "the definition of %s names"
	if file == "" && inst.Want == nil { // An instance with a block is frozen for this.
		for _, live := range inst.Domain.LiveDisks {
			disks = append(disks, state.Disk{Path: live})
		}
		file, user = given.State.FormerDisk(inst.Have, disks), "%s runs on"
	}
	if file == "" {
		return false
	}
	var current []string
	for _, d := range inst.Have.Disks {
		current = append(current, fmt.Sprintf("%s (%s)", d.Path, d.Format))
	}
	out.Fail(plan.Message{Code: plan.CodeTransition, Address: inst.Address(), Source: inst.Source(),
		Blocks:  inst.Want == nil,
		Summary: fmt.Sprintf(user+" %s, which was replaced and is in the trash", inst.Address(), file),
		Detail: []string{
			"Its disks are " + phrase.List(current, 8) + ".",
			"If the guest has run on the other file, that has writes which these lack.",
			advise.Resolve(inst.Address()) + ".",
		}})
	return true
}
