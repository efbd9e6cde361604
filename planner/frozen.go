package planner

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// isFrozen says that nothing is decided about an instance, and what ends that: the operation that froze it, or, when
// none is under way, only somebody who asks for it.
func (c *computation) isFrozen(r *record) {
	m := Message{Code: CodeFrozen, Address: r.address(), Source: r.source(),
		Summary: fmt.Sprintf("%s is frozen: %s", r.address(), r.have.Why),
		Detail: []string{
			"Nothing is under way that would end this: `novaplan takeover` looks at all hosts and records where it " +
				"is. One that doesn't answer",
			"keeps it frozen, unless it is off for good: `novaplan takeover -host-gone NAME`.",
		}}
	if op := c.st.Busy(r.have.Address); op != nil {
		m.Detail = []string{
			fmt.Sprintf("Its %s goes on when the hosts answer that it needs, and ends this. "+
				"Nothing else is done to it until then.", op.Action),
		}
		if dead := c.silentEnd(op); dead != nil {
			m.Detail = append(m.Detail,
				fmt.Sprintf("%s doesn't answer: if it is off for certain, say so with mode = \"fenced\" in its "+
					"block, and apply.", dead.name()))
		}
	}
	c.warn(m)
}

// silentEnd returns a host that an operation waits for and that nobody says is off, nil when there is none.
func (c *computation) silentEnd(op *state.Operation) *host {
	for _, a := range []spec.Address{op.From, op.To} {
		if h := c.hostAt[a]; h != nil && h.spec != nil && !h.reachable && h.mode() != spec.ModeFenced {
			return h
		}
	}
	return nil
}
