package draft

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
)

// DisturbsGuest reports whether a running guest notices an operation.
func DisturbsGuest(op *state.Operation) bool {
	return op.Action.Interrupts() || op.Action == state.Resize && op.Kind != state.Hot ||
		op.Action == state.Migrate && op.Kind == state.Cold || op.Action == state.Rewire && op.Block != ""
}

// TakesGuestAway reports whether a job interrupts a guest that is meant to go on serving.
func (j *Job) TakesGuestAway() bool {
	if j.Op.Block == "" || j.Change == nil || !j.Change.Interrupts {
		return false
	}
	switch j.Op.Action {
	case state.Stop:
		return j.Op.Reason.Code == plan.ReasonRoll
	case state.Reboot, state.Resize, state.Migrate:
		return true
	}
	return j.Op.Action == state.Rebuild && j.Op.Kind == "" // A restore or a revert must never wait for another guest.
}

// StartsGuest reports whether the job makes a guest run that was not running.
func (j *Job) StartsGuest() bool {
	return j.Op.Action == state.Create || j.Op.Action == state.StartUp || j.Op.Action == state.RestoreDomain ||
		j.Op.Action == state.Resume
}

// BootsGuest reports whether a guest boots in a job. One that is evacuated is left out, because nothing may wait for it.
func (j *Job) BootsGuest() bool {
	switch j.Op.Action {
	case state.Create, state.RestoreDomain:
		return true
	case state.StartUp:
		return !j.Recording && j.Change != nil && j.Change.Action == plan.ActStart
	case state.Migrate, state.Rebuild, state.Revert, state.Unrescue:
		return j.Op.Block != "" && j.Change != nil && j.Change.Interrupts
	}
	return false
}

// MayBoot reports whether the job may boot the guest. After a boot, its limits for a hot resize are unknown.
func (j *Job) MayBoot() bool {
	switch j.Op.Action {
	case state.Resize, state.Redefine, state.Attach, state.Detach, state.GrowVolume, state.TakeSnapshot, state.Confirm,
		state.MoveDisks, state.Rewire, state.PutBack, state.PlaceReplica, state.DeliverKey:
		return false
	}
	return !j.Recording && (j.Op.Action != state.Migrate || j.Op.Kind != state.Live)
}

// DefinesAnew reports whether an operation replaces its guest's definition whatever edits that has. A start and a
// reboot leave a definition alone if they would lose any.
func (j *Job) DefinesAnew() bool {
	op := &j.Op
	switch op.Action {
	case state.Resize, state.Rebuild, state.Rescue, state.Unrescue, state.Revert, state.Rewire, state.Attach,
		state.Detach, state.Shelve:
		return true
	case state.Redefine:
		return !plan.KeepsDefinition(op)
	}
	return op.Action == state.Migrate && op.Kind != state.Live
}
