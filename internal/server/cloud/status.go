package cloud

import (
	"cmp"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Task is the work under way on a server. The values are Nova's task states, and are stored in the record.
type Task string

// The tasks.
const (
	TaskSchedule   Task = "scheduling"
	TaskSpawn      Task = "spawning"
	TaskDelete     Task = "deleting"
	TaskStart      Task = state.TaskStart
	TaskStop       Task = "powering-off"
	TaskPause      Task = "pausing"
	TaskUnpause    Task = "unpausing"
	TaskSuspend    Task = "suspending"
	TaskResume     Task = "resuming"
	TaskReboot     Task = "rebooting"
	TaskRebootHard Task = "rebooting_hard"
	TaskRebuild    Task = state.TaskRebuild
	TaskResize     Task = state.TaskResize // also a cold migration
	TaskRevert     Task = "resize_reverting"
	TaskConfirm    Task = "resize_confirming"
	TaskMigrate    Task = "migrating"
	TaskRescue     Task = state.TaskRescue
	TaskUnrescue   Task = "unrescuing"
	TaskShelve     Task = state.TaskShelve
	TaskUnshelve   Task = "unshelving"
	TaskSnapshot   Task = state.TaskSnapshot
	// TaskUpdate is for work that Nova has no task state for, such as attaching a volume. A Server never has it.
	TaskUpdate Task = "updating"
)

// tasksOfActions are the tasks of operations that no client's change has asked for.
var tasksOfActions = map[state.Action]Task{
	state.Create: TaskSpawn, state.Terminate: TaskDelete, state.StartUp: TaskStart, state.Stop: TaskStop,
	state.Pause: TaskPause, state.Resume: TaskResume, state.Suspend: TaskSuspend, state.Reboot: TaskReboot,
	state.RebuildOrRestore: TaskRebuild, state.Resize: TaskResize, state.Revert: TaskRevert, state.Confirm: TaskConfirm,
	state.Migrate: TaskMigrate, state.Rescue: TaskRescue, state.Unrescue: TaskUnrescue, state.Shelve: TaskShelve,
	state.SnapshotOrBackup: TaskSnapshot,
}

// tasksOfKinds take precedence over tasksOfActions.
var tasksOfKinds = map[state.Kind]Task{
	state.Hard: TaskRebootHard, state.Cold: TaskResize, state.Unshelve: TaskUnshelve,
	state.Evacuate: TaskRebuild, state.RebuildElsewhere: TaskRebuild, state.RestoreElsewhere: TaskRebuild,
}

// statusesOfTasks are the tasks that Nova shows in a server's status.
var statusesOfTasks = map[Task]string{
	TaskReboot: "REBOOT", TaskRebootHard: "HARD_REBOOT", TaskRebuild: "REBUILD", TaskResize: "RESIZE",
	TaskRevert: "REVERT_RESIZE", TaskConfirm: "VERIFY_RESIZE", TaskMigrate: "MIGRATING",
}

// novaStates are Nova's status and vm_state for each state.
var novaStates = map[spec.Power][2]string{
	"": {"BUILD", "building"}, spec.Running: {"ACTIVE", "active"}, spec.Stopped: {"SHUTOFF", "stopped"},
	spec.Paused: {"PAUSED", "paused"}, spec.Suspended: {"SUSPENDED", "suspended"}, spec.Rescued: {"RESCUE", "rescued"},
	spec.Shelved: {"SHELVED_OFFLOADED", "shelved_offloaded"},
}

// Status returns Nova's status.
func (s *Server) Status() string {
	switch {
	case s.Fault != nil:
		return "ERROR"
	case statusesOfTasks[s.Task] != "":
		return statusesOfTasks[s.Task]
	case s.AwaitsConfirmation():
		return "VERIFY_RESIZE"
	}
	return novaStates[s.Power][0]
}

// VMState returns Nova's vm_state.
func (s *Server) VMState() string {
	switch {
	case s.Fault != nil:
		return "error"
	case s.AwaitsConfirmation():
		return "resized"
	}
	return novaStates[s.Power][1]
}

// AwaitsConfirmation reports whether a resize or a cold migration is done and can still be reverted.
func (s *Server) AwaitsConfirmation() bool {
	return s.Task != TaskResize && s.Have != nil && s.Have.Kept != nil
}

// setStatus sets Power, Task, Fault and Updated.
func (v *View) setStatus(s *Server) {
	op := v.operationOn(s.Address)
	s.Power, s.Updated = v.powerOf(s, op), later(s.Updated, s.Created)
	if op != nil {
		s.Updated = later(s.Updated, later(op.Approved, op.Ended))
		if !op.Phase.Final() && op.Reverts {
			s.Task = TaskRevert
		} else if !op.Phase.Final() {
			s.Task = cmp.Or(tasksOfKinds[op.Kind], tasksOfActions[op.Action])
		}
	}
	var change *state.Change
	if s.Object != nil {
		change = s.Object.Change
	}
	switch {
	case change == nil || Task(change.Task) == TaskUpdate:
	case Task(change.Task) == TaskSchedule && s.Have != nil:
		s.Power, s.Task = "", TaskSpawn
	default: // The new state shows only when the server takes the next request.
		s.Power, s.Task = change.Was, Task(change.Task)
	}
	s.Fault = v.redacted(faultOf(s, op))
}

// faultOf returns why a server is in error, or nil. op is its open or last operation.
func faultOf(s *Server, op *state.Operation) *state.Fault {
	switch o := s.Object; {
	case s.Have != nil && s.Have.Phase == state.Frozen:
		return &state.Fault{Code: plan.CodeFrozen, Message: Sentences("it is frozen: " + s.Have.Why), At: s.Updated}
	case o != nil && o.Fault != nil && (s.Have == nil || o.Deleted || Task(o.Fault.Task) == TaskRebuild):
		fault := *o.Fault
		fault.Message = Sentences(fault.Message)
		if fault.Code == plan.CodeNoValidHost {
			fault.Message = noValidHost(o.Fault.Message)
		}
		return &fault
	case s.Have != nil && s.Attribute(attrMarkedError) != "" && !o.Exported:
		return &state.Fault{Code: attrMarkedError, Message: "An admin has set its state to error.", At: o.Updated}
	case s.Have == nil && s.Task == "" && (op == nil || op.Phase.Final()):
		return &state.Fault{Message: "It was not created. `novaplan plan` in its folder says why.", At: s.Updated}
	}
	return nil
}

// powerOf returns the state of a server. It trusts an observation only if that is newer than the last operation.
func (v *View) powerOf(s *Server, op *state.Operation) spec.Power {
	switch {
	case s.Shelved, op != nil && op.Kind == state.Unshelve && !op.Phase.Final():
		return spec.Shelved
	case s.Have == nil || s.Have.Phase == state.Building:
		return ""
	case s.Have.Rescued():
		return spec.Rescued
	}
	host := v.Observed.Hosts[s.Have.Host]
	if host != nil && host.Reachable && (op == nil || op.Phase.Final() && host.LastSeen.After(op.Ended)) {
		for i := range host.Domains {
			if d := &host.Domains[i]; d.UUID == s.Have.UUID {
				return cmp.Or(statesOfDomains[d.Power], spec.Running)
			}
		}
	}
	switch wanted := s.Block().State; {
	case s.Have.Stopped:
		return spec.Stopped
	case wanted == spec.Paused || wanted == spec.Suspended:
		return wanted
	}
	return spec.Running
}

var statesOfDomains = map[observed.Power]spec.Power{
	observed.PowerOff: spec.Stopped, observed.PowerCrashed: spec.Stopped, observed.PowerPaused: spec.Paused,
	observed.PowerSaved: spec.Suspended,
}

// recentEnd is how long after its end an operation may still be newer than the observation of its host.
const recentEnd = 5 * time.Minute

// operationOn returns the first open operation on an instance, or else the last one that has ended lately, or nil.
func (v *View) operationOn(a spec.Address) (found *state.Operation) {
	since := v.State.Time.Add(-recentEnd)
	for _, op := range v.OperationsOn(a) {
		if (!op.Phase.Final() || op.Ended.After(since)) && precedes(op, found) {
			found = op
		}
	}
	return found
}

// precedes orders operations for operationOn. other may be nil.
func precedes(op, other *state.Operation) bool {
	switch {
	case other == nil || op.Phase.Final() != other.Phase.Final():
		return other == nil || other.Phase.Final()
	case op.Phase.Final():
		return op.Ended.After(other.Ended)
	}
	return state.CompareIDs(op.ID, other.ID) < 0
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
