package operation

import (
	"context"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// stopSteps shut a guest down.
func stopSteps() []Step {
	return []Step{
		stampRequestStep(),
		stayOffStep(),
		shutdownStep(isOff),
		cutStep(),
	}
}

// shutdownStep asks the guest to shut down, unless isStopped reports that the guest has stopped already.
func shutdownStep(isStopped func(context.Context, *Runner) (bool, error)) Step {
	return Step{Name: "shutdown", Does: "Press the ACPI power button repeatedly until the guest is off or times out.",
		Is: isStopped, Do: func(ctx context.Context, r *Runner) error { return r.shutdown(ctx) }}
}

// cutStep follows shutdownStep.
func cutStep() Step {
	return Step{Name: "cut", Does: "If the guest is still on, cut the power where that is allowed, or else fail.",
		Is: isOff, Do: forceOff}
}

// committedCutStep is cutStep in a sequence that starts the guest again; see wasStopped.
func committedCutStep() Step {
	s := cutStep()
	s.Does, s.Is, s.Committed = s.Does+" Record that it stopped.", wasStopped, true
	return s
}

// stillOnError is an ErrInvalid for a guest that hasn't shut down, and whose power nobody has allowed to be cut.
type stillOnError string

func (e stillOnError) Error() string { return string(e) }
func (e stillOnError) Unwrap() error { return ErrInvalid }

// mayCutPower reports whether somebody has allowed cutting the guest's power. If not, it fails unless the guest is off.
func (r *Runner) mayCutPower(ctx context.Context) (bool, error) {
	rules := r.shutdownRules()
	if rules.Cuts || r.isHard() || r.isOvertaken() {
		return true, nil
	}
	p, err := r.power(ctx, r.inst.Host)
	if err != nil || !p.Active() {
		return false, err
	}
	r.shutdownSent = false // An undo needn't wait for it again.
	a := r.address()
	problem := fmt.Sprintf("%s didn't shut down within %s, and is left running", a, phrase.Duration(rules.Wait))
	if p != hypervisor.PowerRunning {
		problem = fmt.Sprintf("%s is %s and can't shut down, so it is left as it is", a, p)
	}
	way := advise.Command("stop -hard %s", a) + " cuts its power"
	switch {
	case r.op.Action == state.Reboot:
		way = advise.Command("reboot -hard %s", a) + " cuts its power"
	case r.op.Action != state.Stop:
		way += ", so that this can be done while it is off"
	}
	return false, stillOnError(problem + "; " + way + ", and a shutdown_timeout in its block allows that every time")
}

// isOvertaken reports whether a hard stop of the guest is waiting for this operation. It reads all open operations.
func (r *Runner) isOvertaken() bool {
	st := r.env.Record.State()
	a := r.addressIn(st)
	for op := range st.Open() {
		if op.Instance == a && op.Action == state.Stop && op.Kind == state.Hard {
			return true
		}
	}
	return false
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
