package planner

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// breaksHint reports whether r is with an instance that its different_host names, or without all those that its
// same_host does. While these are nowhere, nobody can be with them: they go where r is.
func (c *computation) breaksHint(r *record) (state.Reason, bool) {
	here := r.host.ordinal
	for _, a := range r.want.DifferentHost {
		if a != r.address() && c.fleet.On(a, here) {
			return state.Reason{
				Code: ReasonHint, Message: fmt.Sprintf("wants not to be with %s, which is on %s too", a, r.host.name()),
			}, true
		}
	}
	if len(r.want.SameHost) == 0 || c.fleet.Accompanied(r.want.SameHost, here) {
		return state.Reason{}, false
	}
	for _, a := range r.want.SameHost {
		if at := c.fleet.Places(a); len(at) > 0 {
			return state.Reason{
				Code: ReasonHint, Message: fmt.Sprintf("wants to be with %s, which is on %s", a, c.hosts[at[0]].name()),
			}, true
		}
	}
	return state.Reason{}, false
}

// follow finds instances whose host was right until those moved that they want to be with, or without. It reports
// whether there are any that weren't to move before.
func (c *computation) follow() bool {
	any := false
	for _, r := range c.kept {
		if len(r.want.SameHost)+len(r.want.DifferentHost) == 0 || r.reason.Code != "" || r.unit != nil ||
			!c.fleet.On(r.address(), r.host.ordinal) {
			continue
		}
		reason, wrong := c.breaksHint(r)
		if !wrong || c.draining(r.have.Host) {
			continue
		}
		r.reason = reason // so that it is said once that a locked one stays
		if !c.refuseLocked(r, r.want.Locked, "a move") {
			c.moves = append(c.moves, r)
			any = true
		}
	}
	return any
}

// afterNamed puts records behind those that their same_host names, and leaves the order otherwise as it is.
func afterNamed(leaving []*record) []*record {
	if !slices.ContainsFunc(leaving, func(r *record) bool { return len(r.want.SameHost) > 0 }) {
		return leaving
	}
	pending := make(map[spec.Address]*record, len(leaving))
	for _, r := range leaving {
		pending[r.address()] = r
	}
	ordered := make([]*record, 0, len(leaving))
	var visit func(r *record)
	visit = func(r *record) {
		if pending[r.address()] == nil {
			return
		}
		delete(pending, r.address())
		for _, a := range r.want.SameHost {
			if other := pending[a]; other != nil {
				visit(other)
			}
		}
		ordered = append(ordered, r)
	}
	for _, r := range leaving {
		visit(r)
	}
	return ordered
}
