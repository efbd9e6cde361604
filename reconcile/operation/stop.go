package operation

import (
	"context"

	"github.com/novaplan/novaplan/cluster/state"
)

// stopSteps shut a guest down: ACPI first, then hard.
func stopSteps() []Step {
	return []Step{
		stampRequestStep(),
		stayOffStep(),
		shutdownStep(isOff),
		{Name: "cut", Does: "Cut the power if the guest is still on.", Is: isOff, Do: forceOff},
	}
}

// shutdownStep asks the guest to shut down, unless isStopped reports that the guest has stopped already.
func shutdownStep(isStopped func(context.Context, *Runner) (bool, error)) Step {
	return Step{Name: "shutdown", Does: "Press the ACPI power button repeatedly until the guest is off or times out.",
		Is: isStopped, Do: func(ctx context.Context, r *Runner) error { return r.shutdown(ctx) }}
}

// committedCutStep cuts the power in a sequence that starts the guest again; see wasStopped.
func committedCutStep() Step {
	return Step{Name: "cut", Does: "Cut the power if the guest is still on, and record that it stopped.",
		Is: wasStopped, Do: forceOff, Committed: true}
}

// recordedStop returns the guest's recorded stop, which may be newer than the operation, or nil.
func (r *Runner) recordedStop() *state.RecordedStop {
	st := r.env.Record.State()
	if in, ok := st.Instances.Get(string(r.addressIn(st))); ok {
		return in.RecordedStop
	}
	return nil
}

// isHard reports whether the guest's power is to be cut without asking it. A hard stop also ends the patience of an
// operation that is already waiting for the guest to shut down.
func (r *Runner) isHard() bool {
	stop := r.recordedStop()
	return r.op.Kind == state.Hard || stop != nil && stop.Hard
}

// lackAfter returns why a guest with a recorded stop isn't ready. It returns "" if the stop is older than the work on
// the guest, and so says nothing about that. For a readiness check, the work began with the boot that it follows.
func (r *Runner) lackAfter(stop *state.RecordedStop) string {
	began := r.op.Started
	if r.op.Action == state.CheckReady {
		for _, id := range r.op.After {
			boot, ok := r.env.Record.State().Operations.Get(id)
			if ok && boot.Instance == r.address() && !boot.Started.IsZero() && boot.Started.Before(began) {
				began = boot.Started
			}
		}
	}
	if !stop.At.After(began) {
		return ""
	}
	return "its stop was recorded before it had shown that it is ready"
}
