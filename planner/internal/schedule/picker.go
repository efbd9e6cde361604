package schedule

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/port"
	"github.com/novaplan/novaplan/planner/internal/volume"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/spec"
)

// Picker chooses hosts in the future fleet. It only reads that fleet: the caller puts the instance on the chosen host.
type Picker struct {
	// Index follows the future fleet. Unlike Choose, it never falls back to hosts that failed before.
	Index *placement.Index

	given   *input.Given
	hosts   *fleet.Hosts
	future  *placement.Fleet
	volumes *volume.Ledger

	templates map[requestKey]*placement.Request
	machines  map[placement.Built]*placement.Built // the results of builtAs

	budget       *placement.Budget
	decisions    map[spec.Address]*state.Decision
	decisionWork int
	softMembers  map[spec.Address]*placement.Request // the members of soft groups for which a host was chosen
	hasDevices   bool
	hasBypasses  bool
}

// NewPicker returns a picker that follows every later change of future and volumes.
func NewPicker(given *input.Given, hosts *fleet.Hosts, future *placement.Fleet, volumes *volume.Ledger) *Picker {
	return &Picker{
		Index: placement.NewIndex(given.Scheduler, future),
		given: given, hosts: hosts, future: future, volumes: volumes,
		templates: map[requestKey]*placement.Request{}, machines: map[placement.Built]*placement.Built{},
		budget: placement.NewBudget(planWork), decisions: map[spec.Address]*state.Decision{},
		hasDevices:  slices.ContainsFunc(hosts.All, offersDevices),
		hasBypasses: slices.ContainsFunc(future.Hosts, func(h *placement.Host) bool { return len(h.Bypasses) > 0 }),
		softMembers: map[spec.Address]*placement.Request{},
	}
}

// Choose returns the ordinal of the best host, or -1. If only hosts that failed before are left, it clears q.Tried and
// considers them again, because the cause may have passed.
func (pk *Picker) Choose(q *placement.Request) int {
	at := pk.Index.Pick(q)
	if at < 0 && len(q.Tried) > 0 {
		q.Tried = nil
		at = pk.Index.Pick(q)
	}
	if host, ok := pk.given.Options.Destinations[q.Instance]; ok {
		at = pk.Index.Prefer(q, host, at)
	}
	pk.NoteDecision(q, at)
	return at
}

// ExplainRejection explains why no host takes a request: host by host if the options ask for that, and otherwise with a
// summary that equal requests share through known.
func (pk *Picker) ExplainRejection(known *placement.Rejected, q *placement.Request) *placement.Placement {
	if pk.given.Explains(q.Instance) {
		return pk.given.Scheduler.Explain(pk.future, q)
	}
	return known.Explain(pk.given.Scheduler, pk.future, q)
}

// Summarize states in one line why no host is left: "11 hosts: 9 in another zone, 2 short of memory".
func Summarize(p *placement.Placement) string {
	if len(p.Rejections) == 0 {
		return "there is no host"
	}
	return phrase.Count(p.Candidates, "host", "hosts") + ": " + placement.DescribeRejections(p.Rejections)
}

// RankAsNew ranks the hosts of the current fleet for a recorded instance as if it had no host.
func (pk *Picker) RankAsNew(have *state.Instance, want *spec.Instance) *placement.Placement {
	inst := &fleet.Instance{Have: have, Want: want, Host: pk.hosts.Get(have.Host)}
	f, o := fleet.Current(pk.given, pk.hosts), pk.given.Occupant(inst.Have)
	if inst.Host != nil {
		f.Remove(inst.Host.Ordinal, o)
	}
	return pk.given.Scheduler.Explain(f, pk.MoveRequest(inst))
}

// NextHost returns the best untried host for a failed create or migration, or "" if there is none. It takes the
// instance out of the future fleet, so the picker is of no further use.
func (pk *Picker) NextHost(op *state.Operation) (spec.Address, *placement.Placement) {
	want := pk.given.Index.Instances[op.Instance]
	if want == nil || op.Unit != "" || op.OntoReplica || op.Kind == state.Undelete && !op.Build.Pool.Shared ||
		op.Kind.Returns() && !op.Build.TPM().IsZero() && !pk.given.State.FirmwareOf(op.Build.UUID).IsFinal() {
		// Part of a group cannot go to another host, and an undeleted instance cannot leave its local disks or TPM.
		// Whoever approved a move onto a replica hasn't agreed to hours of copying, so that is left to the next plan.
		return "", &placement.Placement{}
	}
	if op.Named {
		return "", &placement.Placement{}
	}
	if op.Kind.Returns() && op.Build.PatchObstacle() != nil {
		return "", &placement.Placement{}
	}
	q := pk.Request(want)
	q.Size, q.Demand = op.Size, demandOf(op)
	if !op.Kind.FromDead() {
		q.Reliances = pk.reliances(want)
	}
	have, recorded := pk.given.State.Instances.Get(string(op.Instance))
	if recorded {
		q.Pool, q.Filtered = have.Pool, port.IsFiltered(have) || port.WantsFilters(pk.given, want, have)
	}
	q.Tried = append(append(q.Tried, op.Tried...), op.To)
	switch {
	case op.Action == state.Migrate:
		q.Tried = append(q.Tried, op.From)
		if recorded {
			pk.AskForMachine(q, have)
			if op.Kind == state.Live {
				pk.AskForLiveMove(q, have, op.From)
			}
			q.Hardware = q.Hardware.WithSecurity(have.Setup.OrNone().Security)
		}
		if recorded && (!op.Kind.FromDead() || op.Kind == state.RestoreElsewhere) {
			q.Volumes = pk.volumes.MoveNeeds(want, have)
		}
		if recorded {
			have = have.Rehomed(op.Kind, op.Pool)
			q.Pool = have.Pool
			pk.askForMove(q, have)
			askForNewPools(q, have, op.Recovery)
		}
	case op.Kind != "" && op.Build != nil: // The instance returns as it was built.
		pk.AskForMachine(q, op.Build)
	default:
		q.Machine = pk.CreateRequest(want).Machine
	}
	// The future fleet counts the operation's own instance, which must not compete with itself.
	o := placement.Occupant{Instance: op.Instance, Group: want.Group, Size: op.Size, Pool: q.Pool}
	for _, at := range []int{pk.hosts.Ordinal(op.To), pk.hosts.Ordinal(op.From)} {
		if at >= 0 && pk.future.On(op.Instance, at) {
			pk.future.Remove(at, o)
		}
	}
	p := pk.given.Scheduler.Best(pk.future, q)
	pk.NoteDecision(q, pk.future.Find(p.Host))
	return p.Host, p
}
