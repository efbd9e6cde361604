package reconcile

import (
	"context"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

// RunReplicas runs the rounds that keep the replicas of local disks up to date, until ctx ends or this process no
// longer leads.
func (c *Controller) RunReplicas(ctx context.Context) error {
	if err := c.checkLeader(); err != nil {
		return err
	}
	return c.env.Rounds.Run(ctx, c.rec.Changes, c.isSilent)
}

// RunDueRounds runs each round that is due once, for a controller that doesn't stay; see [replica.Rounds.RunDue].
func (c *Controller) RunDueRounds(ctx context.Context, show func(spec.Address, planner.RoundStatus)) error {
	if err := c.checkLeader(); err != nil {
		return err
	}
	return c.env.Rounds.RunDue(ctx, c.isSilent, show)
}

// ReplicaRounds returns how the rounds of each replica fare, by the UUID of its guest. Only the leader knows.
func (c *Controller) ReplicaRounds() map[string]planner.RoundStatus { return c.env.Rounds.Statuses() }

// isSilent reports whether a host didn't answer when it was last observed.
func (c *Controller) isSilent(host spec.Address) bool {
	seen := c.LastObservation()
	return seen != nil && seen.Hosts[host] != nil && !seen.Hosts[host].Reachable
}
