package planner

import (
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// windowOver ends a resize that waits for somebody's word when its time is over, as its block says. It reports whether
// that decides everything about the instance for now.
func (c *computation) windowOver(r *record) bool {
	end, at := EndOfWindow(r.want, r.have)
	if r.have.Kept == nil || at.After(c.now) || c.leaves(ReasonWindow) {
		return false
	}
	reason := state.Reason{Code: ReasonWindow, Message: "nobody has said anything until " + moment(at)}
	if !r.want.KeepsOld() {
		reason.Message = "its block doesn't ask for a word any more"
	}
	if why := waitsOn(r, end); why != "" {
		c.warn(Message{Code: CodeUnconfirmed, Address: r.address(), Source: r.source(),
			Summary: fmt.Sprintf("the last resize of %s isn't %sed by itself while it is %s", r.address(), end, why)})
		return false
	}
	if end == spec.RevertResize {
		c.revert(r, reason)
		return true
	}
	c.confirm(r, reason)
	return !r.have.Pool.Shared && c.toLeave(r) && c.unconfirmed(r, "leave "+r.host.name())
}

// toLeave reports whether an instance is wanted on another host than it is on.
func (c *computation) toLeave(r *record) bool {
	_, misplaced := c.misplaced(r)
	return misplaced || c.draining(r.have.Host)
}

// waitsOn says what keeps a resize from its end though its time is over, "" for nothing. Whatever else is wanted of the
// instance is done: that may be what lets it end.
func waitsOn(r *record, end spec.ResizeEnd) string {
	switch {
	case r.want.Locked != "":
		return "locked (" + r.want.Locked + ")"
	case end == spec.RevertResize && r.domain != nil && (r.domain.Power == PowerPaused || r.domain.Power == PowerSaved):
		return plain(r.domain.Power)
	}
	return ""
}

// EndOfWindow says when a resize ends that waits for a word, and how; "" when the instance has none.
func EndOfWindow(want *spec.Instance, have *state.Instance) (end spec.ResizeEnd, at time.Time) {
	switch {
	case have.Kept == nil:
		return "", time.Time{}
	case !want.KeepsOld():
		return spec.ConfirmResize, have.Kept.At
	}
	return want.Resize.OnExpiry, have.Kept.At.Add(want.Resize.Window)
}

// confirm makes trash of what was kept from before a resize.
func (c *computation) confirm(r *record, reason state.Reason) {
	j := c.act(r, state.Confirm, ActConfirm, reason)
	j.change.Details = []string{
		fmt.Sprintf("copies of its disks from before go to the trash for %s", shortDuration(r.have.TrashRetention)),
	}
}

// revert has an instance go on from what was kept.
func (c *computation) revert(r *record, reason state.Reason) {
	if r.domain == nil ||
		r.domain.Power != PowerRunning && r.domain.Power != PowerOff && r.domain.Power != PowerCrashed {
		c.impossibleNow(r, "go back to what it was before its resize", "running or stopped")
		return
	}
	j := c.act(r, state.Revert, ActRevert, reason)
	j.change.Interrupts = r.domain.Power == PowerRunning
	before := r.have.BeforeResize()
	j.change.Attributes = sizeDifference(r.have.Nominal(), before.Nominal(), r.have.Flavor, before.Flavor)
	j.change.Details = []string{fmt.Sprintf("its disks are again as on %s; what they hold now goes to the trash for %s",
		moment(r.have.Kept.At), shortDuration(r.have.TrashRetention))}
}

// answerResize confirms or reverts a resize because somebody says so.
func (c *computation) answerResize(r *record, ask *Ask) {
	switch {
	case ask.Action == AskRevert && (r.have.Kept == nil || ask.Name != ""):
		c.backToRoot(r, ask)
	case r.have.Kept == nil:
		c.fail(Message{Code: CodeTransition, Address: r.address(), Source: r.source(),
			Summary: fmt.Sprintf("%s has no resize to %s", r.address(), ask.Action),
			Detail:  []string{`Only resizes of an instance with resize { confirm = "manual" } can be confirmed.`}})
	case c.refuseLocked(r, r.want.Locked, "to "+string(ask.Action)+" its resize"):
	case ask.Action == AskConfirm:
		c.confirm(r, requested(ask))
	default:
		c.revert(r, requested(ask))
	}
}

// unconfirmed refuses what isn't done to an instance whose last resize waits for a word.
func (c *computation) unconfirmed(r *record, what string) bool {
	if r.have.Kept == nil {
		return false
	}
	if slices.ContainsFunc(c.work[r.address()], func(j *job) bool { return j.op.Action == state.Confirm }) {
		c.warn(Message{Code: CodeUnconfirmed, Address: r.address(), Source: r.source(),
			Summary: fmt.Sprintf("%s is to %s after its last resize was confirmed: apply once more",
				r.address(), what)})
		return true
	}
	c.fail(Message{Code: CodeUnconfirmed, Address: r.address(), Source: r.source(),
		Summary: fmt.Sprintf("%s can't %s: its last resize waits to be confirmed", r.address(), what),
		Detail: []string{
			"Say `novaplan confirm '" + string(r.address()) + "'` or `novaplan revert '" +
				string(r.address()) + "'` first.",
		}})
	return true
}

// staysForNow says why an instance doesn't leave its host yet; the zero Reason when nothing speaks against it.
func (c *computation) staysForNow(r *record) state.Reason {
	if r.have.Kept != nil && !r.have.Pool.Shared {
		return state.Reason{Code: CodeUnconfirmed,
			Message: fmt.Sprintf("stays on %s, which has its disks from before its last resize: "+
				"confirm or revert that first", r.host.name())}
	}
	for _, v := range c.volumeNeeds(r.want) {
		if v.Host == r.have.Host {
			return state.Reason{
				Code: CodeVolume, Message: fmt.Sprintf("stays on %s, where %s is in a local pool: detach that first",
					r.host.name(), v.Address),
			}
		}
	}
	return c.staysRescued(r)
}

// wasReverted reports whether the size that is wanted is one that was taken back, and says so.
func (c *computation) wasReverted(r *record) bool {
	if r.have.Reverted == nil || !r.have.Reverted.IsOf(c.index.Flavors[r.want.Flavor]) {
		return false
	}
	write := fmt.Sprintf("Write flavor = %s into its block.", r.have.Flavor)
	if r.have.Flavor == r.want.Flavor {
		write = fmt.Sprintf("Take back what was changed of %s.", r.want.Flavor)
	}
	c.warn(Message{Code: CodeReverted, Address: r.address(), Source: r.source(),
		Summary: fmt.Sprintf("%s keeps the size of %s: its resize to %s was reverted",
			r.address(), r.have.Flavor.Short(), r.want.Flavor.Short()),
		Detail: []string{
			fmt.Sprintf("%s A resize to %s can be applied again after that.", write, r.want.Flavor.Short()),
		}})
	return true
}

// NextWindow returns when the next resize ends by itself that waits for a word, the zero time when there is none.
func NextWindow(st state.State, now time.Time) (next time.Time) {
	if st.Desired == nil {
		return next
	}
	for _, have := range st.Instances.All() {
		want := st.Desired.Index.Instances[have.Address]
		if have.Kept == nil || want == nil {
			continue
		}
		if _, at := EndOfWindow(want, have); at.After(now) && (next.IsZero() || at.Before(next)) {
			next = at
		}
	}
	return next
}
