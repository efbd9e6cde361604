package edits

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
)

// MarkIrreversible marks the lines that neither an edit of the spec nor the trash can take back, and those that
// create an instance or volume in the place of an earlier one.
func MarkIrreversible(given *input.Given, p *plan.Plan) {
	for i := range p.Changes {
		ch := &p.Changes[i]
		ch.Irreversible = whyIrreversible(given, ch)
		isNew := ch.Reason.Code == plan.ReasonNew || ch.Reason.Code == plan.ReasonSuccessor
		if ch.Action == plan.ActCreate && isNew {
			lives, _ := given.State.Lives.Get(string(ch.Address))
			ch.Anew = lives > 0
		}
	}
}

func whyIrreversible(given *input.Given, ch *plan.Change) string {
	const noTrash = "trash_retention is 0, so the trash doesn't keep the data"
	switch ch.Action {
	case plan.ActUpdate:
		if p := given.Desired.Proposal; p != nil &&
			slices.ContainsFunc(p.Transfers, func(tr state.Transfer) bool { return tr.From == ch.Address }) {
			return "no plan brings a guest back from another stack"
		}
	case plan.ActGrowVolume:
		return "a volume can't shrink again"
	case plan.ActRebuildElsewhere:
		return "it starts from its image, without the data of its local disks"
	case plan.ActTerminate, plan.ActRebuild, plan.ActRestoreBackup:
		if in, ok := given.State.Instances.Get(string(ch.Address)); ok && in.TrashRetention == 0 && !ch.Facts.Fills {
			return noTrash
		}
	case plan.ActDiscard:
		if len(ch.Operations) > 0 { // A snapshot is discarded without an operation.
			return "deleted backups don't go to the trash"
		}
	case plan.ActDeleteVolume:
		if v, ok := given.State.Volumes.Get(string(ch.Address)); ok && v.TrashRetention == 0 {
			return noTrash
		}
	}
	isDisk := func(a plan.AttributeChange) bool { return a.Name == "disk" || a.Name == "ephemeral" }
	if ch.Reason.Code != plan.ReasonResize || !slices.ContainsFunc(ch.Attributes, isDisk) {
		return ""
	}
	if in := given.Index.Instances[ch.Address]; in != nil && in.KeepsOld() {
		return "a disk can't shrink again once the resize is confirmed"
	}
	return "a disk can't shrink again"
}
