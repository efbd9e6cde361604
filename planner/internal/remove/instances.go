package remove

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/volume"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Instances terminates, forgets or discards the instances that left the spec, unless they are protected. Terminations
// free their room in the future fleet.
func Instances(
	given *input.Given, holds input.Holds, hosts *fleet.Hosts, future *placement.Fleet, volumes *volume.Ledger,
	out *draft.Draft, removed []*fleet.Instance,
) {
	for _, inst := range removed {
		removeInstance(given, holds, hosts, future, volumes, out, inst)
	}
	if !given.Options.Destroy {
		reportMistyped(given, out, removed)
	}
}

// reportMistyped reports the new removed blocks that are meant to keep a guest and name none, in a plan that terminates
// one. For an adopted guest that blocks the plan.
func reportMistyped(given *input.Given, out *draft.Draft, removed []*fleet.Instance) {
	var ending []spec.Address
	adopted := false
	for _, inst := range removed {
		if a := inst.Have.Address; out.Terminations[a] != nil && given.RemovedBlock(a) == nil {
			ending, adopted = append(ending, a), adopted || inst.Have.Found != nil
		}
	}
	if len(ending) == 0 {
		return
	}
	for _, r := range given.Spec.Removed {
		isOld := slices.ContainsFunc(given.Base().Spec.Removed, func(was spec.Removed) bool { return was.From == r.From })
		names := slices.ContainsFunc(removed, func(inst *fleet.Instance) bool { return r.From.Covers(inst.Have.Address) })
		if proposal := given.Desired.Proposal; proposal != nil && r.ToStack != "" {
			names = slices.ContainsFunc(proposal.Transfers, func(tr state.Transfer) bool { return r.From.Covers(tr.From) })
		}
		if r.Destroy || r.Parked != "" || r.From.Kind() != "instance" || isOld || names {
			continue
		}
		m := plan.Message{Code: plan.CodeNoInstance, Address: r.From, Source: r.Source, Blocks: adopted,
			Summary: fmt.Sprintf("the removed block for %s keeps no guest, and this plan terminates %s",
				r.From, phrase.Addresses(ending)),
			Detail: []string{"If it is meant to keep one of these, mend its address. Otherwise delete it."}}
		if adopted {
			out.Fail(m)
		} else {
			out.Warn(m)
		}
	}
}

func removeInstance(
	given *input.Given, holds input.Holds, hosts *fleet.Hosts, future *placement.Fleet, volumes *volume.Ledger,
	out *draft.Draft, inst *fleet.Instance,
) {
	if inst.Shelved != nil {
		if given.Options.Destroy || !guard.RefuseWithSibling(out, inst.Have.Address, "terminated") {
			discardShelved(given, holds, out, inst)
		}
		return
	}
	if !guard.CheckDecidable(given, holds, hosts, out, inst) {
		return
	}
	if keep := given.RemovedBlock(inst.Have.Address); keep != nil && !keep.Destroy {
		forget(given, out, inst, keep)
		return
	}
	if refuseProtected(given, out, inst) || !given.Options.Destroy &&
		(guard.RefuseWithSibling(out, inst.Have.Address, "terminated") || volumes.RefuseTermination(inst)) ||
		out.RefuseWithheld(inst.Have.Address) {
		return
	}
	reason := state.Reason{Code: plan.ReasonRemoved, Message: "it is no longer in the spec"}
	if given.Options.Destroy {
		reason = state.Reason{Code: plan.ReasonDestroy, Message: "destroy was asked for"}
	}
	promise := draft.PromiseTrash(inst.Have.TrashRetention)
	change := &plan.Change{
		Address: inst.Have.Address, Name: inst.Have.Address.Short(), Action: plan.ActTerminate, From: inst.Have.Host,
		Reason:     reason,
		Interrupts: true,
		Details:    []string{"disks " + promise},
		Facts:      plan.Facts{TrashPromise: promise},
	}
	if inst.Have.Found != nil {
		prepareAdopted(out, inst)
	}
	j := out.Add(&draft.Job{
		Op: state.Operation{
			Action: state.Terminate, Instance: inst.Have.Address, From: inst.Have.Host, Reason: reason,
		},
		From: inst.Host.Ordinal, To: -1, Occupant: given.Occupant(inst.Have),
	}, change)
	out.Terminations[inst.Have.Address] = j
	volumes.Release(inst.Have, j)
	future.Terminate(j.From, j.Occupant)
}

// prepareAdopted warns of the termination of an adopted guest, and gives it its stamp back if that is gone.
func prepareAdopted(out *draft.Draft, inst *fleet.Instance) {
	out.Warn(plan.Message{Code: plan.CodeAdopted, Address: inst.Have.Address,
		Summary: fmt.Sprintf("%s is the adopted domain %s, and is about to be terminated",
			inst.Have.Address, inst.Have.Domain),
		Detail: []string{
			fmt.Sprintf("To keep it, put its block back, with adopt { uuid = %q }.", inst.Have.UUID),
			fmt.Sprintf("To give it back as it is, write removed { from = %s }.", inst.Have.Address),
		}})
	findAdopted(inst)
	out.StampAgain(inst)
}

// findAdopted sets the Domain of an adopted guest, if its host has that.
func findAdopted(inst *fleet.Instance) {
	if seen := inst.Host.Observed; seen != nil && inst.Have.Found != nil {
		for i := range seen.Domains {
			if seen.Domains[i].UUID == inst.Have.UUID {
				inst.Domain = &seen.Domains[i]
			}
		}
	}
}

func forget(given *input.Given, out *draft.Draft, inst *fleet.Instance, keep *spec.Removed) {
	if keep.ToStack != "" { // Otherwise the proposal has given it away.
		out.Fail(plan.Message{Code: plan.CodeStackConflict, Address: inst.Have.Address, Source: keep.Source, Blocks: true,
			Summary: fmt.Sprintf("%s can't go to stack %s in this plan", inst.Have.Address, keep.ToStack),
			Detail:  []string{"Put its block back, apply the other edits first, and then remove it."}})
		return
	}
	if volumes := inst.Have.AttachedVolumes(); len(volumes) > 0 {
		out.Fail(plan.Message{Code: plan.CodeVolume, Address: inst.Have.Address, Source: keep.Source, Blocks: true,
			Summary: fmt.Sprintf("%s can't be forgotten while it has %s", inst.Have.Address, volumes[0].Volume.Address),
			Detail:  []string{"Take its attach blocks away and apply that first."}})
		return
	}
	if findAdopted(inst); guard.RefuseFormerDisk(given, out, inst) {
		return
	}
	reason := state.Reason{Code: plan.ReasonForgotten, Message: "removed without destroying" + draft.At(keep.Source)}
	details := []string{"the guest stays as it is, and is no longer managed"}
	if inst.Have.Autostart && inst.Have.Found != nil {
		details = append(details, "it gets its autostart back")
	}
	if slices.ContainsFunc(inst.Have.Disks, func(d state.Disk) bool { return len(given.BasesOf(inst.Have.Hosted(d))) > 0 }) {
		details = append(details, "it still needs the files of its snapshots, which nothing merges from now on")
	}
	if inst.Have.Kept != nil {
		details = append(details,
			"copies of its disks from before its last "+inst.Have.Kept.Noun()+" go to the trash for "+
				phrase.Duration(inst.Have.TrashRetention))
	}
	out.Add(&draft.Job{
		Op:   state.Operation{Action: state.Forget, Instance: inst.Have.Address, From: inst.Have.Host, Reason: reason},
		From: -1, To: -1, Occupant: given.Occupant(inst.Have),
	}, &plan.Change{
		Address: inst.Have.Address, Name: inst.Have.Address.Short(), Action: plan.ActForget, From: inst.Have.Host,
		Reason:  reason,
		Details: details,
	})
}

// discardShelved ends a shelved instance that left the spec.
func discardShelved(given *input.Given, holds input.Holds, out *draft.Draft, inst *fleet.Instance) {
	a := inst.Have.Address
	if _, returning := given.State.Instances.Get(string(a)); returning || len(out.JobsOf(a)) > 0 || holds.Has(a) {
		return // A later plan removes it, in the state that it has by then.
	}
	if keep := given.RemovedBlock(a); keep != nil && !keep.Destroy {
		out.Fail(plan.Message{Code: plan.CodeTransition, Address: a, Source: keep.Source, Blocks: true,
			Summary: fmt.Sprintf("%s can't be forgotten: it is shelved, so there is no guest to leave alone", a),
			Detail:  []string{"Put its block back and apply state = \"running\" first, or write destroy = true."}})
		return
	}
	if refuseProtected(given, out, inst) {
		return
	}
	promise := draft.PromiseTrash(inst.Have.TrashRetention)
	kept := "it is shelved: its images are " + promise
	if !inst.Shelved.InReach(inst.Shelved.Host) {
		kept += ", and can't be undeleted from there"
	}
	out.Discard = append(out.Discard, a)
	out.AddChange(&plan.Change{
		Address: a, Name: a.Short(), Action: plan.ActTerminate, From: inst.Shelved.Host, Interrupts: true,
		Reason:  state.Reason{Code: plan.ReasonRemoved, Message: "it is no longer in the spec"},
		Details: []string{kept}, Facts: plan.Facts{TrashPromise: promise},
	})
}

// refuseProtected refuses to terminate an instance that is locked or has prevent_destroy. The base spec decides,
// because the protection left the proposal together with the block.
func refuseProtected(given *input.Given, out *draft.Draft, inst *fleet.Instance) bool {
	was := given.Base().Index.Instances[inst.Have.Address]
	if was == nil {
		return false
	}
	if was.Lifecycle.PreventDestroy {
		out.Fail(plan.Message{
			Code: plan.CodePreventDestroy, Address: inst.Have.Address, Source: was.Source, Blocks: true,
			Summary: fmt.Sprintf("%s has prevent_destroy: it is not terminated", inst.Have.Address),
			Detail: []string{"To keep it, put the block back. Otherwise set lifecycle.prevent_destroy = false and " +
				"apply that first."},
		})
		return true
	}
	if was.Locked == "" {
		return false
	}
	m := guard.LockedError(inst, was.Locked, "terminate")
	m.Blocks = true
	out.Fail(m)
	return true
}
