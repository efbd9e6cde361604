package restore

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// findReplica returns the copy on which a lost instance can start, or says why there is none. Both are empty if the
// instance has no replica and wants none, and both are set if only a person may choose that copy. A copy on a host that
// is silent or closed counts, because that may pass.
func findReplica(given *input.Given, inst *fleet.Instance) (_ *state.ReplicaCopy, flaw string) {
	if given.State.ReplicaOf(inst.Have) == nil && inst.Want.Replica == nil {
		return nil, ""
	}
	return given.State.StartableReplica(inst.Have)
}

// OfferReplica returns the sentence that says how a lost instance is started on its replica, or "" if it can't be.
func OfferReplica(given *input.Given, inst *fleet.Instance) string {
	replica, doubt := findReplica(given, inst)
	if replica == nil {
		return ""
	}
	offer := fmt.Sprintf("%s starts it on its replica on %s, whose data is %s old",
		advise.Command("restore -replica %s", inst.Address()), given.HostName(replica.Host), ageOf(given, replica.At))
	if doubt != "" {
		offer += ", although " + doubt
	}
	want := *inst.Want
	want.Locked, want.Lifecycle.PreventDestroy = "", false // The trash holds its disks, so protections allow this.
	return guard.AdviseRestoreElsewhere(&fleet.Instance{Have: inst.Have, Want: &want}, offer+".")
}

func ageOf(given *input.Given, at time.Time) string {
	return phrase.Age(max(time.Minute, given.Now.Sub(at)))
}

func describeLoss(given *input.Given, at time.Time) string {
	return fmt.Sprintf("that data is %s old, and what was written since is lost", ageOf(given, at))
}

// LostUnasked sets the Restore of a lost instance to the newer of its replica and its newest backup, or returns why
// the instance waits.
func LostUnasked(given *input.Given, inst *fleet.Instance) (waits state.Reason) {
	replica, flaw := findReplica(given, inst)
	if why := explainUnreadBackup(given, inst, replica); why != "" && replica != nil {
		return state.Reason{Code: plan.WaitsReplica, Message: "its replica is older than a backup: " + why}
	} else if why != "" {
		return state.Reason{Code: plan.WaitsBackup, Message: why}
	}
	noBackup := ""
	if all := given.BackupsOf(inst.Have); replica == nil || len(all) > 0 && all[0].At.After(replica.At) {
		if noBackup = restoreNewest(given, inst); noBackup == "" {
			noBackup = all[0].ID // It counts only if an older one was chosen.
		}
	}
	switch {
	case replica != nil && (inst.Restore == nil || !inst.Restore.At.After(replica.At)):
		inst.Restore = nil
		if flaw != "" { // An older backup is no answer, because the replica may well be right.
			return state.Reason{Code: plan.WaitsReplica, Message: flaw}
		}
		r := &restorer{given: given, out: draft.New(given), inst: inst}
		if !r.failOver() {
			return state.Reason{Code: plan.WaitsReplica, Message: r.out.Errors[0].Summary}
		}
		if noBackup != "" {
			inst.Restore.Details = append(inst.Restore.Details, "a newer backup is of no use: "+noBackup)
		}
	case inst.Restore == nil && flaw != "":
		return state.Reason{Code: plan.WaitsBackup, Message: flaw + ", and " + noBackup}
	case inst.Restore == nil:
		return state.Reason{Code: plan.WaitsBackup, Message: noBackup}
	case replica != nil || flaw != "":
		inst.Restore.Details = append(inst.Restore.Details, cmp.Or(flaw, "its replica is older"))
	}
	if why := explainTooOld(given, inst); why != "" {
		inst.Restore = nil
		return state.Reason{Code: plan.WaitsTooOld, Message: why}
	}
	return waits
}

// explainTooOld says by how much the chosen data exceeds the max_age of the replica block, or returns "". The bound
// holds for a backup too. The time that the guest has spent waiting doesn't count, because it wrote nothing then.
func explainTooOld(given *input.Given, inst *fleet.Instance) string {
	rules, lost := inst.Want.Replica, inst.Host.LastAlive(given).Sub(inst.Restore.At)
	if rules == nil || rules.MaxAge == 0 || lost <= rules.MaxAge {
		return ""
	}
	source := "its replica"
	if inst.Restore.Replica == nil {
		source = "its newest usable backup"
	}
	text := fmt.Sprintf("%s may lack %s of its writes, and max_age is %s",
		source, phrase.Duration(lost.Round(time.Second)), phrase.Duration(rules.MaxAge))
	if _, flaw := findReplica(given, inst); flaw != "" {
		return flaw + "; " + text
	}
	return text
}

// failOver sets the Restore of a lost instance to its replica, or adds an error and returns false.
func (r *restorer) failOver() bool {
	inst := r.inst
	replica, flaw := findReplica(r.given, inst)
	if replica == nil {
		return r.refuse(plan.CodeTransition, cmp.Or(flaw, "it has no replica"),
			advise.Command("restore %s", inst.Address())+" restores it from a backup.")
	}
	// Protections don't speak against a failover, because the trash holds the disks until a person decides.
	if guard.RefuseObstacle(r.out, r.inst, state.CanCopyDisks) {
		return false
	}
	var names, empty []string
	for _, d := range inst.Have.ReplicatedDisks() {
		if replica.CopyOf(inst.Have, d) != nil {
			names = append(names, d.Name)
		} else {
			empty = append(empty, d.Name)
		}
	}
	to, host := cmp.Or(inst.EvacuateTo, inst.Want.Host), r.given.HostName(replica.Host)
	if !slices.Contains([]spec.Address{"", inst.Have.Host, replica.Host}, to) {
		return r.refuse(plan.CodePinned, fmt.Sprintf("it is to go to %s, but its replica is on %s",
			r.given.HostName(to), host))
	}
	inst.NewPools = nil
	inst.Restore = &fleet.Restore{Replica: replica, Doubt: flaw, At: replica.At, Disks: len(names) + len(empty)}
	details := []string{
		fmt.Sprintf("%s as of %s, from its replica on %s", phrase.List(names, 8), phrase.Time(replica.At), host),
	}
	if len(empty) > 0 {
		details = append(details, "EMPTY, because the replica lacks it: "+phrase.List(empty, 8))
	}
	inst.Restore.Details = append(details, r.describeLeaving(), describeLoss(r.given, replica.At))
	if flaw != "" {
		r.warnOfDoubt(flaw, empty)
	}
	return true
}

// warnOfDoubt states what a person accepts with a failover. empty names the disks that the replica lacks.
func (r *restorer) warnOfDoubt(doubt string, empty []string) {
	a := r.inst.Address()
	m := plan.Message{Code: plan.CodeTransition, Address: a, Source: r.inst.Source(),
		Summary: fmt.Sprintf("%s starts on its replica, although %s", a, doubt),
		Detail:  []string{"Check its data once it runs."}}
	for _, name := range empty {
		all := r.given.BackupsOf(r.inst.Have)
		hasIt := func(b *state.Backup) bool {
			return slices.ContainsFunc(b.Disks, func(d state.BackupDisk) bool { return d.Name == name })
		}
		if i := slices.IndexFunc(all, hasIt); i >= 0 { // A later backup would have the empty disk.
			m.Detail = append(m.Detail, fmt.Sprintf("%s then fills %s as of %s.",
				advise.Command("restore %s -disk %s -backup %s", a, name, all[i].ID), name, phrase.Time(all[i].At)))
		}
	}
	r.out.Warn(m)
}

// refuseFailover refuses the request for the replica of an instance whose host isn't fenced.
func (r *restorer) refuseFailover() {
	r.refuse(plan.CodeTransition, fmt.Sprintf("-replica is for a guest whose host is fenced, and %s is not",
		r.inst.Host.Name()),
		"If that host or its disks are lost, run "+advise.Command("fence %s", r.inst.Host.Name())+" first.")
}

// warnOfNewerReplica warns if a requested restore from a backup passes over newer data.
func (r *restorer) warnOfNewerReplica() {
	if replica, _ := findReplica(r.given, r.inst); replica != nil &&
		(r.inst.Restore == nil || replica.At.After(r.inst.Restore.At)) {
		r.out.Warn(plan.Message{Code: plan.CodeTransition, Address: r.inst.Address(),
			Summary: fmt.Sprintf("%s has a replica, which a restore from a backup gives up", r.inst.Address()),
			Detail:  []string{OfferReplica(r.given, r.inst)}})
	}
}
