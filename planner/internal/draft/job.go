package draft

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Job is a node of the operation graph: a new operation, or an approved one that has not finished.
type Job struct {
	Op        state.Operation
	Approved  bool         // an earlier plan approved it, so it is not emitted again
	Change    *plan.Change // its line of the plan, which several jobs may share
	Occupant  placement.Occupant
	From, To  int    // the ordinals of the hosts on which it frees and takes room, or -1
	After     []*Job // the jobs that must finish first
	Dropped   bool   // it cannot run and is left out of the plan
	RunsFirst bool   // a backup that must precede the other jobs of its instance
	Takes     bool   // it takes a volume, a NIC, an address or a medium from a running guest; see order.shutDownFirst
	Early     bool   // a resume, stop or resize that precedes the move of its guest, and is what lets guests move
	Recording bool   // a start that only tells the record that its guest runs
}

// WaitFor makes the job start only after another has finished.
func (j *Job) WaitFor(before *Job) {
	if j != before && !slices.Contains(j.After, before) {
		j.After = append(j.After, before)
	}
}

// Arrive puts the job's instance on its destination in f, with the hardware that the operation assigns.
func (j *Job) Arrive(f *placement.Fleet) {
	if j.Op.Reverts { // Its kept source holds all that it needs.
		f.Join(j.To, j.Occupant)
		return
	}
	f.Fix(j.To, j.Op.Instance, j.Op.Holds())
	f.Put(j.To, j.Occupant)
}

// Vacates reports whether the job takes an instance off its host without bringing it to another.
func (j *Job) Vacates() bool { return j.Op.Action == state.Terminate || j.Op.Action == state.Shelve }

// Shrinks reports whether the job is a resize whose room the plan gives to others.
func (j *Job) Shrinks() bool { return j.Early && j.Op.Action == state.Resize }

// Fits reports whether a host of f can take the job's instance now, judged by its resources and the group policy.
func Fits(given *input.Given, f *placement.Fleet, at int, j *Job) bool {
	occ := j.Occupant
	h := f.Hosts[at]
	if lack := h.Limits.Fits(occ.Size, h.Used()); lack != nil &&
		(lack.Filter != "num_instances" || given.Scheduler.Uses(lack.Filter)) {
		return false
	}
	if !hasSpace(given, f, at, j) || h.Conflict(&j.Op) != "" {
		return false
	}
	g := given.Index.Groups[occ.Group]
	switch {
	case g == nil, j.Op.Overrules:
		return true
	case g.Policy == spec.AntiAffinity:
		return f.Members(g.Address, at) < max(1, g.MaxServerPerHost)
	case g.Policy == spec.Affinity:
		for _, other := range f.MemberHosts(g.Address) {
			if other != at && (other != j.From ||
				f.Members(g.Address, other) > 1 && j.Op.Unit != g.Address && !j.Op.Kind.FromDead()) {
				return false
			}
		}
	}
	return true
}

// hasSpace reports whether the pool has room for the job's disks. A move within a shared pool needs none.
func hasSpace(given *input.Given, f *placement.Fleet, at int, j *Job) bool {
	o := j.Occupant
	if j.Op.OntoReplica { // The replica has the room for all disks but swap.
		o.Size, o.Luggage, o.Data = o.Size.WithoutReplicated(), nil, nil
		if o.Size.TotalDiskMiB() == 0 {
			return true
		}
	}
	p := f.Hosts[at].Pool(o.Pool)
	if !o.Luggage.Fits(f.Hosts[at], o) || !o.Data.Fits(f.Hosts[at]) {
		return false
	}
	if p.Shared && (j.Op.Action == state.Migrate || len(f.Places(o.Instance)) > 0) {
		return true
	}
	return f.Hosts[at].Limits.FitsPool(o.Size, o.Pool, j.Op.AdjustRoom(p.Room), p.Used()) == nil
}

// Noun returns the job's name in messages. That is its action, except for backups and restores, which reuse other
// actions.
func (j *Job) Noun() string {
	switch {
	case j.Op.IsRestore():
		return string(plan.AskRestore)
	case j.Op.IsBackup():
		return string(plan.AskBackup)
	}
	return string(j.Op.Intent())
}

// Releases reports whether an operation ends a state that keeps a tenant's guest on a draining host.
func Releases(op *state.Operation) bool {
	return op.Overrules && op.Action != state.Migrate && op.Action != state.Suspend
}

// HoldSource takes the room again that a migration has freed in f, if it keeps its source.
func (j *Job) HoldSource(given *input.Given, f *placement.Fleet) {
	if !j.Op.KeepsSource || j.From < 0 {
		return
	}
	o := j.Occupant
	o.Instance, o.Group, o.Luggage, o.Demand = state.SourceOf(o.Instance), "", nil, nil
	if in, ok := given.State.Instances.Get(string(j.Op.Instance)); ok {
		f.Fix(j.From, o.Instance, in.Assignment)
	}
	if f.Put(j.From, o); o.Pool.Shared {
		f.Hold(j.From, o.Pool, -o.Size.TotalDiskMiB())
	}
}
