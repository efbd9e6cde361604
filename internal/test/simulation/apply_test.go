package simulation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/spec"
)

// pickController returns the controller that a client would reach: usually the leader's, but sometimes that of a
// deposed member that still believes it leads.
func (s *simulation) pickController() (*member, *reconcile.Controller) {
	var leading []*member
	for _, m := range s.members {
		if c, _ := m.controller(); c != nil && m.up() {
			leading = append(leading, m)
		}
	}
	if len(leading) == 0 {
		return nil, nil
	}
	m := leading[s.random.IntN(len(leading))]
	c, _ := m.controller()
	return m, c
}

// apply applies the workload without waiting for operations: the host stack first, then all tenants at the same time.
func (s *simulation) apply(timeout time.Duration, opts plan.Options) (ids []string, done bool) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	s.followLegacyGuests()
	s.save()
	parts := s.workload.parts()
	ids, done = s.applyParts(ctx, parts[:1], opts)
	more, tenantsDone := s.applyParts(ctx, parts[1:], opts)
	return append(ids, more...), done && tenantsDone
}

// attempt is one stack's plan and the outcome of its approval.
type attempt struct {
	part     *spec.Spec
	plan     *plan.Plan
	approved planner.Approved
	err      error
}

// applyParts plans and approves specs concurrently, as the API does, and notes the acknowledged revisions.
func (s *simulation) applyParts(
	ctx context.Context, parts []*spec.Spec, opts plan.Options,
) (ids []string, done bool) {
	done = true
	for try := 0; len(parts) > 0; try++ {
		m, c := s.pickController()
		if c == nil || try == 10 {
			return ids, false
		}
		attempts := make([]attempt, len(parts))
		var applying sync.WaitGroup
		for i, part := range parts {
			s.requests++
			request := fmt.Sprintf("ask-%d", s.requests)
			applying.Go(func() { attempts[i] = planAndApprove(ctx, c, part, opts, request) })
		}
		applying.Wait()
		parts = nil
		for _, a := range attempts {
			for i := 0; a.plan != nil && i < len(a.plan.Errors); i++ {
				s.extendVolumes(a.plan.Errors[i])
				s.dropCopiesOfUnmade(a.plan, a.plan.Errors[i])
			}
			switch {
			case a.err != nil:
				s.log("apply of stack %s on %s: %v", a.part.Stack, m.id, a.err)
				s.heed(a.plan)
				done = false
			case a.approved.Stale:
				parts = append(parts, a.part)
			default:
				s.noteAcknowledged(m, a.approved, a.part, a.plan)
				s.checkOwnership(a.part, a.approved.Plan)
				ids = append(ids, a.approved.Operations...)
			}
		}
	}
	return ids, done
}

// heed follows the advice of a plan, which may be nil. If a list gets shorter while its elements change, or a volume
// goes from one to another, the planner can't tell which is which. The operator then keeps all, and detaches first.
func (s *simulation) heed(p *plan.Plan) {
	if p == nil {
		return
	}
	for _, m := range p.Errors {
		if m.Code == plan.CodeMovedTwice {
			s.moveElements()
		}
		if m.Code == plan.CodeLikelyRename && s.workload.storage != nil {
			for _, v := range s.workload.storage.volumes { // One is deleted first, and the other made later.
				v.wanted = v.wanted && v.address() != m.Address
			}
		}
		for _, b := range s.workload.blocks {
			if m.Code == plan.CodeListShifted && m.Address.Block() == b.address(b.name) {
				b.count = b.maxCount
				s.workload.detachVolumes()
			}
		}
	}
}

func planAndApprove(
	ctx context.Context, c *reconcile.Controller, part *spec.Spec, opts plan.Options, request string,
) attempt {
	a := attempt{part: part}
	a.plan, _, a.err = c.Plan(ctx, part, opts)
	if a.err == nil {
		a.approved, a.err = c.Approve(ctx, planner.Approval{
			Spec: part, Options: opts, Base: a.plan.Base, Digest: a.plan.Digest, By: "simulated", Request: request,
		})
	}
	return a
}

// emptyingActions take a guest off a host. An evacuated one is then brought to the state and size that its own stack
// wants.
var emptyingActions = []state.Action{
	state.Migrate, state.RecreateDomain, state.StartUp, state.Pause, state.Suspend, state.Rescue, state.Unrescue,
	state.Resize,
}

// checkOwnership checks that a stack's apply works on another's instances only to empty a host.
func (s *simulation) checkOwnership(part *spec.Spec, plan *plan.Plan) {
	moved, drained, draining := map[spec.Address]bool{}, map[spec.Address]bool{}, map[string]bool{}
	for _, op := range plan.Operations {
		moved[op.Instance] = moved[op.Instance] || op.Action == state.Migrate || op.Action == state.RecreateDomain
		movesLater := func(next state.Operation) bool { return next.Instance == op.Instance && next.Action == state.Migrate }
		drains := !part.Tenant && (op.Overrules || op.Action == state.CopyShelvedImages ||
			op.Action == state.PutBack && slices.ContainsFunc(plan.Operations, movesLater) ||
			op.Action == state.CheckReady && drained[op.Instance] ||
			op.Action == state.MoveSnapshot && slices.ContainsFunc(op.After, func(id string) bool { return draining[id] }) ||
			moved[op.Instance] && slices.Contains(emptyingActions, op.Action))
		drained[op.Instance], draining[op.ID] = drained[op.Instance] || drains, drains
		if op.Owner() != part.TenantName() && !drains {
			s.failf("stack %s would %s %s", part.Stack, op.Action, op.Subject())
		}
	}
}

// noteAcknowledged notes an acknowledged revision, which the record must never lose.
func (s *simulation) noteAcknowledged(m *member, a planner.Approved, wanted *spec.Spec, plan *plan.Plan) {
	s.counts.Applies++
	manifest, _, err := state.EncodeSpec(wanted)
	if err != nil {
		s.harnessf("the spec can't be encoded: %v", err)
		return
	}
	s.newestRecord() // this member may be killed before the next check
	s.ledger.acked[a.Revision] = manifest.Digest
	s.log("%s acknowledged revision %d: %+v, %d errors", m.id, a.Revision, plan.Summary, len(plan.Errors))
}

// proposeInvalidSpec proposes an invalid spec, which must have no effect (I9).
func (s *simulation) proposeInvalidSpec() {
	m, c := s.pickController()
	if c == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	wanted := s.workload.parts()[0]
	for i := range wanted.Instances {
		wanted.Instances[i].Flavor = "flavor.none"
	}
	plan, _, err := c.Plan(ctx, wanted, plan.Options{})
	if err != nil {
		return
	}
	before := s.newestRecord().Head("")
	s.requests++
	approved, err := c.Approve(ctx, planner.Approval{
		Spec: wanted, Base: plan.Base, Digest: plan.Digest, Request: fmt.Sprintf("spoil-%d", s.requests),
	})
	s.log("%s was asked for what can't be (%d errors): stale %t, %v", m.id, len(plan.Errors), approved.Stale, err)
	after := s.newestRecord().Head("") // The stack of the clients may get a revision at any time.
	if plan.Blocked() != nil && (err == nil && !approved.Stale || after > max(before, plan.Base)) {
		s.failf("I9: a spec that can't be made revision %d", after)
	}
}

// runHousekeeping deletes expired files, as a server does periodically.
func (s *simulation) runHousekeeping() {
	m, c := s.pickController()
	if c == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := c.Housekeeping(ctx); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		s.log("housekeeping on %s: %v", m.id, err)
	}
}
