package diff

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// WarnOfProtections warns once of each block whose on_host_loss can't take effect, because that would replace protected
// disks. It runs once new guests have their pools.
func WarnOfProtections(given *input.Given, out *draft.Draft) {
	if len(given.Options.Asks) > 0 || given.IsEvacuation() {
		return
	}
	var built map[spec.Address]*state.Instance
	warned := map[spec.Address]bool{}
	for i := range given.Spec.Instances {
		want := &given.Spec.Instances[i]
		isRebuilt := want.OnHostLoss == spec.LossRebuild && want.Protection() != ""
		if !isRebuilt && (want.OnHostLoss != spec.LossRestore || want.Replica != nil) || warned[want.Address.Block()] {
			continue
		}
		have, _ := given.State.Instances.Get(string(want.Address))
		if have == nil {
			if built == nil {
				built = builtGuests(out)
			}
			have = built[want.Address]
		}
		if why := whyProtectionKeepsDown(given, want, have); why != "" {
			warned[want.Address.Block()] = true
			out.Warn(plan.Message{Code: plan.CodeStaysDown, Address: want.Address, Source: want.Source,
				Summary: fmt.Sprintf("%s stays down if its host dies: %s, and on_host_loss = %q would replace its disks",
					want.Address.Block(), why, want.OnHostLoss),
				Detail: []string{`With a replica block and on_host_loss = "restore", it comes back by itself and ` +
					`stays protected. To have it wait for a person, write on_host_loss = "wait".`}})
		}
	}
}

func builtGuests(out *draft.Draft) map[spec.Address]*state.Instance {
	built := map[spec.Address]*state.Instance{}
	for _, j := range out.Jobs {
		if j.Op.Action == state.Create {
			built[j.Op.Instance] = j.Op.Build
		}
	}
	return built
}

// whyProtectionKeepsDown returns the clause that names the protection of a guest's local disks, or "". have may be nil.
func whyProtectionKeepsDown(given *input.Given, want *spec.Instance, have *state.Instance) string {
	switch {
	case have == nil:
		return ""
	case want.Protection() != "" && (have.HasLocalData() || want.OnHostLoss == spec.LossRestore && have.NeedsCopy()):
		return "its block has " + want.Protection()
	}
	for _, d := range have.AttachedVolumes() {
		v := given.Index.Volumes[d.Volume.Address]
		if v != nil && v.Lifecycle.PreventDestroy && have.Travels(d) && want.OnHostLoss == spec.LossRestore {
			return string(v.Address.Local()) + " has prevent_destroy"
		}
	}
	return ""
}
