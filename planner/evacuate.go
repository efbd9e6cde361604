package planner

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// onFenced decides about an instance whose host is said to be off. As a rule nothing can be seen of it there, and
// nothing has to be: that it doesn't run is somebody's recorded word. A host that answers all the same is believed
// before that word.
func (c *computation) onFenced(r *record) {
	if ask := c.askFor(r.address()); ask != nil {
		c.fail(Message{Code: CodeFenced, Address: r.address(), Source: r.host.spec.ModeAt, Blocks: true,
			Summary: fmt.Sprintf("%s can't %s: its host %s is said to be off (mode = \"fenced\")",
				r.address(), ask.Action, r.host.name())})
		return
	}
	if r.have.Phase != state.Active || len(c.options.Asks) > 0 || c.holds(r.address()) || c.holds(r.have.Host) ||
		len(c.work[r.address()]) > 0 {
		return
	}
	here, certain := c.find(r)
	switch {
	case !certain:
	case here != nil && (here.active() || here.domain.Held):
		c.alive[r.host.ordinal] = append(c.alive[r.host.ordinal], r)
	case !r.have.Pool.Shared && r.want.OnHostLoss != spec.LossRebuild:
		c.stranded[r.host.ordinal] = append(c.stranded[r.host.ordinal], r)
	case !c.mayBeAstray(r):
		c.lost = append(c.lost, r)
	}
}

// mayBeAstray reports whether a lost instance may run on another host that says nothing: a migration that was given up
// may have brought it there, or the record is older than the hosts.
func (c *computation) mayBeAstray(r *record) bool {
	var doubtful []string
	for _, a := range GivenUpTo(c.st, r.have) {
		if h := c.hostAt[a]; (h == nil || !h.reachable) && !WrittenOff(c.st, a) {
			doubtful = append(doubtful, c.hostName(a))
		}
	}
	if c.outdated {
		doubtful = append(doubtful, c.unread...)
	}
	if len(doubtful) == 0 {
		return false
	}
	c.warn(Message{Code: CodeMissing, Address: r.address(), Source: r.source(),
		Summary: fmt.Sprintf("%s is not evacuated from %s: it may be on %s",
			r.address(), r.host.name(), joinNames(doubtful, 4)),
		Detail: []string{"It is when these hosts can be looked at, or are said to be off too."}})
	return true
}

// evacuate finds other hosts for lost instances, and reports whether it found any. All of them leave their hosts first,
// for none of them runs there: so a group is placed as if it were new.
func (c *computation) evacuate() bool {
	for _, r := range c.lost {
		c.fleet.Remove(r.host.ordinal, c.occupant(r.have))
	}
	before := len(c.lost)
	c.lost = slices.DeleteFunc(c.lost, c.startElsewhere)
	for _, r := range c.lost {
		c.fleet.Put(r.host.ordinal, c.occupant(r.have))
	}
	return len(c.lost) < before
}

// startElsewhere places one lost instance and plans to start it there from its own disks, and what is then to be done
// so that it is in its state again.
func (c *computation) startElsewhere(r *record) bool {
	if r.want.Host == r.have.Host {
		return false
	}
	q := c.moveRequest(r)
	q.Tried = c.failed(r.address(), state.Migrate).tried
	m := &moving{r: r, kind: state.Evacuate, to: c.choose(q)}
	if !r.have.Pool.Shared {
		m.kind = state.RebuildElsewhere
	}
	if m.to < 0 {
		return false
	}
	if c.explains(r.address()) {
		m.placement = c.policy.Rank(c.fleet, q, true)
	}
	c.fleet.Put(m.to, c.occupant(r.have))
	c.move(m, isFenced(r.host))
	c.again(r)
	return true
}

// evacuationDetail says how an instance comes up elsewhere.
func (c *computation) evacuationDetail(m *moving) string {
	r, how := m.r, "boots from its own disks"
	switch {
	case m.kind == state.RebuildElsewhere:
		how = fmt.Sprintf("new disks from its image: what those on %s hold is lost to it", r.host.name())
	case r.have.Stopped:
		how = "off, with its own disks"
	}
	if f := c.failed(r.address(), state.Migrate); f.why != "" {
		how += fmt.Sprintf("; tried before on %s: %s", c.hostName(f.last), f.why)
	}
	return how
}

func isFenced(h *host) state.Reason {
	return state.Reason{
		Code: ReasonHostFenced, Message: fmt.Sprintf("host %s is fenced%s", h.name(), at(h.spec.ModeAt)),
	}
}

// again plans what brings an evacuated instance back into its wanted state. Its memory is lost, so one that was paused
// or suspended boots first. A resize that was still to be done comes with it.
func (c *computation) again(r *record) {
	c.wantSize(r)
	switch r.want.State {
	case spec.Paused:
		c.act(r, state.Pause, ActPause, wanted(spec.Paused))
	case spec.Suspended:
		c.act(r, state.Suspend, ActSuspend, wanted(spec.Suspended))
	case spec.Rescued:
		c.rescueAgain(r)
	case spec.Running, "":
		if r.have.Rescued() && r.have.Pool.Shared && !c.refuseLocked(r, r.want.Locked, "the end of its rescue") {
			c.planUnrescue(r)
		}
		if r.have.Stopped && !c.refuseLocked(r, r.want.Locked, "start") {
			c.act(r, state.StartUp, ActStart, wanted(spec.Running))
		}
	}
}

// lostStay reports what fits on no other host.
func (c *computation) lostStay() {
	for _, r := range c.lost {
		u := Unplaced{Address: r.address(), Source: r.source()}
		if r.want.Host == r.have.Host {
			_, u.Reason = c.pinnedHere(r)
		} else {
			q := c.moveRequest(r)
			c.beginMove(r)
			u.Placement = c.failMove(r, q)
			u.Reason = state.Reason{Code: CodeNoValidHost, Message: sentence(u.Placement)}
		}
		u.Reason.Message += " (" + isFenced(r.host).Message + ")"
		c.plan.Unplaced = append(c.plan.Unplaced, u)
	}
}

// tellFenced says what of a fenced host isn't evacuated: all of it when the host contradicts that it is off, and what
// has its disks there.
func (c *computation) tellFenced(h *host) {
	if alive := c.alive[h.ordinal]; len(alive) > 0 {
		c.fail(Message{Code: CodeFencedRuns, Address: h.address(), Source: h.spec.ModeAt,
			Summary: fmt.Sprintf("%s is said to be off (mode = \"fenced\"), but answers, and %s there",
				h.name(), counted(len(alive), "instance runs", "instances run")),
			Detail: []string{listed(alive),
				"They are left alone: started elsewhere, they would run twice. Switch the host off, " +
					"or write mode = \"drain\" to move them."}})
	}
	if stranded := c.stranded[h.ordinal]; len(stranded) > 0 {
		c.warn(Message{Code: CodeFenced, Address: h.address(), Source: h.spec.ModeAt,
			Summary: fmt.Sprintf("%s is fenced, and %s for it: %s",
				h.name(), counted(len(stranded), "instance waits", "instances wait"), listed(stranded)),
			Detail: []string{
				"Their disks are there, or they are to be terminated. Set mode = \"active\" when the host is back.",
				"With on_host_loss = \"rebuild\" instances are made anew elsewhere, without their data.",
			}})
	}
}

func listed(records []*record) string {
	names := make([]string, len(records))
	for i, r := range records {
		names[i] = string(r.address())
	}
	return joinNames(names, 8)
}
