package inplace

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/edits"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/images"
	"github.com/novaplan/novaplan/planner/internal/phrase"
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
	diffs := settingChanges(was, inst.Want)
	if images.Same(u.given, was.RescueImage, inst.Want.RescueImage) {
		diffs = slices.DeleteFunc(diffs, func(d plan.AttributeChange) bool { return d.Name == "rescue_image" })
	}
	first := edits.FirstBoot(u.given, was, inst.Want)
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
	diffs = append(diffs, opaqueChanges(first)...)
	if len(diffs) == 0 {
		return
	}
	u.draft.AddChange(&plan.Change{
		Address: inst.Address(), Name: inst.Address().Short(), Action: plan.ActUpdate, Attributes: diffs,
		Reason: state.Reason{Code: plan.ReasonSettings, Message: "recorded, the guest is not touched"},
	})
	if len(first) == 0 {
		return
	}
	u.draft.Warn(plan.Message{Code: plan.CodeFirstBoot, Address: inst.Address(), Source: inst.Source(),
		Summary: fmt.Sprintf("%s: %s changed, which a guest reads at its first boot only",
			inst.Address(), strings.Join(first, ", ")),
		Detail: []string{
			fmt.Sprintf("The running guest doesn't see it. `novaplan rebuild '%s'` makes its config drive anew, "+
				"and its root disk with it.", inst.Address()),
		}})
}

// baseBlock returns the instance's block in the base spec. It returns nil if there is no proposal, or if both specs
// share the block.
func (u *Updater) baseBlock(inst *fleet.Instance) *spec.Instance {
	if u.given.Desired.Base == nil {
		return nil
	}
	if u.baseBlocks == nil {
		u.baseBlocks = u.given.Desired.Base.NewInstanceFinder()
	}
	was, _ := u.baseBlocks.Find(inst.Have.Address)
	if was == inst.Want {
		return nil
	}
	return was
}

// settingChanges lists the edited attributes that are only recorded.
func settingChanges(was, want *spec.Instance) []plan.AttributeChange {
	var diffs []plan.AttributeChange
	add := func(name, old, now string) {
		if old != now && !want.Ignores(name) {
			diffs = append(diffs, plan.AttributeChange{Name: name, Old: old, New: now})
		}
	}
	if was.TrashRetention != want.TrashRetention {
		add("trash_retention", phrase.Duration(was.TrashRetention), phrase.Duration(want.TrashRetention))
	}
	if was.ShutdownTimeout != want.ShutdownTimeout {
		add("shutdown_timeout", phrase.Duration(was.ShutdownTimeout), phrase.Duration(want.ShutdownTimeout))
	}
	add("on_poweroff", string(was.OnPoweroff), string(want.OnPoweroff))
	add("on_crash", string(was.OnCrash), string(want.OnCrash))
	add("on_io_error", string(was.OnIOError), string(want.OnIOError))
	add("on_host_loss", string(was.OnHostLoss), string(want.OnHostLoss))
	add("display", string(was.Display), string(want.Display))
	add("locked", was.Locked, want.Locked)
	// For a rescued instance, ensureRescued applies or reports the edit.
	if want.State != spec.Rescued && was.RescueImage != want.RescueImage {
		add("rescue_image", was.RescueImage.Short(), want.RescueImage.Short())
	}
	if a, b := was.Update.Interruptions(), want.Update.Interruptions(); a != b {
		add("update.max_parallel", fmt.Sprint(a), fmt.Sprint(b))
	}
	if a, b := healthyTime(was), healthyTime(want); a != b {
		add("update.min_healthy_time", phrase.Duration(a), phrase.Duration(b))
	}
	if a, b := describeBackup(was.Backup), describeBackup(want.Backup); a != b {
		add("backup", a, b)
	}
	if a, b := was.Lifecycle.PreventDestroy, want.Lifecycle.PreventDestroy; a != b {
		add("lifecycle.prevent_destroy", fmt.Sprint(a), fmt.Sprint(b))
	}
	return diffs
}

func describeBackup(b *spec.Backup) string {
	if b == nil {
		return ""
	}
	text := fmt.Sprintf("every %s, %d kept", phrase.Duration(b.Interval), b.Keep)
	if b.Elsewhere() {
		text += fmt.Sprintf(" (and %d daily, %d weekly, %d monthly) in %s%s, one of %d full",
			b.KeepDaily, b.KeepWeekly, b.KeepMonthly, b.Pool, b.Folder, b.ChainLength())
	}
	return text
}

func healthyTime(in *spec.Instance) time.Duration {
	if in.Update == nil {
		return 0
	}
	return in.Update.MinHealthyTime
}
