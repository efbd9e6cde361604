package operation

import "context"

// stopSteps shut a guest down: ACPI first, then hard.
func stopSteps() []Step {
	return []Step{
		stampRequestStep(),
		{Name: "shutdown", Does: "Press the ACPI power button repeatedly until the guest is off or times out.",
			Is: isOff, Do: func(ctx context.Context, r *Runner) error { return r.shutdown(ctx) }},
		{Name: "cut", Does: "Cut the power if the guest is still on.", Is: isOff, Do: forceOff},
	}
}
