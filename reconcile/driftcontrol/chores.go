package driftcontrol

import (
	"cmp"
	"context"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// startDueChores starts housekeeping, a sweep and a rebalance if they are due. Each runs beside the rounds, which never
// wait for it.
func (c *driftController) startDueChores(ctx context.Context) {
	now := time.Now()
	isDue := func(at time.Time) bool { return !at.IsZero() && !at.After(now) }
	if !isDue(c.nextChoreAt(now)) {
		return
	}
	c.updateCutOff()
	if isDue(c.housekeepingAt) {
		c.startHousekeeping(ctx, now)
	}
	if isDue(c.nextSweep(now)) {
		c.startSweep(ctx)
	}
	if isDue(c.nextRebalance()) {
		c.startRebalance(ctx)
	}
}

// nextChoreAt returns when startDueChores has work, or the zero time if that is not known yet.
func (c *driftController) nextChoreAt(now time.Time) time.Time {
	if !c.mayAct() {
		return time.Time{}
	}
	return noSooner(earliest(c.housekeepingAt, earliest(c.nextSweep(now), c.nextRebalance())), c.notBefore)
}

// startHousekeeping starts a pass of housekeeping, even if the last one is still deleting: its other chores are due.
func (c *driftController) startHousekeeping(ctx context.Context, now time.Time) {
	c.housekeepingAt = now.Add(jitter(c.opts.Housekeeping))
	if c.cutOff != "" {
		c.needsRound = true
		return
	}
	mayBegin := func() bool { return c.readCutOff() == "" && !c.env.Record.State().Site.Holds() }
	c.startWork(ctx, func() {
		if err := c.env.Actions.Housekeeping(ctx, mayBegin); err != nil && ctx.Err() == nil {
			c.env.Log.Warn("housekeeping", "error", err)
		}
	}, func() { c.needsRound = true }) // It may have left work for a repair round.
}

// nextSweep returns now if hosts wait for a sweep and none is running, and otherwise the zero time.
func (c *driftController) nextSweep(now time.Time) time.Time {
	if c.sweeping || len(c.unswept) == 0 {
		return time.Time{}
	}
	return now
}

// nextRebalance returns when the spec's rebalance block is due. That is the zero time if there is none, or while
// repairs and offers come first.
func (c *driftController) nextRebalance() time.Time {
	rule := c.env.Record.State().Whole().Scheduler.Rebalance
	isOff := rule == nil || rule.MaxMoves <= 0
	switch {
	case isOff && c.rebalanceErr == nil, c.rebalancing, c.inRound, c.needsRound, !c.offerBegan.IsZero():
		return time.Time{}
	case isOff: // A round with nothing to do ends the failures of the task.
		return c.rebalanced
	}
	return c.rebalanced.Add(max(time.Minute, cmp.Or(rule.Interval, spec.DefaultRebalanceInterval)))
}

func (c *driftController) startRebalance(ctx context.Context) {
	c.rebalancing = true
	var err error
	c.startWork(ctx, func() {
		if err = c.env.Actions.Rebalance(ctx); err != nil && ctx.Err() == nil {
			c.env.Log.Warn("can't rebalance", "error", err)
		}
	}, func() { c.rebalancing, c.rebalanced, c.rebalanceErr, c.needsRound = false, time.Now(), err, true })
}
