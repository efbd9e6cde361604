package inplace

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// updateKey plans to deliver the keypair of a block with keypair_user to a guest that lacks it.
func (u *Updater) updateKey(inst *fleet.Instance) {
	key := u.given.Desired.WantedKey(inst.Want)
	if key == nil || inst.Domain == nil || inst.Have.HasKey(key) && (!inst.Rebuilt || inst.Have.DeliveredKey == nil) {
		return
	}
	if u.refuseUnusableKey(inst, key) {
		return
	}
	starts := slices.ContainsFunc(u.draft.JobsOf(inst.Address()), func(j *draft.Job) bool {
		return j.Op.Action == state.StartUp || j.Op.Action == state.Resume || j.Op.Action == state.Unrescue
	})
	if inst.Want.State != spec.Running && inst.Want.State != "" || inst.Have.RecordedStop != nil ||
		!starts && (inst.Domain.Power != observed.PowerRunning || inst.Have.Rescued()) {
		u.draft.Warn(plan.Message{Code: plan.CodeFirstBoot, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf("%s gets its keypair from a server or an apply once it runs", inst.Address())})
		return
	}
	if guard.RefuseLocked(u.draft, inst, inst.Want.Locked, "a new key") {
		return
	}
	u.deliverKey(inst, key, "it lacks the key of its block")
}

// refuseUnusableKey refuses to take a key away in favour of one with which nobody can log in.
func (u *Updater) refuseUnusableKey(inst *fleet.Instance, key *state.DeliveredKey) bool {
	problem := u.given.Desired.KeyProblem(inst.Want)
	if problem == "" || len(inst.Have.WithKey(key).Former) == 0 {
		return false
	}
	u.draft.Fail(plan.Message{Code: plan.CodeFirstBoot, Address: inst.Address(),
		Source:  u.given.Index.Keypairs[inst.Want.Keypair].Source,
		Summary: fmt.Sprintf("%s keeps its key, because nobody can log in with %s", inst.Address(), inst.Want.Keypair),
		Detail:  []string{problem}})
	return true
}

// refuseLockout refuses a change of NICs, which would put an unusable key on the config drive.
func (u *Updater) refuseLockout(inst *fleet.Instance) bool {
	if !u.given.Desired.WouldLockOut(inst.Have, inst.Want) {
		return false
	}
	u.draft.Fail(plan.Message{Code: plan.CodeFirstBoot, Address: inst.Address(),
		Source: u.given.Index.Keypairs[inst.Want.Keypair].Source,
		Summary: fmt.Sprintf("%s can't %s: its config drive would get %s, with which nobody can log in",
			inst.Address(), changeNICs, inst.Want.Keypair),
		Detail: []string{u.given.Desired.KeyProblem(inst.Want)}})
	return true
}

// DeliverKeysAfterRestores has a guest get its block's key right after a restore whose system has another one.
func (u *Updater) DeliverKeysAfterRestores() {
	isDelivery := func(j *draft.Job) bool { return j.Op.Action == state.DeliverKey }
	for _, j := range slices.Clone(u.draft.Jobs) {
		if j.Op.Backup == nil || j.Approved || j.Dropped {
			continue
		}
		want := u.given.Index.Instances[j.Op.Instance]
		have, isRecorded := u.given.State.Instances.Get(string(j.Op.Instance))
		if !isRecorded {
			have = j.Op.Build
		}
		key := u.given.Desired.WantedKey(want)
		if key == nil || have == nil || have.RecordedStop != nil || want.State != spec.Running && want.State != "" ||
			want.Locked != "" || u.given.Desired.KeyProblem(want) != "" ||
			j.Op.Action == state.RebuildOrRestore && !j.Change.Interrupts || // It was off.
			slices.ContainsFunc(u.draft.JobsOf(have.Address), isDelivery) {
			continue
		}
		if keys, _ := u.given.State.RestoredKeys(have, &j.Op); keys != nil && !keys.IsOnly(key) {
			restored := new(*have)
			restored.DeliveredKey = have.WithOlderKeys(keys)
			u.deliverKey(&fleet.Instance{Have: restored, Want: want}, key, "the restored system has an earlier key")
		}
	}
}

func (u *Updater) deliverKey(inst *fleet.Instance, key *state.DeliveredKey, why string) {
	j := u.draft.Act(inst, state.DeliverKey, plan.ActUpdate, state.Reason{Code: plan.ReasonKeypair, Message: why})
	j.Op.Key = key
	diff := plan.AttributeChange{Name: "keypair", Old: "none", New: "none"}
	detail := "no interruption; its guest agent "
	if key.Key != 0 {
		diff.New, detail = inst.Want.Keypair.Short(), detail+"gives the key to "+key.User
	}
	if len(inst.Have.WithKey(key).Former) > 0 || key.Key == 0 {
		diff.Old = "(earlier key)"
		if key.Key != 0 {
			detail += ", and "
		}
		detail += "takes novaplan's earlier key from " + key.User
		if key.User != "root" {
			detail += " and root"
		}
	}
	j.Change.Attributes, j.Change.Details = []plan.AttributeChange{diff}, []string{detail}
}

// withoutDeliveredKey returns the names of attributes without "keypair", if updateKey sees to that.
func withoutDeliveredKey(want *spec.Instance, names []string) []string {
	if want.KeypairUser == "" {
		return names
	}
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == "keypair" })
}

// adviseKeypairUser says how an edited keypair reaches a guest without a rebuild.
const adviseKeypairUser = `If the guest has qemu-guest-agent, write keypair_user = "USER" in its block, and an apply ` +
	`delivers the key.`
