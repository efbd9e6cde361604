package inplace

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attribute"
	"github.com/novaplan/novaplan/planner/internal/edits"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/images"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// ShowSettings adds a line for the edits of an instance that need no operation, because approval alone records them
// (see state.Propose). It warns about edits that a guest reads only at its first boot.
func (u *Updater) ShowSettings(inst *fleet.Instance) {
	was := u.baseBlock(inst)
	if was == nil {
		return
	}
	var diffs []plan.AttributeChange
	attribute.ShowSettings(was, inst.Want, func(name, old, now string) {
		diffs = append(diffs, plan.AttributeChange{Name: name, Old: old, New: now})
	})
	// For a rescued instance, ensureRescued applies or reports the edit.
	if inst.Want.State == spec.Rescued || images.Same(u.given, was.RescueImage, inst.Want.RescueImage) {
		diffs = slices.DeleteFunc(diffs, func(d plan.AttributeChange) bool { return d.Name == "rescue_image" })
	}
	first := withoutDeliveredKey(inst.Want, edits.FirstBoot(u.given, was, inst.Want))
	if u.given.Index.Flavors[inst.Want.Flavor] != nil && was.Flavor != inst.Want.Flavor &&
		len(u.sizeChanges(inst)) == 0 &&
		!inst.Want.Ignores("flavor") {
		diffs = append(diffs, plan.AttributeChange{
			Name: "flavor", Old: was.Flavor.Short(), New: inst.Want.Flavor.Short(),
		})
	}
	if inst.Rebuilt { // The new config drive applies these edits.
		first = nil
	}
	diffs = append(diffs, edits.FirstBootValues(first, was, inst.Want)...)
	if len(diffs) == 0 {
		return
	}
	u.draft.AddChange(&plan.Change{
		Address: inst.Address(), Name: inst.Address().Short(), Action: plan.ActUpdate, Attributes: diffs,
		Reason: state.Reason{Code: plan.ReasonSettings, Message: "recorded, the guest is not touched"},
	})
	if first = u.unseenEdits(inst, first); len(first) == 0 {
		return
	}
	m := plan.Message{Code: plan.CodeFirstBoot, Address: inst.Address(), Source: inst.Source(),
		Summary: fmt.Sprintf("%s: %s changed, which a guest reads at its first boot only",
			inst.Address(), strings.Join(first, ", ")),
		Detail: []string{
			"The running guest doesn't see it. Make the same change in the guest. " +
				u.adviseRebuild(inst, "Or %s makes its config drive anew, and its root disk with it."),
		}}
	switch had, wants := was.ConfigDrive.Type != spec.NoConfigDrive, inst.Want.ConfigDrive.Type != spec.NoConfigDrive; {
	case had != wants:
		m.Detail = []string{`A guest gets or loses its config drive when it is made anew. To keep its disks, apply ` +
			`state = "shelved", and then take that back.`}
	case !wants:
		m.Detail = []string{"It has no config drive. Make the same change in the guest."}
	}
	isUnlisted := func(name string) bool { return name != "user_data" && name != "keypair" || inst.Want.Ignores(name) }
	if listed := slices.DeleteFunc(slices.Clone(first), isUnlisted); len(listed) > 0 {
		m.Detail = append(m.Detail, "After a change in the guest, `lifecycle { ignore_changes = ["+
			strings.Join(listed, ", ")+"] }` keeps it from being listed as outdated.")
	}
	if slices.Contains(first, "keypair") {
		m.Detail = slices.Insert(m.Detail, 0, adviseKeypairUser)
	}
	u.draft.Warn(m)
}

// baseBlock returns the instance's block in the base spec. It returns nil if there is no proposal, or if both specs
// share the block.
func (u *Updater) baseBlock(inst *fleet.Instance) *spec.Instance {
	if u.given.Desired.Base == nil {
		return nil
	}
	was := u.given.Desired.Base.Index.Instances[inst.Have.Address]
	if was == inst.Want {
		return nil
	}
	return was
}
