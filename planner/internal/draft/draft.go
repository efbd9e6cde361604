package draft

import (
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Draft is the plan so far. Its lists are in the order of decision, which the finished plan depends on.
type Draft struct {
	Jobs    []*Job
	Changes []*plan.Change

	// These fields are copied into the plan.
	Errors, Warnings []plan.Message
	Unplaced         []plan.Unplaced
	Cancel           []string
	Discard          []spec.Address
	Freeze           []state.Freeze
	Stops            []state.SetStop
	Survival         *plan.Survival
	Balance          *plan.Balance
	Waves            []plan.Wave
	Rollouts         []plan.Rollout
	Foreseen         []state.Operation

	// Claims holds, for each host, the job on the host itself that arrivals must wait for: usually its claim.
	Claims map[*fleet.Host]*Job
	// Terminations holds the job that terminates an instance, by the instance's address.
	Terminations map[spec.Address]*Job

	// Running has the guests that are away since an earlier operation, and are seen to run. Unchecked has those whose
	// wait for readiness the plan ends.
	Running, Unchecked map[spec.Address]bool

	given    *input.Given
	tracked  map[spec.Address][]*Job
	refusals refusalIndex

	ReplacedDisks int // disks that restores replace, beyond the first of each restore
}

// New returns an empty draft.
func New(given *input.Given) *Draft {
	return &Draft{
		Claims: map[*fleet.Host]*Job{}, Terminations: map[spec.Address]*Job{},
		Running: map[spec.Address]bool{}, Unchecked: map[spec.Address]bool{},
		given: given, tracked: map[spec.Address][]*Job{},
	}
}

// Add appends a new job and its line of the plan, and returns the job. change is nil if the job shares the line of
// another.
func (d *Draft) Add(j *Job, change *plan.Change) *Job {
	j.Op.Phase = state.Pending
	if change != nil {
		d.AddChange(change)
		j.Change = change
	}
	d.Jobs = append(d.Jobs, j)
	return j
}

// Act adds and tracks a job that acts on an instance on its current host. It returns the job, whose Op and Change the
// caller completes.
func (d *Draft) Act(inst *fleet.Instance, action state.Action, shown plan.ChangeAction, reason state.Reason) *Job {
	return d.Perform(inst, state.Operation{Action: action, Reason: reason}, shown)
}

// Perform is Act for an operation that lacks only its instance and host.
func (d *Draft) Perform(inst *fleet.Instance, op state.Operation, shown plan.ChangeAction) *Job {
	op.Instance, op.From = inst.Address(), inst.Have.Host
	op.Resumes = op.Action == state.StartUp && shown == plan.ActResume && d.given.State.RecordsResumes()
	ch := &plan.Change{Address: op.Instance, Name: op.Instance.Short(), Action: shown, From: op.From, Reason: op.Reason}
	j := &Job{Op: op, From: -1, To: -1, Occupant: d.given.Occupant(inst.Have)}
	if op.Action.Interrupts() {
		ch.Interrupts = true
		j.Op.Block = d.given.State.UpdateScope(inst.Want)
	}
	d.Add(j, ch)
	d.Track(inst.Address(), j)
	return j
}

// StampAgain plans to stamp an adopted guest whose stamp is gone. That happens when its owner defines it again from a
// file of their own. No other operation would touch it without.
func (d *Draft) StampAgain(inst *fleet.Instance) {
	if inst.Have.Found == nil || inst.Domain == nil || inst.Domain.Cluster != "" {
		return
	}
	j := d.Act(inst, state.Adopt, plan.ActAdopt,
		state.Reason{Code: plan.ReasonAdopted, Message: "its domain was defined anew, without the stamp"})
	j.Op.Kind, j.Change.To, j.Change.Details = state.Again, inst.Have.Host, []string{"no interruption"}
}

// Postpone tells, in the line of a missing domain that is defined again, of a change that has to wait for that.
func (d *Draft) Postpone(a spec.Address, change string) {
	for _, j := range d.tracked[a] {
		if j.Op.Action == state.RecreateDomain {
			j.Change.Details = append(j.Change.Details, change+" is for the next apply")
		}
	}
}

// Track lists a job under its subject; see JobsOf.
func (d *Draft) Track(a spec.Address, j *Job) { d.tracked[a] = append(d.tracked[a], j) }

// JobsOf returns the tracked jobs of an instance, volume or host: the unfinished approved ones, and the new ones that
// change an existing instance.
func (d *Draft) JobsOf(a spec.Address) []*Job { return d.tracked[a] }

// FindJob returns the job with an action on an instance or an unattached volume, or nil.
func (d *Draft) FindJob(action state.Action, subject spec.Address) *Job {
	for _, j := range d.Jobs {
		if j.Op.Action == action && j.Op.Subject() == subject {
			return j
		}
	}
	return nil
}

// RebuildsOrRestores reports whether a job gives an instance new disks on its host.
func (d *Draft) RebuildsOrRestores(a spec.Address) bool {
	return slices.ContainsFunc(d.JobsOf(a), func(j *Job) bool { return j.Op.Action == state.RebuildOrRestore })
}

// SnapshotJob returns the job that takes a snapshot, or nil.
func (d *Draft) SnapshotJob(a spec.Address) *Job {
	for _, j := range d.Jobs {
		if j.Op.Snapshot != nil && j.Op.Snapshot.Address == a {
			return j
		}
	}
	return nil
}

// RemoveJobs takes the unwanted jobs and their lines out of the draft, and returns them. No other job may wait for
// them.
func (d *Draft) RemoveJobs(unwanted func(*Job) bool) (removed []*Job) {
	lines := map[*plan.Change]bool{}
	d.Jobs = slices.DeleteFunc(d.Jobs, func(j *Job) bool {
		if !unwanted(j) {
			return false
		}
		lines[j.Change], removed = true, append(removed, j)
		d.tracked[j.Op.Instance] = slices.DeleteFunc(d.tracked[j.Op.Instance], func(other *Job) bool {
			return other == j
		})
		return true
	})
	d.Changes = slices.DeleteFunc(d.Changes, func(ch *plan.Change) bool { return lines[ch] })
	return removed
}

// AddChange appends a line to the plan.
func (d *Draft) AddChange(ch *plan.Change) { d.Changes = append(d.Changes, ch) }

// AddUnplaced reports an instance for which no host was found.
func (d *Draft) AddUnplaced(u plan.Unplaced) { d.Unplaced = append(d.Unplaced, u) }

// Fail appends an error. The rest of the plan stays valid unless the error blocks.
func (d *Draft) Fail(m plan.Message) { d.Errors = append(d.Errors, m) }

// Warn appends a warning.
func (d *Draft) Warn(m plan.Message) { d.Warnings = append(d.Warnings, m) }

// WarnUnreached appends a warning that something stays other than the spec says. As long as plans repeat it, it needs
// attention, and no plan claims that the fleet matches the spec. It must name a way out.
func (d *Draft) WarnUnreached(m plan.Message) {
	m.Unreached = true
	d.Warn(m)
}

// PromiseTrash returns the words for plan.Facts.TrashPromise.
func PromiseTrash(retention time.Duration) string {
	return "kept in the trash for " + phrase.Duration(retention)
}
