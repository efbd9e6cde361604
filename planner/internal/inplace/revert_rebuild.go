package inplace

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/phrase"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
)

// revertRebuild plans to give an instance back the root disk that a rebuild replaced. The current disk goes to the
// trash, so a second revert undoes the first.
func (u *Updater) revertRebuild(inst *fleet.Instance, ask *plan.Ask) {
	trash := u.findReplacedRoot(inst, ask.Name)
	if trash == nil || guard.RefuseLocked(u.draft, inst, inst.Want.Locked, "to take its rebuild back") ||
		guard.RefuseUnconfirmed(u.draft, inst, "go back to another root disk") {
		return
	}
	if !inst.IsRunningOrStopped() {
		guard.ReportWrongPower(u.draft, inst, "go back to the root disk from before", "running or stopped")
		return
	}
	j := u.draft.Act(inst, state.Revert, plan.ActRevertRebuild, draft.AskReason(ask))
	j.Change.Interrupts = inst.Domain.Power == observed.PowerRunning
	if was := trash.Was.Image; was != inst.Have.Image {
		j.Change.Attributes = []plan.AttributeChange{{Name: "image", Old: inst.Have.Image.Short(), New: was.Short()}}
	}
	j.Change.Details = []string{
		fmt.Sprintf("its root disk is again as on %s; what that holds now goes to the trash for %s",
			phrase.Time(trash.At), phrase.Duration(inst.Have.TrashRetention)),
	}
	j.Op.Kind, j.Op.Trash = state.Rebuilt, trash.ID
	j.Change.Kind = j.Op.Kind
}

// findReplacedRoot returns the named root disk from the trash, or the newest if name is "". If none can be restored, it
// adds an error and returns nil.
func (u *Updater) findReplacedRoot(inst *fleet.Instance, name string) *state.Trash {
	m := plan.Message{Code: plan.CodeNotInTrash, Address: inst.Address(), Source: inst.Source(), Blocks: true,
		Summary: fmt.Sprintf("%s has nothing to revert: no resize of it waits for a word, "+
			"and the trash has no root disk that a rebuild took from it", inst.Address()),
		Detail: []string{"`novaplan trash` lists what there is, and until when."}}
	roots := u.given.ReplacedRoots(inst.Have.UUID)
	if len(roots) > 0 && name != "" {
		m.Summary = fmt.Sprintf("%s can't go back to %s: the trash has no root disk of it that is called so",
			inst.Address(), name)
		roots = slices.DeleteFunc(slices.Clone(roots), func(t *state.Trash) bool {
			return name != t.Name() && name != t.ID
		})
	}
	switch {
	case len(roots) == 0:
	case guard.RefuseDoubted(u.draft, roots[0], inst.Source()):
		return nil
	case state.PoolKey(roots[0].Host, roots[0].Pool) == state.PoolKey(inst.Have.Host, inst.Have.Pool):
		return roots[0]
	default:
		host := u.given.HostName(roots[0].Host)
		m.Summary = fmt.Sprintf("%s can't be reverted: its root disk from before is on %s, and it is on %s by now",
			inst.Address(), host, inst.Host.Name())
		m.Detail = []string{
			fmt.Sprintf("It is kept until %s. `novaplan migrate -to %s '%s'` first.",
				phrase.Time(roots[0].Expires), host, inst.Address()),
		}
	}
	u.draft.Fail(m)
	return nil
}
