package planner

import (
	"fmt"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Ask is a one-off event that somebody wants of an instance, such as a reboot. Nothing in the spec says it, and nothing
// of it is left when it is done but the history.
type Ask struct {
	Action   AskAction
	Instance spec.Address // or a whole block of instances; of a discard the snapshot, of an undelete also a volume
	Hard     bool         // of a reboot: cut the power
	Cold     bool         // of a migration: shut the guest down for it
	// of a snapshot: what it is called; "" is a name of its own. Of a revert: which root disk in the trash comes back;
	// "" is the last
	Name string
	Host spec.Address // of a migration: where to, as an address or by name; "" is the scheduler's choice
}

// AskAction is what can be asked for.
type AskAction string

// The one-off events.
const (
	AskReboot  AskAction = "reboot"
	AskMigrate AskAction = "migrate"
	AskRebuild AskAction = "rebuild"
	// AskUndelete is of an instance that was terminated or a volume that was deleted, and is in the spec again.
	AskUndelete AskAction = "undelete"
	// AskConfirm and AskRevert end a resize that waits for a word. AskRevert takes a rebuild back when there is none.
	AskConfirm  AskAction = "confirm"
	AskRevert   AskAction = "revert"
	AskSnapshot AskAction = "snapshot"
	AskDiscard  AskAction = "discard"
)

// AskActions are all of them.
var AskActions = []AskAction{
	AskReboot, AskMigrate, AskRebuild, AskUndelete, AskConfirm, AskRevert, AskSnapshot, AskDiscard,
}

// askFor returns what is asked of an instance, nil for nothing.
func (c *computation) askFor(a spec.Address) *Ask {
	for i := range c.options.Asks {
		if ask := &c.options.Asks[i]; ask.Instance == a || ask.Instance == a.Block() {
			return ask
		}
	}
	return nil
}

// answer decides what is asked of an instance that has a place.
func (c *computation) answer(r *record, ask *Ask) {
	if ask.Action != AskUndelete && c.inRescue(r, string(ask.Action)) {
		return
	}
	switch ask.Action {
	case AskReboot:
		c.reboot(r, ask)
	case AskMigrate:
		c.migrate(r, ask)
	case AskRebuild:
		if len(c.desired.Unclear) == 0 {
			c.rebuildAsked(r, ask)
		}
	case AskConfirm, AskRevert:
		c.answerResize(r, ask)
	case AskUndelete:
		if ask.Instance == r.address() { // of a block, the others come back
			c.notInTrash(r.address())
		}
	case AskSnapshot:
		c.askedSnapshot(r, ask)
	}
}

// notNow refuses what is asked of an instance about which nothing can be decided.
func (c *computation) notNow(r *record) {
	ask := c.askFor(r.address())
	if ask == nil || r.have.Phase == state.Frozen { // that has been said
		return
	}
	m := Message{Code: CodeTransition, Address: r.address(), Source: r.source(),
		Summary: fmt.Sprintf("%s: no %s now, it %s", r.address(), ask.Action, c.notFree(r))}
	if slices.ContainsFunc(c.work[r.address()], func(j *job) bool { return j.existing }) {
		m.Detail = []string{"`novaplan apply` goes on with that, or withdraws what is no longer wanted."}
	}
	c.fail(m)
}

// requested is the reason of what a command asks for.
func requested(ask *Ask) state.Reason {
	return state.Reason{Code: ReasonRequested, Message: string(ask.Action) + " was asked for"}
}

// unanswered refuses what is asked of instances that there aren't.
func (c *computation) unanswered() {
	c.discardAsked()
	c.oneNameForSeveral()
	c.tellUnapplied()
	for _, a := range slices.Sorted(maps.Keys(c.desired.Unclear)) {
		c.fail(Message{
			Code: CodeNoInstance, Address: a, Blocks: true,
			Summary: fmt.Sprintf("%s can't be rebuilt now: %s", a, c.desired.Unclear[a]),
			Detail:  []string{"`novaplan apply` first, or -as-applied to go by the spec that was applied last."},
		})
	}
	if len(c.desired.Unclear) > 0 {
		return
	}
	for i := range c.options.Asks {
		ask := &c.options.Asks[i]
		if ask.Action == AskDiscard {
			continue
		}
		if ask.Action == AskUndelete && ask.Instance.Kind() == "volume" {
			c.undeleteVolumes(ask.Instance)
			continue
		}
		named := func(a spec.Address) bool { return a == ask.Instance || a.Block() == ask.Instance }
		recorded := false
		for _, in := range c.st.Instances.All() {
			recorded = recorded || named(in.Address)
		}
		for _, s := range c.st.Shelved.All() {
			recorded = recorded || named(s.Instance.Address)
		}
		wanted := slices.ContainsFunc(c.spec.Instances, func(in spec.Instance) bool { return named(in.Address) })
		if ask.Action == AskUndelete && wanted && !slices.ContainsFunc(c.spec.Instances, func(in spec.Instance) bool {
			return in.Address == ask.Instance
		}) {
			c.noneComesBack(ask.Instance)
			continue
		}
		if recorded && wanted || ask.Action == AskUndelete && c.undeleted(ask.Instance) {
			continue
		}
		m := Message{Code: CodeNoInstance, Address: ask.Instance, Blocks: true,
			Summary: fmt.Sprintf("%s can't %s: there is no such instance", ask.Instance, ask.Action),
			Detail:  []string{"`novaplan status` lists what there is."}}
		switch {
		case recorded: // after a takeover
			m.Summary = fmt.Sprintf("%s can't %s: the spec that was applied last doesn't have it",
				ask.Instance, ask.Action)
			m.Detail = []string{"`novaplan apply` with its block first."}
			if c.desired.Base != nil {
				m.Summary = fmt.Sprintf("%s can't %s: the files don't have it any more", ask.Instance, ask.Action)
				m.Detail = []string{"`novaplan apply` would terminate it. Put its block back first."}
			}
		case wanted:
			m.Detail = []string{"It is in the spec and was never created: `novaplan plan` says why."}
		}
		c.fail(m)
	}
}

// reboot restarts a running guest.
func (c *computation) reboot(r *record, ask *Ask) {
	if c.refuseLocked(r, r.want.Locked, "reboot") {
		return
	}
	if r.domain.Power != PowerRunning && !(ask.Hard && r.domain.Power == PowerPaused) {
		c.impossibleNow(r, "be rebooted", "running")
		return
	}
	j := c.act(r, state.Reboot, ActReboot, requested(ask))
	j.op.Kind = state.Soft
	j.change.Details = []string{
		fmt.Sprintf("soft: its power is cut when it doesn't shut down within %s",
			shortDuration(r.have.ShutdownTimeout)),
	}
	if ask.Hard {
		j.op.Kind, j.change.Details = state.Hard, []string{"hard: its power is cut"}
	}
	j.change.Kind = j.op.Kind
}

// migrate moves an instance though nothing is wrong with its host.
func (c *computation) migrate(r *record, ask *Ask) {
	if ask.Cold && r.domain.Power == PowerPaused { // it wouldn't hear that it is to shut down
		c.impossibleNow(r, "be migrated cold", "running or stopped")
		return
	}
	to := c.hostCalled(ask.Host)
	if to == r.host {
		c.warn(Message{
			Code: CodeTransition, Address: r.address(),
			Summary: fmt.Sprintf("%s is on %s already", r.address(), r.host.name()),
		})
		return
	}
	if ask.Host != "" && to == nil {
		c.fail(Message{Code: CodeNoValidHost, Address: r.address(), Blocks: true,
			Summary: fmt.Sprintf("%s can't migrate to %s: there is no such host", r.address(), ask.Host)})
		return
	}
	at := *ask
	if to != nil {
		at.Host = to.address()
	}
	r.ask, r.reason = &at, requested(ask)
	c.moves = append(c.moves, r)
}

// hostCalled finds a host of the spec by its address or name.
func (c *computation) hostCalled(text spec.Address) *host {
	for _, h := range c.hosts {
		if h.spec != nil && (h.address() == text || h.name() == string(text)) {
			return h
		}
	}
	return nil
}

// impossibleNow says what can't be asked of an instance in its state.
func (c *computation) impossibleNow(r *record, what, must string) {
	is := "missing on its host"
	if r.domain != nil {
		is = plain(r.domain.Power)
	}
	c.fail(Message{Code: CodeTransition, Address: r.address(), Source: r.source(),
		Summary: fmt.Sprintf("%s can't %s: it is %s", r.address(), what, is),
		Detail:  []string{fmt.Sprintf("It must be %s for that.", must)}})
}
