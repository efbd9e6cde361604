package finish

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/observed"
)

// planPowerCut settles whether a job may cut the power of a guest that is slow to shut down. Its line shows that.
func planPowerCut(given *input.Given, j *draft.Job) {
	op, effect := &j.Op, j.Op.Variant().Guest
	if !effect.ShutsDown() && effect != state.GuestEnded || op.Action == state.Suspend || op.Kind == state.Hard {
		return
	}
	op.CutsPower = op.CutsPower || given.Options.CutsPower && given.State.RecordsPowerCuts()
	in, ok := given.State.Instances.Get(string(op.Instance))
	if !ok || j.Change == nil || !j.Change.Interrupts || op.WasOn {
		return
	}
	power := powerOf(given, in)
	if !power.Active() && (power != observed.PowerSaved || op.Action != state.Shelve) { // A shelve wakes its guest.
		return
	}
	if text := describeShutdown(given.State, in, op, power); text != "" && !slices.Contains(j.Change.Details, text) {
		j.Change.Details = append(slices.Clip(j.Change.Details), text)
	}
}

// describeShutdown returns what a plan says about the end of a shutdown, or "".
func describeShutdown(st state.State, in *state.Instance, op *state.Operation, power observed.Power) string {
	s, isPaused := st.ShutdownOf(in, op), power == observed.PowerPaused && op.Action != state.Shelve
	switch {
	case in.RecordedStop != nil && in.RecordedStop.Hard, s.Cuts && s.Wait == 0:
		return "power cut at once"
	case isPaused && s.Cuts:
		return "it is paused, so its power is cut, and what it hasn't written is lost"
	case isPaused && op.Action == state.Stop:
		return "it is paused and can't shut down, so the stop fails without -hard"
	case s.Cuts:
		return "power cut if still on after " + phrase.Duration(s.Wait)
	case op.Action == state.Reboot:
		return "soft: fails if it doesn't shut down within " + phrase.Duration(s.Wait)
	case op.Action == state.Resize && st.Desired.WatchOf(op.Instance).AutoRevert:
		return "auto_revert cuts its power if it is still on after " +
			phrase.Duration(st.CapTimeout(in, in.TimeToShutDown()))
	}
	return ""
}

// powerOf returns the observed power state of a guest, or "".
func powerOf(given *input.Given, in *state.Instance) observed.Power {
	if h := given.Observed.Hosts[in.Host]; h != nil {
		for i := range h.Domains {
			if h.Domains[i].UUID == in.UUID {
				return h.Domains[i].Power
			}
		}
	}
	return ""
}
