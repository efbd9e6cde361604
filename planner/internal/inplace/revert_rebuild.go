package inplace

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
)

// revertRebuild plans to give an instance back the disks that a rebuild or a restore replaced. The current ones go to
// the trash, so a second revert undoes the first.
func (u *Updater) revertRebuild(inst *fleet.Instance, ask *plan.Ask) {
	entries := u.findReplacedDisks(inst, ask.Name)
	if entries == nil ||
		guard.RefuseLocked(u.draft, inst, inst.Want.Locked, "to take its "+u.replacedBy(entries[0])+" back") ||
		guard.RefuseUnconfirmed(u.draft, inst, "go back to another root disk") {
		return
	}
	if !inst.IsRunningOrStopped() {
		guard.ReportWrongPower(u.draft, inst, "go back to the root disk from before", "running or stopped")
		return
	}
	swaps := u.findSwaps(inst, entries)
	if swaps == nil || u.refuseProtectedDisks(inst, entries, swaps) {
		return
	}
	j := u.draft.Act(inst, state.Revert, plan.ActRevertRebuild, draft.AskReason(ask))
	j.Change.Interrupts = inst.Domain.Power == observed.PowerRunning
	j.Op.Kind, j.Change.Kind, j.Change.Details = state.Rebuilt, state.Rebuilt, u.describeSwaps(inst, entries, swaps)
	j.Change.Facts.Reverts = u.replacedBy(entries[0])
	u.draft.ReplacedDisks += len(swaps) - 1
	if at := slices.IndexFunc(entries, (*state.Trash).Replaced); at >= 0 {
		if was := entries[at].Was.Image; was != inst.Have.Image {
			j.Change.Attributes = []plan.AttributeChange{
				{Name: "image", Old: inst.Have.Image.Short(), New: was.Short()},
			}
		}
		j.Op.Trash = entries[at].ID
	}
	// Every level of the record can swap a root disk within its pool.
	if first, now := entries[0], inst.Have.Disks[swaps[0].Disk]; len(swaps) > 1 || !first.Replaced() ||
		swaps[0].Copy || now.Role != "root" ||
		state.PoolKey(first.Host, first.Pool) != state.PoolKey(inst.Have.Host, inst.Have.Pool) {
		j.Op.Swaps = swaps
	}
}

// refuseProtectedDisks refuses a revert that would move the current data of an instance or volume with prevent_destroy
// to the trash.
func (u *Updater) refuseProtectedDisks(inst *fleet.Instance, entries []*state.Trash, swaps []state.Swap) bool {
	var protected []string
	var others []*state.Trash
	for i, s := range swaps {
		if v := u.given.Index.Volumes[inst.Have.Disks[s.Disk].Volume.Address]; v != nil && v.Lifecycle.PreventDestroy {
			protected = append(protected, string(v.Address))
		} else {
			others = append(others, entries[i])
		}
	}
	if inst.Want.Lifecycle.PreventDestroy {
		protected, others = append(protected, string(inst.Address())), nil
	}
	if len(protected) == 0 {
		return false
	}
	u.draft.Fail(plan.Message{
		Code: plan.CodePreventDestroy, Address: inst.Address(), Source: inst.Source(), Blocks: true,
		Summary: fmt.Sprintf("%s can't be reverted: %s %s prevent_destroy",
			inst.Address(), phrase.List(protected, 8), phrase.Plural(len(protected), "has", "have")),
		Detail: append([]string{"A revert replaces disks. Apply lifecycle.prevent_destroy = false first."},
			singleReverts(inst, others)...),
	})
	return true
}

func (u *Updater) describeSwaps(inst *fleet.Instance, entries []*state.Trash, swaps []state.Swap) []string {
	var names, copies []string
	disks := inst.Have.BackedUpDisks()
	for i, s := range swaps {
		name := disks[slices.IndexFunc(disks, func(d state.NamedDisk) bool { return d.Index == s.Disk })].Name
		if names = append(names, name); s.Copy {
			copies = append(copies, fmt.Sprintf("%s is copied from %s on %s",
				name, entries[i].Pool.Dir(), u.given.HostName(entries[i].Host)))
		}
	}
	subject := phrase.List(names, 8) + phrase.Plural(len(names), " is", " are")
	if slices.Equal(names, []string{"root"}) {
		subject = "its root disk is"
	}
	return append([]string{fmt.Sprintf("%s again as on %s, before its %s; what %s now goes to the trash for %s",
		subject, phrase.Time(entries[0].At), u.replacedBy(entries[0]),
		phrase.Plural(len(names), "that holds", "they hold"), phrase.Duration(inst.Have.TrashRetention))}, copies...)
}

// replacedBy names the action that put a disk into the trash: "rebuild", "restore", "resolve" or "last revert".
func (u *Updater) replacedBy(t *state.Trash) string {
	op, known := u.given.State.Operations.Get(t.Operation)
	switch {
	case t.IsFromResolve():
		return "resolve"
	case known && op.Action == state.Revert:
		return "last revert"
	case known && op.Backup != nil, t.Parts > 0, !t.Replaced(): // The record forgets old operations.
		return "restore"
	}
	return "rebuild"
}

func (u *Updater) refuseRevert(inst *fleet.Instance, summary string, detail ...string) {
	u.draft.Fail(plan.Message{Code: plan.CodeNotInTrash, Address: inst.Address(), Source: inst.Source(), Blocks: true,
		Summary: string(inst.Address()) + " " + summary, Detail: detail})
}

// findReplacedDisks returns the entries of the trash that one operation has made: the named one, or the last if name is
// "". The ID of an entry names it alone. If there are none, or some are gone, it adds an error and returns nil.
func (u *Updater) findReplacedDisks(inst *fleet.Instance, name string) []*state.Trash {
	const listed = "`novaplan trash list` lists what there is, and until when."
	all := u.given.ReplacedDisks(inst.Have.UUID)
	at := slices.IndexFunc(all, func(t *state.Trash) bool { return name == "" || name == t.Name() || name == t.ID })
	switch {
	case len(all) == 0:
		u.refuseRevert(inst, "has nothing to revert: no resize of it waits for confirmation, "+
			"and the trash has no disk that a rebuild or a restore took from it", listed)
		return nil
	case at < 0:
		u.refuseRevert(inst, fmt.Sprintf("can't go back to %s: the trash has no root disk of it that is called so, "+
			"nor any other disk", name),
			listed)
		return nil
	}
	first := all[at]
	entries := slices.DeleteFunc(slices.Clone(all), func(t *state.Trash) bool {
		return t != first && (name == first.ID || t.Operation != first.Operation)
	})
	if slices.ContainsFunc(entries, func(t *state.Trash) bool {
		return guard.RefuseDoubted(u.draft, t, inst.Source())
	}) {
		return nil
	}
	if name != first.ID && len(entries) < first.Parts {
		u.refuseRevert(inst, fmt.Sprintf("can't be reverted as a whole: the trash has only %d of its %d disks of %s",
			len(entries), first.Parts, phrase.Time(first.At)), singleReverts(inst, entries)...)
		return nil
	}
	return entries
}

// singleReverts lists the commands that bring back one disk each, as far as that is possible.
func singleReverts(inst *fleet.Instance, entries []*state.Trash) (lines []string) {
	for _, t := range entries {
		if _, err := inst.Have.Swaps([]*state.Trash{t}); err == nil {
			lines = append(lines, fmt.Sprintf("%s brings back only %s.",
				advise.Command("revert -disk %s %s", t.ID, inst.Address()), t.DiskName()))
		}
	}
	return lines
}

// findSwaps pairs the entries with the instance's disks. If one has no place or is out of reach, it adds an error and
// returns nil.
func (u *Updater) findSwaps(inst *fleet.Instance, entries []*state.Trash) []state.Swap {
	swaps, err := inst.Have.Swaps(entries)
	if err != nil {
		u.refuseRevert(inst, "can't be reverted: "+err.Error(),
			append([]string{"Give it back to the instance first."}, singleReverts(inst, entries)...)...)
		return nil
	}
	for i, t := range entries {
		h := u.hosts.Get(t.Host)
		if !swaps[i].Copy || t.Pool.Shared || h != nil && h.Spec != nil && !h.IsOutOfReach() {
			continue
		}
		until := phrase.Time(t.Expires)
		if t.IsHeld() {
			until = "you delete it"
		}
		u.refuseRevert(inst, fmt.Sprintf("can't be reverted: %s from before is on %s, which is out of reach",
			t.DiskName(), u.given.HostName(t.Host)),
			fmt.Sprintf("It is kept until %s. That host must be in the spec, answer, and not be fenced.", until))
		return nil
	}
	return swaps
}
