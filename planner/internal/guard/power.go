package guard

import (
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/observed"
)

// AdviseStart names the command that makes a guest run, if it is off, suspended, or paused by a user or an I/O error.
func AdviseStart(inst *fleet.Instance) []string {
	start := advise.Command("start %s", inst.Address())
	switch d := inst.Domain; {
	case d == nil:
	case IsPausedByIOError(inst):
		return []string{"Its last writes wait in memory. Free space in its pool or mend the storage; then " +
			start + " resumes it."}
	case d.Power == observed.PowerSaved, d.Power == observed.PowerPaused && d.PauseReason == "user":
		return []string{start + " resumes it."}
	case d.Power == observed.PowerOff, d.Power == observed.PowerCrashed:
		return []string{start + " starts it."}
	case d.Power == observed.PowerPaused:
		return []string{advise.Command("plan -target %s", inst.Address()) + " shows whether an apply can resume it."}
	}
	return nil
}

// IsPausedByIOError reports whether a guest waits to repeat a failed access to its disk.
func IsPausedByIOError(inst *fleet.Instance) bool {
	d := inst.Domain
	return d != nil && d.Power == observed.PowerPaused && d.PauseReason == observed.PausedByIOError
}
