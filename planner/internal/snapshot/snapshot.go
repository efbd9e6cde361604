package snapshot

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/estimate"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Reconcile takes the snapshots whose blocks are new and discards those whose blocks are gone. The draft must already
// hold the creates, because an instance that is built from a snapshot has to wait for it.
func Reconcile(given *input.Given, holds input.Holds, hosts *fleet.Hosts, out *draft.Draft) {
	if len(given.Options.Asks) > 0 {
		return
	}
	for i := range given.Spec.Snapshots {
		s := &given.Spec.Snapshots[i]
		warnOtherScope(given, out, s)
		if s.Volume == "" && isToBeTaken(given, holds, out, s) {
			takeDeclared(given, hosts, out, s)
		}
	}
	for _, s := range given.State.Snapshots.All() {
		if !given.Owns(s.Address) || isKept(given, s) || holds.Lists(s.Address) {
			continue
		}
		if v := given.State.HeirOf(given.Spec, s.Address); v != nil {
			warnKept(out, s.Address, v.Address, v.Source)
		} else {
			discard(given, out, s, state.Reason{Code: plan.ReasonRemoved, Message: "it is no longer in the spec"})
		}
	}
	linkDependents(given, out)
}

// isToBeTaken reports whether this plan has to take the snapshot of a block.
func isToBeTaken(given *input.Given, holds input.Holds, out *draft.Draft, s *spec.Snapshot) bool {
	return !given.State.Exists(s.Address) && out.SnapshotJob(s.Address) == nil &&
		given.Owns(s.Address) && !holds.Has(s.Of()) && !holds.Lists(s.Address)
}

// warnOtherScope warns if a block asks for other disks than its snapshot has.
func warnOtherScope(given *input.Given, out *draft.Draft, b *spec.Snapshot) {
	s, taken := given.State.Snapshots.Get(string(b.Address))
	if !taken || !given.Owns(b.Address) || b.IsImage() && s.HasRoot() ||
		s.AllDisks == b.AllDisks && s.IsImage() == b.IsImage() && s.Only == "" {
		return
	}
	out.WarnUnreached(plan.Message{Code: plan.CodeNameTaken, Address: b.Address, Source: b.Source,
		Summary: fmt.Sprintf("%s exists and is not taken again: it has %s", b.Address, describeScope(s)),
		Detail:  []string{"Let the block say that, or give it another label for a new snapshot."}})
}

func describeScope(s *state.DiskSnapshot) string {
	switch {
	case s.Only != "":
		return strings.ReplaceAll(s.Only, ",", ", ") + " of " + string(s.Instance)
	case s.AllDisks:
		return "all disks of " + string(s.Instance)
	case s.IsImage():
		return "the root disk of " + string(s.Instance)
	}
	return string(s.Volume)
}

// IsWanted reports whether a snapshot outlasts this plan.
func IsWanted(given *input.Given, s *state.DiskSnapshot) bool {
	return isKept(given, s) || given.State.HeirOf(given.Spec, s.Address) != nil
}

// isKept reports whether a snapshot has a block, needs none, or is being read. Requested and scheduled ones outlive
// their instance and its block.
func isKept(given *input.Given, s *state.DiskSnapshot) bool {
	return s.Asked || s.ScheduledFor != "" ||
		slices.ContainsFunc(given.Spec.Snapshots, func(b spec.Snapshot) bool { return b.Address == s.Address }) ||
		given.State.ReaderOf(s.Address) != nil
}

// takeDeclared plans the snapshot of a block, if it can be taken now.
func takeDeclared(given *input.Given, hosts *fleet.Hosts, out *draft.Draft, s *spec.Snapshot) {
	in, recorded := given.State.Instances.Get(string(s.Instance))
	created := slices.ContainsFunc(out.Jobs, func(j *draft.Job) bool {
		return j.Op.Action == state.Create && j.Op.Instance == s.Instance
	})
	_, shelved := given.State.Shelved.Get(string(s.Instance))
	switch {
	case shelved && !created:
		out.Fail(plan.Message{Code: plan.CodeTransition, Address: s.Address, Source: s.Source,
			Summary: fmt.Sprintf("%s can't be made: %s is shelved", s.Address, s.Instance),
			Detail:  []string{"It is made when the instance is back."}})
		return
	case recorded && !guard.IsCopyable(hosts, out, in),
		!recorded && !created && given.Index.Instances[s.Instance] != nil:
		return // The instance's problem is reported already.
	case !recorded && !created:
		m := plan.Message{Code: plan.CodeNoInstance, Address: s.Address, Source: s.Source,
			Summary: fmt.Sprintf("%s can't be made: there is no %s", s.Address, s.Instance),
			Detail:  []string{"`novaplan status` lists what there is. Once a snapshot is made, its instance may go."}}
		if all := elementsOf(given, s.Instance); len(all) > 0 {
			m.Summary = fmt.Sprintf("%s can't be made: it is of one instance, and %s has %d",
				s.Address, s.Instance, len(all))
			m.Detail = []string{"Say which: " + phrase.List(all, 8) + "."}
		}
		out.Fail(m)
		return
	case recorded && in.Lacks(state.CanCopyDisks) != nil:
		out.Fail(plan.Message{Code: plan.CodeAdopted, Address: s.Address, Source: s.Source,
			Summary: fmt.Sprintf("%s can't be made: %s %s", s.Address, s.Instance, in.Lacks(state.CanCopyDisks))})
		return
	case recorded && in.Rescued():
		out.Fail(plan.Message{
			Code: plan.CodeTransition, Address: s.Address, Source: s.Source, Blocks: given.Desired.Base != nil,
			Summary: fmt.Sprintf("%s can't be made: %s is rescued", s.Address, s.Instance),
			Detail:  []string{`Apply state = "running" for it first.`},
		})
		return
	}
	planSnapshot(given, out, s.Instance, in, &state.DiskSnapshot{Address: s.Address, AllDisks: s.AllDisks},
		state.Reason{Code: plan.ReasonSnapshot, Message: "its block is new"})
}

// elementsOf lists the instances of a block with count or for_each. Other blocks have none.
func elementsOf(given *input.Given, block spec.Address) []string {
	var all []string
	for i := range given.Spec.Instances {
		if a := given.Spec.Instances[i].Address; a != block && a.Block() == block {
			all = append(all, string(a))
		}
	}
	return all
}

// planSnapshot adds the job that takes a snapshot. in is nil if the instance is yet to be created.
func planSnapshot(
	given *input.Given, out *draft.Draft, instance spec.Address, in *state.Instance, s *state.DiskSnapshot,
	reason state.Reason,
) {
	if s.IsImage() && refuseRootless(given, out, instance, in, s) {
		return
	}
	change := &plan.Change{
		Address: s.Address, Name: s.Address.Short(), Action: plan.ActSnapshotOrBackup, Reason: reason,
		Details: []string{"of " + string(instance)},
	}
	j := &draft.Job{
		Op:   state.Operation{Action: state.SnapshotOrBackup, Instance: instance, Reason: reason, Snapshot: s},
		From: -1, To: -1,
	}
	if in != nil {
		change.From, j.Op.From, j.Occupant = in.Host, in.Host, given.Occupant(in)
	}
	if s.AllDisks {
		scope := *s
		scope.Instance = instance
		j.Op.Kind, change.Details[0] = state.OfDisks, "of "+describeScope(&scope)
	}
	if s.AllDisks && s.Only == "" {
		warnBorrowed(out, in, s)
	}
	if s.AllDisks || in != nil {
		change.Details = append(change.Details, Choose(given, out, &j.Op)...)
	}
	for _, before := range out.JobsOf(instance) {
		if before.Approved { // That job may leave the instance on another host.
			j.After, j.Op.From = append(j.After, before), ""
		}
	}
	out.Add(j, change)
}

// refuseRootless refuses a snapshot of the root disk of an instance that boots from a volume. in may be nil.
func refuseRootless(
	given *input.Given, out *draft.Draft, instance spec.Address, in *state.Instance, s *state.DiskSnapshot,
) bool {
	if want := given.Index.Instances[instance]; in != nil && !in.IsVolumeBacked() ||
		in == nil && (want == nil || want.BootVolume() == "") {
		return false
	}
	m := plan.Message{Code: plan.CodeVolume, Address: s.Address, Blocks: s.Asked,
		Summary: fmt.Sprintf("%s can't be made: %s has no root disk", s.Address, instance),
		Detail:  []string{"Take a snapshot of its boot volume, or of all its disks."}}
	if block := given.Index.Images[s.Address]; block != nil {
		m.Source, m.Detail = block.Source, []string{"Write all_disks = true, or name its boot volume with volume."}
	}
	out.Fail(m)
	return true
}

// discard plans to move a snapshot to the trash.
func discard(given *input.Given, out *draft.Draft, s *state.DiskSnapshot, reason state.Reason) {
	const promise = "kept in the trash for 24h"
	details := []string{"its file is " + promise}
	if slices.ContainsFunc(s.Parts, state.SnapshotPart.IsBase) {
		details = append(details, "a merge then gives its room back")
		if h := given.Observed.Hosts[s.Host]; h != nil && estimate.RewritesReplicas(h.Inventory) {
			details[1] = "under AppArmor, its room comes back once the later snapshots are gone, and that may copy the whole disk"
		}
	}
	out.Discard = append(out.Discard, s.Address)
	out.AddChange(&plan.Change{
		Address: s.Address, Name: s.Address.Short(), Action: plan.ActDiscard, From: s.Host, Reason: reason,
		Details: details, Facts: plan.Facts{TrashPromise: promise},
	})
}

// linkDependents makes each create from a snapshot wait for the job that takes it, and drops the create if there is no
// such job.
func linkDependents(given *input.Given, out *draft.Draft) {
	for _, j := range out.Jobs {
		if j.Approved || j.Op.Action != state.Create || j.Op.Kind != "" || j.Op.Build.Image.Kind() != "snapshot" {
			continue
		}
		image := j.Op.Build.Image
		if _, taken := given.State.Snapshots.Get(string(image)); taken {
			continue
		}
		before := out.SnapshotJob(image)
		if before != nil && before.Op.Instance != j.Op.Instance {
			j.After = append(j.After, before)
			continue
		}
		j.Dropped = true
		out.Fail(plan.Message{
			Code: plan.CodeNoImage, Address: j.Op.Instance, Source: given.Index.Instances[j.Op.Instance].Source,
			Summary: fmt.Sprintf("%s can't be built: there is no %s yet", j.Op.Instance, image),
		})
	}
}

// ScheduledAddress names a scheduled snapshot after its instance and the time.
func ScheduledAddress(given *input.Given, in *spec.Instance, taken map[spec.Address]bool) spec.Address {
	name := in.Name + "-backup-" + given.Now.UTC().Format("20060102T150405Z")
	for n := 1; ; n++ {
		address := spec.NewAddress("snapshot", name).In(in.Address.Tenant())
		if n > 1 {
			address = spec.NewAddress("snapshot", name+"-"+strconv.Itoa(n)).In(in.Address.Tenant())
		}
		if _, made := given.State.Snapshots.Get(string(address)); !made && !taken[address] &&
			given.Index.Images[address] == nil {
			return address
		}
	}
}

// ScheduledOperation returns the operation that takes a scheduled snapshot of the instance with a UUID.
func ScheduledOperation(address spec.Address, rules *spec.Backup, uuid string, reason state.Reason) state.Operation {
	s := &state.DiskSnapshot{Address: address, ScheduledFor: uuid, AllDisks: rules.AllDisks}
	op := state.Operation{Action: state.SnapshotOrBackup, Snapshot: s, Reason: reason}
	if s.AllDisks {
		op.Kind = state.OfDisks
	}
	return op
}
