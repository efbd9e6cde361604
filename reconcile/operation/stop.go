package operation

import (
	"context"

	"github.com/novaplan/novaplan/cluster/state"
)

// stopSteps shut a guest down: ACPI first, then hard.
func stopSteps() []Step {
	return []Step{
		stampRequestStep(),
		{Name: "shutdown", Does: "Press the ACPI power button repeatedly until the guest is off or times out.",
			Is: isOff, Do: func(ctx context.Context, r *Runner) error { return r.shutdown(ctx) }},
		{Name: "cut", Does: "Cut the power if the guest is still on.", Is: isOff, Do: forceOff},
	}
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
