package capacity

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/schedule"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// loss is a host or a zone that may be lost, with the guests that then need a place.
type loss struct {
	name     string
	hosts    []int
	requests []*placement.Request
	from     []int // the host of each
}

// trial tries losses.
type trial struct {
	picker    *schedule.Picker
	future    *placement.Fleet
	losses    []*loss
	result    plan.Survival
	messages  []plan.Message
	undecided []string // the losses without a message of their own for which the search gave up
}

func newTrial(
	given *input.Given, hosts *fleet.Hosts, picker *schedule.Picker, future *placement.Fleet, out *draft.Draft,
	unit spec.LossUnit,
) *trial {
	t := &trial{picker: picker, future: future, result: plan.Survival{Loss: cmp.Or(unit, spec.LoseHost)}}
	byName, byHost := map[string]*loss{}, make([]*loss, len(hosts.All))
	for i, h := range hosts.All {
		name := h.Name()
		if unit == spec.LoseZone {
			name = h.Zone
		}
		// Guests that would wait on a host that is assumed lost still need room for their restore.
		if h.Spec == nil || h.Mode() == spec.ModeFenced && len(given.Options.Lose) == 0 {
			continue
		}
		if byName[name] == nil {
			byName[name] = &loss{name: name}
			t.losses = append(t.losses, byName[name])
		}
		byHost[i], byName[name].hosts = byName[name], append(byName[name].hosts, i)
	}
	for k := range given.Spec.Instances {
		want := &given.Spec.Instances[k]
		if at := future.Places(want.Address); len(at) > 0 && byHost[at[0]] != nil {
			l := byHost[at[0]]
			q := t.requestOf(given, out, want)
			if to := hosts.Get(replicaHost(given, out, want)); to != nil && q.Host == "" &&
				byHost[to.Ordinal] != l && to.Spec != nil && to.Mode() != spec.ModeFenced {
				askForFailover(q, to.Address())
			}
			l.requests = append(l.requests, q)
		}
	}
	for _, l := range t.losses {
		t.dropBound(given, l)
	}
	t.result.Checked = len(t.losses)
	return t
}

// dropBound removes from a loss the guests that can't be evacuated, and the guests tied to them by affinity.
func (t *trial) dropBound(given *input.Given, l *loss) {
	for _, bundle := range t.future.Bundles(l.requests) {
		isBound := slices.ContainsFunc(bundle, func(k int) bool {
			q := l.requests[k]
			have, recorded := given.State.Instances.Get(string(q.Instance))
			return q.Host != "" && !q.FailsOver || q.Zone != "" && t.result.Loss == spec.LoseZone ||
				recorded && cmp.Or(have.Lacks(state.CanMove), have.Lacks(state.CanMoveCold)) != nil
		})
		for k := 0; isBound && k < len(bundle); k++ {
			l.requests[bundle[k]] = nil
			t.result.Bound++
		}
	}
	l.requests = slices.DeleteFunc(l.requests, func(q *placement.Request) bool { return q == nil })
	for _, q := range l.requests {
		l.from = append(l.from, t.future.Places(q.Instance)[0])
		have, recorded := given.State.Instances.Get(string(q.Instance))
		isLocal := !q.Pool.Shared || recorded && have.HasLocalData()
		if q.FailsOver {
			t.result.OnReplica++
		} else if isLocal && q.Wanted.OnHostLoss != spec.LossRebuild || len(q.Volumes) > 0 ||
			!isLocal && given.State.HasUnsavedTPM(have) {
			t.result.Local++
		}
	}
}

// askForFailover restricts a request to the host of its replica, where its disks have their room already.
func askForFailover(q *placement.Request, host spec.Address) {
	q.Host, q.FailsOver, q.Size, q.Existing = host, true, q.Size.WithoutReplicated(), true
	q.Replica, q.Data, q.Volumes = nil, nil, nil
}

// replicaHost returns where an instance has its replica once the plan is carried out and the copy is made, or "".
func replicaHost(given *input.Given, out *draft.Draft, want *spec.Instance) (host spec.Address) {
	if want.Replica == nil {
		return ""
	}
	have, recorded := given.State.Instances.Get(string(want.Address))
	if recorded && given.State.ReplicaOf(have) != nil {
		host = given.State.ReplicaOf(have).Host
	}
	for _, j := range out.JobsOf(want.Address) {
		switch {
		case j.Dropped:
		case j.Op.Action == state.PlaceReplica:
			host = j.Op.To
		case j.Op.OntoReplica:
			host = j.Op.From
		}
	}
	return host
}

// requestOf returns the request of an instance as the plan leaves it.
func (t *trial) requestOf(given *input.Given, out *draft.Draft, want *spec.Instance) *placement.Request {
	have, recorded := given.State.Instances.Get(string(want.Address))
	var q *placement.Request
	if inst := (&fleet.Instance{Have: have, Want: want}); recorded {
		q = t.picker.MoveRequest(inst)
		q.Volumes = t.picker.Carried(inst)
	} else {
		q = t.picker.CreateRequest(want)
		q.Volumes, q.Moves, q.InPlace = nil, true, q.Pool.Shared
	}
	for _, j := range out.JobsOf(want.Address) {
		if j.Op.Action == state.Resize {
			q.Size, q.Demand = j.Op.Size, placement.NewDemand(j.Op.Assignment.Asked(), nil, nil)
		}
	}
	return q
}

// maxExplained limits the losses whose failure is explained.
const maxExplained = 3

// run tries each loss. It calls visit while the hosts are gone and their guests are at the destinations, which are nil
// if absorbed is false.
func (t *trial) run(visit func(l *loss, destinations []int, absorbed bool)) {
	budget := placement.NewBudget(2 * placement.SearchWork)
	for k, l := range t.losses {
		reopen := t.future.Close(l.hosts...)
		t.future.RemoveAll(l.requests, l.from)
		part := budget.Part(placement.SearchWork)
		if budget.IsSpent() { // A few hard losses must not leave the easy ones undecided.
			part = placement.NewBudget(placement.SearchWork / max(16, len(t.losses)-k))
		}
		found := t.picker.Index.Search(l.requests, part)
		if found.Outcome != placement.Found {
			t.noteFailure(l, found)
		}
		if visit != nil {
			t.future.PutAll(l.requests, found.Hosts)
			visit(l, found.Hosts, found.Outcome == placement.Found)
			t.future.RemoveAll(l.requests, found.Hosts)
		}
		t.future.PutAll(l.requests, l.from)
		reopen()
	}
	if more := t.result.Failing[len(t.messages):]; len(more) > 0 {
		last := &t.messages[len(t.messages)-1]
		last.Detail = append(last.Detail,
			"No places were found for the guests of these either: "+phrase.List(more, phrase.MaxNames)+".")
		if len(t.undecided) > 0 {
			last.Detail = append(last.Detail,
				"The search gave up for "+phrase.List(t.undecided, phrase.MaxNames)+", so there may be places.")
		}
	}
}

func (t *trial) noteFailure(l *loss, found placement.Solution) {
	t.result.Failing = append(t.result.Failing, l.name)
	if len(t.messages) == maxExplained {
		if found.Outcome == placement.GaveUp {
			t.undecided = append(t.undecided, l.name)
		}
		return
	}
	verdict := "can't be absorbed"
	if found.Outcome == placement.GaveUp {
		verdict = "may not be absorbed"
	}
	t.messages = append(t.messages, plan.Message{Code: plan.CodeSurvival, Address: t.future.Hosts[l.hosts[0]].Address,
		Summary: fmt.Sprintf("N+1: the loss of %s %s %s", t.result.Loss, l.name, verdict),
		Detail:  []string{t.picker.DescribeFailure(l.requests, found).Summary}})
}

// FindUnabsorbed names the hosts for whose guests no places are found.
func FindUnabsorbed(
	given *input.Given, hosts *fleet.Hosts, picker *schedule.Picker, future *placement.Fleet, out *draft.Draft,
) []string {
	t := newTrial(given, hosts, picker, future, out, spec.LoseHost)
	t.run(nil)
	return t.result.Failing
}

// CheckSurvival checks the survive block against the fleet as a proposed spec or a rebalance leaves it. A tenant is
// only checked if a failure could block its additions.
func CheckSurvival(
	given *input.Given, hosts *fleet.Hosts, picker *schedule.Picker, future *placement.Fleet, out *draft.Draft,
) {
	rule, o := given.Spec.Scheduler.Survive, given.Options
	if rule == nil || given.Desired.Proposal == nil && o.Rebalance == nil || o.Destroy || len(o.Asks) > 0 {
		return
	}
	blocks := rule.Blocks() && !isExempt(given, hosts, out)
	if given.IsTenant() && !blocks {
		return
	}
	t := newTrial(given, hosts, picker, future, out, rule.Loss)
	t.run(nil)
	if given.IsTenant() {
		if len(t.messages) > 0 {
			out.Fail(plan.Message{Code: plan.CodeSurvival, Blocks: true,
				Summary: fmt.Sprintf("N+1: the fleet would lack the room that it keeps for the loss of a %s",
					t.result.Loss),
				Detail: []string{"Ask for less, or ask the fleet's operators for room."}})
		}
		return
	}
	out.Survival = &t.result
	for k, m := range t.messages {
		m.Source, m.Blocks = given.Spec.Scheduler.Source, blocks
		if !blocks {
			out.Warn(m)
			continue
		}
		if k == len(t.messages)-1 {
			m.Detail = append(m.Detail, `The survive block has on_failure = "block": nothing is done until it holds.`)
		}
		out.Fail(m)
	}
}

// isExempt reports whether a plan goes ahead although the check fails. The reserve is there to be used when a host is
// out, and a plan that adds nothing may be on the way to mending it.
func isExempt(given *input.Given, hosts *fleet.Hosts, out *draft.Draft) bool {
	has := func(is func(*state.Operation) bool) bool {
		return slices.ContainsFunc(out.Jobs, func(j *draft.Job) bool { return !j.Approved && !j.Dropped && is(&j.Op) })
	}
	switch {
	case given.Options.IsWhatIf(), given.Options.Rebalance != nil, // A rebalance leaves out the moves that harm it.
		has(func(op *state.Operation) bool { return op.Kind.FromDead() }):
		return true
	case has(func(op *state.Operation) bool {
		return op.Action == state.Create || op.Action == state.Resize || op.Reason.Code == plan.ReasonHostDrain
	}):
		return false
	}
	return given.IsTenant() || len(out.Jobs) > 0 || slices.ContainsFunc(hosts.All, (*fleet.Host).IsOutOfReach)
}
