package state

import (
	"fmt"
	"time"
)

// MaxPendingPlans bounds the number of pending plans below levelTeams. Each stack has at most one.
const MaxPendingPlans = 100

// PendingPlan is a spec that waits for approval because its changes exceed the auto-apply settings. Its operations are
// computed when it is approved.
type PendingPlan struct {
	ID       string    `json:"id"`
	Manifest Revision  `json:"manifest"` // of the spec; Number is 0
	Base     uint64    `json:"base"`     // revision in force when it was computed
	Digest   string    `json:"digest"`   // of the plan when it was submitted
	Summary  string    `json:"summary"`  // for people, such as "2 instances to create, 1 to terminate"
	Why      []string  `json:"why"`      // the reasons for waiting, a sentence each
	From     string    `json:"from"`     // folder of the spec, on the machine that read it
	At       time.Time `json:"at"`
	By       string    `json:"by,omitempty"` // the watcher of that folder
}

// SubmitPlan stores a pending plan, replacing any earlier one of the same stack.
type SubmitPlan struct {
	Plan    PendingPlan `json:"plan"`
	Request string      `json:"request,omitempty"`
}

// DropPlan discards a pending plan.
type DropPlan struct {
	ID      string `json:"id"`
	Reason  string `json:"reason,omitempty"`
	By      string `json:"by,omitempty"`
	Request string `json:"request,omitempty"`
	From    string `json:"from,omitempty"`
}

func (t *transition) submitPlan(c *SubmitPlan) *Refusal {
	plan := c.Plan
	if plan.Manifest.Tenant && t.Level < levelStacks {
		return t.requireLevel(levelStacks)
	}
	switch _, taken := t.Plans.Get(plan.ID); {
	case plan.ID == "" || len(plan.Manifest.Chunks) == 0:
		return refuse(Invalid, "pending plan %q with %d chunks", plan.ID, len(plan.Manifest.Chunks))
	case taken:
		return nil // the proposer tried again
	}
	if _, refused := t.findChunks(plan.Manifest.Chunks); refused != nil {
		return refused
	}
	t.supersedePlans(plan.Manifest.Stack, "plan "+plan.ID)
	if t.Plans.Len() >= MaxPendingPlans && t.Level < levelTeams {
		return refuse(LimitReached, "%d plans wait for approval", t.Plans.Len())
	}
	plan.At, plan.Manifest.Number = t.Time, 0
	t.Plans = t.Plans.With(plan.ID, &plan)
	t.addEvent(Event{Kind: "plan", By: plan.By, Request: c.Request, From: plan.From, Tenant: plan.Manifest.TenantName(),
		Message: fmt.Sprintf("plan %s waits for approval: %s", plan.ID, plan.Summary)})
	return nil
}

func (t *transition) dropPlan(c *DropPlan) *Refusal {
	plan, ok := t.Plans.Get(c.ID)
	if !ok {
		return refuse(Unknown, "no plan %s waits", c.ID)
	}
	t.Plans = t.Plans.Without(c.ID)
	message := "plan " + c.ID + " dropped"
	if c.Reason != "" {
		message += ": " + c.Reason
	}
	t.addEvent(Event{
		Kind: "plan", By: c.By, Request: c.Request, From: c.From, Message: message, Tenant: plan.Manifest.TenantName(),
	})
	return nil
}

// supersedePlans drops the pending plans of a stack. by names their replacement in the event.
func (t *transition) supersedePlans(stack, by string) {
	for id, p := range t.Plans.All() {
		if p.Manifest.Stack == stack {
			t.Plans = t.Plans.Without(id)
			t.addEvent(Event{
				Kind: "plan", Message: "plan " + id + " superseded by " + by, Tenant: p.Manifest.TenantName(),
			})
		}
	}
}

// consumePendingPlan removes the pending plan that an approval names. A missing plan was superseded.
func (t *transition) consumePendingPlan(c *Approve) *Refusal {
	if c.Plan == "" {
		return nil
	}
	if p, ok := t.Plans.Get(c.Plan); !ok || p.Manifest.TenantName() != c.TenantName() {
		return refuse(Stale, "plan %s doesn't wait any more: a newer one took its place", c.Plan)
	}
	t.Plans = t.Plans.Without(c.Plan)
	return nil
}
