package planner

import "github.com/novaplan/novaplan/planner/placement"

// rejectedRequests are the explanations of what fits nowhere, which equal requests share.
type rejectedRequests struct {
	creates placement.Rejected // room only shrinks while instances are created, so these hold to the end
	moves   placement.Rejected
	version int // of the fleet after the last move that failed; moves holds until anything else changes it
}

// whyNowhere explains a request that no host takes: host by host where somebody asked for that.
func (c *computation) whyNowhere(known *placement.Rejected, q *placement.Request) *placement.Placement {
	if c.explains(q.Instance) {
		return c.policy.Rank(c.fleet, q, true)
	}
	return known.Explain(c.policy, c.fleet, q)
}

// beginMove takes r off its host in the fleet, to find it another one.
func (c *computation) beginMove(r *record) {
	if c.rejected.version != c.fleet.Version() {
		c.rejected.moves = placement.Rejected{}
	}
	c.fleet.Remove(r.host.ordinal, c.occupant(r.have))
}

// failMove undoes beginMove when no other host takes r, and says why none does.
func (c *computation) failMove(r *record, q *placement.Request) *placement.Placement {
	p := c.whyNowhere(&c.rejected.moves, q)
	c.fleet.Put(r.host.ordinal, c.occupant(r.have))
	if p.Host == "" { // else its own host would do, which says nothing about other instances
		c.rejected.version = c.fleet.Version()
	}
	return p
}
