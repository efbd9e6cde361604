package reconcile

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/extscheduler"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/reconcile/internal/reach"
	"github.com/novaplan/novaplan/reconcile/observe"
	"github.com/novaplan/novaplan/spec"
)

// inlineOperations is the largest number of operations that the Approve command holds itself. More are stored in
// chunks.
const inlineOperations = 32

// ErrBlocked means that a plan has an error that prevents approving any part of it.
var ErrBlocked = commit.ErrBlocked

// Approve observes the hosts, recomputes the plan, and commits it if it is the plan that the user saw. Otherwise it
// commits nothing and returns the new plan. The approved operations continue after ctx ends.
func (c *Controller) Approve(ctx context.Context, a planner.Approval) (planner.Approved, error) {
	if err := c.checkLeader(); err != nil {
		return planner.Approved{}, err
	}
	if a.Options.IsWhatIf() {
		return planner.Approved{}, blockedError{
			plan.Message{Summary: "it only assumes that hosts are lost or draining"},
		}
	}
	if a.Options.RecordsStops() && (a.Spec != nil || a.Options.Destroy) { // The plan wouldn't show what else changes.
		return planner.Approved{}, blockedError{plan.Message{Summary: "a recorded stop is for the applied spec"}}
	}
	c.approving.Lock()
	defer c.approving.Unlock()
	return c.replanAndApprove(ctx, a)
}

// replanAndApprove is the part of Approve for which the caller holds c.approving.
func (c *Controller) replanAndApprove(ctx context.Context, a planner.Approval) (planner.Approved, error) {
	before := c.rec.State()
	if first, ok := before.RequestOf(a.Tenant(), a.Request); ok && first.Digest == a.Digest {
		c.loop.wake()
		return planner.Approved{
			Repeated: true, Revision: first.Revision, Operations: before.CausedBy(first),
		}, nil
	}
	if len(a.Options.Answers.Given) == 0 {
		a.Options.Answers = c.answers.Recall(extscheduler.PlanID{Tenant: a.Tenant(), Base: a.Base, Digest: a.Digest})
	}
	if last := c.loads.Load(); last != nil && a.Options.Loads == nil {
		a.Options.Loads = *last
	}
	a.Options.Decisions = true
	return c.approveLocked(ctx, a, before, func() (*plan.Plan, *observed.Fleet, state.State, error) {
		return c.recomputePlan(ctx, a)
	})
}

// recomputePlan computes the plan for an approval. If that is another plan now, it tries the reviewed destinations,
// because a move of any guest changes the weights of hosts.
func (c *Controller) recomputePlan(
	ctx context.Context, a planner.Approval,
) (*plan.Plan, *observed.Fleet, state.State, error) {
	afresh := a.Options
	afresh.Destinations = nil
	plan, seen, proposed, err := c.computePlan(ctx, forFollowUp, a.Spec, afresh)
	if err != nil || len(a.Options.Destinations) == 0 || plan.Base != a.Base || a.Covers(proposed, plan) {
		return plan, seen, proposed, err
	}
	return c.computePlan(ctx, forFollowUp, a.Spec, a.Options)
}

// approveLocked commits the plan that compute returns, if it matches the approval. The caller holds c.approving.
func (c *Controller) approveLocked(ctx context.Context, a planner.Approval, before state.State,
	compute func() (*plan.Plan, *observed.Fleet, state.State, error)) (planner.Approved, error) {
	p, seen, proposed, err := compute()
	if err != nil {
		return planner.Approved{}, err
	}
	stale := planner.Approved{Plan: p, Stale: true, Revision: p.Base}
	if !a.Covers(proposed, p) {
		return stale, nil
	}
	if blocker := p.Blocked(); blocker != nil {
		return planner.Approved{}, blockedError{*blocker}
	}
	if err := checkHold(before, a, p); err != nil {
		return planner.Approved{}, err
	}
	if proposed.Desired == nil { // The record was rebuilt from its hosts.
		return planner.Approved{}, blockedError{plan.Message{Summary: "nothing was applied yet"}}
	}
	if err := before.CheckLevel(proposed.Part(a.Tenant()), p.Operations); err != nil {
		return planner.Approved{}, err
	}
	if err := c.recordInventory(ctx, seen, proposed); err != nil {
		return planner.Approved{}, err
	}
	c.sweeper.Destinations(ctx, before, p, seen)
	command, err := c.prepareApproval(ctx, a, p, proposed)
	if err != nil {
		return planner.Approved{}, err
	}
	if command != nil {
		if c.opts.TracePlan != nil {
			c.opts.TracePlan(a.Request, p, seen)
		}
		err = commit.One(ctx, c.rec, state.Command{Approve: command})
	}
	var refused *state.Refusal
	if errors.As(err, &refused) && refused.Code == state.Stale {
		c.log.Info("approval is stale", "request", a.Request, "why", refused.Message)
		return stale, nil
	}
	if err != nil {
		return planner.Approved{}, fmt.Errorf("approve: %w", err)
	}
	if err := c.freezeInstances(ctx, before, p.Freeze); err != nil {
		return planner.Approved{}, err
	}
	c.loop.wake()
	c.log.Info("approved", "request", a.Request, "operations", len(p.Operations), "by", a.By)
	c.logDecisions(ctx, a.Request, p)
	return planner.Approved{
		Plan: p, Revision: c.rec.State().Head(a.Tenant()), Operations: c.operationsToFollow(p),
	}, nil
}

// prepareApproval builds the Approve command and stores the chunks that it refers to. It returns nil if there is
// nothing to commit.
func (c *Controller) prepareApproval(
	ctx context.Context, a planner.Approval, plan *plan.Plan, proposed state.State,
) (*state.Approve, error) {
	if err := commit.All(ctx, c.rec, c.rec.State().ChunkSweep()); err != nil {
		return nil, fmt.Errorf("approve: %w", err)
	}
	part := proposed.Part(a.Tenant())
	command := &state.Approve{
		Base: a.Base, PlanDigest: a.Digest, Cancel: plan.Cancel, Discard: plan.Discard, By: a.By, Request: a.Request,
		Stack: part.Stack, Tenant: part.Tenant, Stops: plan.Stops, EndsHold: endsHold(c.rec.State(), a),
		Destroy: a.Options.Destroy && len(plan.Discard) > 0, From: a.Origin, Plan: a.Pending, Planned: proposed.Index,
	}
	manifest, err := c.storeSpec(ctx, a, part)
	if err != nil {
		return nil, err
	}
	command.Manifest = manifest
	if manifest == nil {
		command.SameSpec, command.Message = noteOfSameSpec(c.rec.State(), a), c.rec.State().StorableMessage(a.Message)
	} else {
		command.Rehashed = findRehashed(c.opts.Unseal, c.rec.State().Part(a.Tenant()), part)
	}
	if manifest == nil && len(plan.Operations) == 0 && len(plan.Cancel) == 0 && len(plan.Discard) == 0 &&
		len(plan.Stops) == 0 && command.Plan == "" && !command.EndsHold {
		return nil, c.commitNote(ctx, command.SameSpec)
	}
	ops := c.rec.State().WithMessage(plan.Operations, a.Message)
	if len(ops) <= inlineOperations {
		command.Operations = ops
		return command, nil
	}
	chunks, err := state.EncodeOperations(ops)
	if err != nil {
		return nil, fmt.Errorf("approve: %w", err)
	}
	for _, chunk := range chunks {
		command.OperationChunks = append(command.OperationChunks, chunk.Digest)
	}
	return command, c.storeChunks(ctx, chunks)
}

// storeSpec stores the proposed spec and returns its manifest, or nil if that spec is already in force.
func (c *Controller) storeSpec(ctx context.Context, a planner.Approval, proposed *spec.Spec) (*state.Revision, error) {
	if a.Spec == nil && !a.Options.Destroy {
		return nil, nil
	}
	manifest, chunks, err := state.EncodeSpec(state.Storable(proposed, c.rec.State().Level))
	if err != nil {
		return nil, fmt.Errorf("approve: %w", err)
	}
	st := c.rec.State()
	if current, ok := st.RevisionByNumber(st.Head(a.Tenant())); ok && current.Digest == manifest.Digest {
		return nil, nil
	}
	manifest.Message, manifest.Commit, manifest.By = a.Message, a.Commit, a.By
	manifest.Provenance = provenanceOf(st, a)
	manifest.Tip = tipOf(manifest.Provenance)
	manifest.ListsOutputs = true
	return manifest, c.storeChunks(ctx, chunks)
}

// storeChunks commits the chunks that the record lacks.
func (c *Controller) storeChunks(ctx context.Context, chunks []state.Chunk) error {
	st := c.rec.State()
	var commands []state.Command
	for _, chunk := range chunks {
		if _, ok := st.Chunks.Get(chunk.Digest); !ok {
			commands = append(commands,
				state.Command{PutChunk: &state.PutChunk{Digest: chunk.Digest, Data: chunk.Data}})
		}
	}
	if err := commit.All(ctx, c.rec, commands); err != nil {
		return fmt.Errorf("store the plan: %w", err)
	}
	return nil
}

// recordInventory commits the changed inventories of the observed hosts, which operations need in order to start, and
// then marks the hosts as read. It skips a host to which the approval gives a new address, because an entry under that
// address would block the rename.
func (c *Controller) recordInventory(ctx context.Context, seen *observed.Fleet, proposed state.State) error {
	st := c.rec.State()
	seen = withoutOutdatedHosts(seen, st)
	var commands []state.Command
	var ours []spec.Address
	for address, h := range seen.Hosts {
		recorded, before := st.Hosts.Get(string(address))
		then, after := proposed.Hosts.Get(string(address))
		if before != after || before && recorded.Inventory.UUID != then.Inventory.UUID {
			continue
		}
		if before && recorded.Claimed && !h.Claimed && h.Inventory.Owner == "" &&
			!recorded.IsOtherMachine(h.Inventory) {
			continue // Our claim is gone. Only a claim or unclaim operation may record that.
		}
		if planner.Replaced(st, address, h.Inventory) {
			continue // It says nothing about the recorded machine.
		}
		ours = append(ours, address)
		name := reach.HostName(proposed, address)
		uri, boot := "", ""
		if st.IsNewBoot(recorded, h.Boot) {
			boot = h.Boot
		}
		if proposed.HostMode(address) != "" {
			uri = spec.WithoutLogins(proposed.Desired.Index.Hosts[address].URI)
		}
		hasChanged := observe.HostChanged(recorded, name, h) || uri != "" && uri != recorded.AnsweredAt
		if h.Reachable && (hasChanged || boot != "") {
			commands = append(commands, state.Command{SetInventory: &state.SetInventory{
				Host: address, Name: name, Inventory: h.Inventory, Claimed: h.Claimed, URI: uri, Boot: boot,
			}})
		}
	}
	if err := commit.All(ctx, c.rec, append(commands, refreshCommands(st, seen)...)); err != nil {
		return fmt.Errorf("record inventories: %w", err)
	}
	if err := c.upkeep.NotePCI(ctx, seen); err != nil {
		return fmt.Errorf("record the addresses of devices: %w", err)
	}
	return c.markHostsRead(ctx, seen, ours)
}

// refreshCommands returns the commands that record what has changed about adopted guests.
func refreshCommands(st state.State, seen *observed.Fleet) (commands []state.Command) {
	for _, refresh := range planner.Refreshes(st, seen) {
		commands = append(commands, state.Command{Refresh: &refresh})
	}
	return commands
}

// markHostsRead clears the Unread flag of the hosts that the observation has read, including newly recorded ones.
func (c *Controller) markHostsRead(ctx context.Context, seen *observed.Fleet, hosts []spec.Address) error {
	st := c.rec.State()
	read := slices.DeleteFunc(hosts, func(a spec.Address) bool {
		recorded, known := st.Hosts.Get(string(a))
		return !known || !recorded.Unread || planner.Unread(st, a, seen.Hosts[a])
	})
	if len(read) == 0 {
		return nil
	}
	slices.Sort(read)
	if err := commit.One(ctx, c.rec, state.Command{Survey: &state.Survey{Read: read}}); err != nil {
		return fmt.Errorf("record which hosts were read: %w", err)
	}
	return nil
}

// freezeInstances freezes instances whose location is unknown. It skips those that an operation has worked on since
// before, the state when the observation began: they may have been observed halfway through a change.
func (c *Controller) freezeInstances(ctx context.Context, before state.State, freezes []state.Freeze) error {
	for i := range freezes {
		if now := c.rec.State(); !isUntouched(before, now, freezes[i].Instance) {
			continue
		}
		err := commit.One(ctx, c.rec, state.Command{Freeze: &freezes[i]})
		var refused *state.Refusal
		if err != nil && !errors.As(err, &refused) {
			return fmt.Errorf("freeze %s: %w", freezes[i].Instance, err)
		}
	}
	return nil
}

// isUntouched reports whether an instance is the same, and has no operation in progress, in both states.
func isUntouched(before, now state.State, address spec.Address) bool {
	then, _ := before.Instances.Get(string(address))
	inst, _ := now.Instances.Get(string(address))
	return then == inst && before.Busy(address) == nil && now.Busy(address) == nil
}

// operationsToFollow lists the operations that the caller should wait for: the plan's, and the open ones that it
// shows. While the drift controller runs, it omits backups and precaching, which take long.
func (c *Controller) operationsToFollow(p *plan.Plan) []string {
	var ids []string
	_, driftRunning := c.DriftStatus()
	for i := range p.Operations {
		if !driftRunning || !p.Operations[i].Background() {
			ids = append(ids, p.Operations[i].ID)
		}
	}
	st := c.rec.State()
	var open []string
	for i := range p.Changes {
		if ch := &p.Changes[i]; ch.Action == plan.ActContinue {
			if op, ok := st.Operations.Get(ch.Operations[0]); ok && !op.Phase.Final() &&
				!(driftRunning && op.Background()) {
				open = append(open, op.ID)
			}
		}
	}
	slices.Sort(open)
	return append(ids, open...)
}

// withoutOutdatedHosts omits the hosts that were taken from an earlier observation, and those whose pools were observed
// under an older revision. These lack the pools of the applied spec, and the record would lose them just when they are
// needed. Timestamps can't detect this: an approval has the time of its proposal, and a brief observation inherits the
// pools of the previous one.
func withoutOutdatedHosts(seen *observed.Fleet, st state.State) *observed.Fleet {
	since := *seen
	since.Hosts = maps.Clone(seen.Hosts)
	head := st.Head("") // Only the host stack has pools.
	maps.DeleteFunc(since.Hosts, func(a spec.Address, h *observed.Host) bool {
		return h.Revision < head || seen.Fresh != nil && !slices.Contains(seen.Fresh, a)
	})
	return &since
}
