package order

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Rollouts returns the waves of each scope in which the ordered jobs restart several guests.
func Rollouts(given *input.Given, out *draft.Draft) (all []plan.Rollout) {
	var scopes []spec.Address
	guests, listed := map[spec.Address][]spec.Address{}, map[spec.Address]bool{}
	for _, j := range out.Jobs {
		a, scope := j.Op.Instance, j.Op.Block
		if j.Dropped || !j.TakesGuestAway() || j.Op.Action == state.Stop || listed[a] || !given.Owns(a) {
			continue
		}
		listed[a], guests[scope] = true, append(guests[scope], a)
		if len(guests[scope]) == 2 {
			scopes = append(scopes, scope)
		}
	}
	for _, scope := range scopes {
		all = append(all, describeRollout(given, scope, guests[scope]))
	}
	return all
}

func describeRollout(given *input.Given, scope spec.Address, guests []spec.Address) plan.Rollout {
	r := plan.Rollout{Scope: scope, AutoRevert: true}
	described, first := map[string]bool{}, 0
	for _, a := range guests {
		watch := given.Desired.WatchOf(a)
		r.AutoRevert = r.AutoRevert && watch.AutoRevert
		r.MinHealthySeconds = max(r.MinHealthySeconds, int(watch.MinHealthy.Seconds()))
		if in, ok := given.State.Instances.Get(string(a)); ok && in.Setback != nil {
			first++
		}
		if watch.Ready == nil {
			r.Unchecked++
			continue
		}
		memory := spec.MiB(given.SizeOf(given.Index.Instances[a]).MemoryMiB)
		r.DeadlineSeconds = max(r.DeadlineSeconds, int(watch.Ready.Deadline(memory).Seconds()))
		if text := watch.Ready.Describe(); !described[text] {
			described[text], r.Checks = true, append(r.Checks, text)
		}
	}
	limit := given.State.UpdateLimit(scope)
	r.Waves = slices.AppendSeq(slices.Collect(slices.Chunk(guests[:first], limit)), slices.Chunk(guests[first:], limit))
	return r
}

// WarnOfRollouts warns of the rollouts that nothing would stop, and of those that are halted.
func WarnOfRollouts(given *input.Given, out *draft.Draft) {
	for _, r := range out.Rollouts {
		if r.Unchecked == 0 {
			continue
		}
		out.Warn(plan.Message{Code: plan.CodeUnchecked, Address: r.Scope, Source: given.Index.Instances[r.Waves[0][0]].Source,
			Summary: fmt.Sprintf("%s: nothing checks the readiness of its guests between their restarts", r.Scope),
			Detail: []string{
				"A guest counts as back while it runs, so a change that doesn't boot would reach them all.",
				"A block such as `ready { port = 22 }` or `ready { agent = true }` stops that at the first guest.",
			}})
	}
	if len(given.Options.Asks) > 0 || given.Options.IsMaintenance() || given.IsEvacuation() {
		return
	}
	for _, in := range given.State.Setbacks() {
		if want := given.Index.Instances[in.Address]; want != nil && given.HaltedBy(want) == in && given.Owns(in.Address) {
			out.WarnUnreached(describeHalt(given, out, in, want))
		}
	}
}

func describeHalt(given *input.Given, out *draft.Draft, in *state.Instance, want *spec.Instance) plan.Message {
	next := "An apply tries it on the next guest."
	switch {
	case in.Setback.Away && !in.Setback.Reverted:
		next = fmt.Sprintf("It goes on once %s is ready.", in.Address)
	case given.LeavesHalted(want):
		next = "It is left out here. `novaplan apply` tries it again."
	case slices.ContainsFunc(out.JobsOf(in.Address), (*draft.Job).TakesGuestAway):
		next = fmt.Sprintf("An apply tries it again, on %s first.", in.Address)
	}
	return plan.Message{Code: plan.CodeHalted, Address: in.Address, Source: want.Source,
		Summary: fmt.Sprintf("the rollout of %s is halted, because the %s of %s failed",
			given.State.UpdateScope(want), in.Setback.Action, in.Address),
		Detail: []string{
			"Last time, " + in.Setback.Why + ". " + advise.Command("console -log %s", in.Address) + " shows its boot.",
			"Take the edit back, or mend it. " + next,
		}}
}
