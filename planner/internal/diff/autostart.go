package diff

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

const hasAutostart = "it has libvirt's autostart, so its host would start it a second time when it returns"

// mayAutostartTwice reports whether a lost instance has to wait because of its autostart. On a fenced host that
// answers, the operation removes the domain itself.
func mayAutostartTwice(given *input.Given, inst *fleet.Instance) bool {
	return given.State.MayAutostartTwice(inst.Have) && (!inst.Host.Reachable || given.Options.IsWhatIf())
}

func adviseNoAutostart(given *input.Given, inst *fleet.Instance) string {
	return fmt.Sprintf("If %s never boots again, or only without the links in /etc/libvirt/qemu/autostart, say so with %s.",
		inst.Host.Name(), advise.Command("fence %s -no-autostart", inst.Host.Name()))
}

// RefuseAutostart refuses each block of a proposal that has autostart, although its guests are to come back on another
// host without anybody being asked. It runs once new guests have their pools.
func RefuseAutostart(given *input.Given, out *draft.Draft) {
	if len(given.Options.Asks) > 0 || given.Desired.Base == nil && given.Options.Unasked {
		return
	}
	var built map[spec.Address]*state.Instance
	refused := map[spec.Address]bool{}
	for i := range given.Spec.Instances {
		want := &given.Spec.Instances[i]
		if !want.Autostart || want.Host != "" || !given.Owns(want.Address) || refused[want.Address.Block()] {
			continue
		}
		have, _ := given.State.Instances.Get(string(want.Address))
		if have == nil {
			if built == nil {
				built = builtGuests(out)
			}
			have = built[want.Address]
		}
		if why, cure := whyStartedElsewhere(given, want, have); why != "" {
			refused[want.Address.Block()] = true
			out.Fail(plan.Message{Code: plan.CodeAutostart, Address: want.Address, Source: want.Source, Blocks: true,
				Summary: fmt.Sprintf("%s can't have autostart: %s", want.Address.Block(), why),
				Detail: []string{"Its dead host would start a second copy when it returns. Remove autostart, and let a " +
					"server start the guest. Or " + cure + ", so that it waits for its host."}})
		}
	}
}

// whyStartedElsewhere says why a guest would come back on another host unasked, and which edit prevents that. have is
// nil if the guest has no host.
func whyStartedElsewhere(given *input.Given, want *spec.Instance, have *state.Instance) (why, cure string) {
	if want.OnHostLoss == spec.LossRebuild || want.OnHostLoss == spec.LossRestore {
		return fmt.Sprintf("on_host_loss = %q starts it on another host", want.OnHostLoss), "remove on_host_loss"
	}
	if have == nil || !given.Spec.Fencing.Enabled || len(want.Devices) > 0 ||
		have.Lacks(state.CanMove) != nil {
		return "", ""
	}
	isLocal := have.HasLocalData()
	if want.Pool != "" && !want.Ignores("pool") { // Its disks may be about to move there.
		isLocal = !given.PoolOf(want).Shared
	}
	if isLocal && !have.IsVolumeBacked() || slices.ContainsFunc(have.AttachedVolumes(), have.Travels) {
		return "", ""
	}
	return "its disks are shared, and fencing starts it on another host", "pin it with host"
}

// WarnOfAutostartOrder warns of each block that a proposal gives both autostart and a place in the order of starts.
func WarnOfAutostartOrder(given *input.Given, out *draft.Draft) {
	if given.Desired.Base == nil && given.State.Instances.Len() > 0 {
		return
	}
	hasBoth := func(in *spec.Instance) bool {
		return in != nil && in.Autostart && (len(in.DependsOn) > 0 || in.Priority != 0)
	}
	warned := map[spec.Address]bool{}
	for i := range given.Spec.Instances {
		want := &given.Spec.Instances[i]
		if !hasBoth(want) || !given.Owns(want.Address) || warned[want.Address.Block()] ||
			given.Desired.Base != nil && hasBoth(given.Desired.Base.Index.Instances[want.Address]) {
			continue
		}
		warned[want.Address.Block()] = true
		out.Warn(plan.Message{Code: plan.CodeAutostart, Address: want.Address, Source: want.Source,
			Summary: fmt.Sprintf("%s has autostart, which ignores depends_on and priority", want.Address.Block()),
			Detail: []string{"When its host boots, libvirt starts it in no particular order. If the order matters, " +
				"remove autostart, and let a server start the guests."}})
	}
}
