package guard

import (
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
)

// AdviseStart names the command that makes a guest run, if it is off, suspended, or paused by a user or an I/O error.
func AdviseStart(inst *fleet.Instance) []string {
	offer := offerStart(inst)
	if offer == "" {
		return nil
	}
	return []string{Advise(inst, plan.Ask{Action: plan.AskStart}, offer)}
}

// AdviseReboot is Advise for the restart that gives a guest an edit of its block.
func AdviseReboot(inst *fleet.Instance) string {
	return Advise(inst, plan.Ask{Action: plan.AskReboot},
		advise.Command("reboot %s", inst.Address())+" restarts it with the spec that was applied last.")
}

func offerStart(inst *fleet.Instance) string {
	start := advise.Command("start %s", inst.Address())
	switch d := inst.Domain; {
	case d == nil:
	case IsPausedByIOError(inst):
		return "Its last writes wait in memory. Free space in its pool or mend the storage; then " +
			start + " resumes it."
	case d.Power == observed.PowerSaved, d.Power == observed.PowerPaused && d.PauseReason == "user":
		return start + " resumes it."
	case d.Power == observed.PowerOff, d.Power == observed.PowerCrashed:
		return start + " starts it."
	case d.Power == observed.PowerPaused:
		return advise.Command("plan -target %s", inst.Address()) + " shows whether an apply can resume it."
	}
	return ""
}

// IsPausedByIOError reports whether a guest waits to repeat a failed access to its disk.
func IsPausedByIOError(inst *fleet.Instance) bool {
	d := inst.Domain
	return d != nil && d.Power == observed.PowerPaused && d.PauseReason == observed.PausedByIOError
}
