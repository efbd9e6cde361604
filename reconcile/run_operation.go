package reconcile

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/extscheduler"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/reconcile/internal/queue"
	"github.com/novaplan/novaplan/reconcile/internal/reach"
	"github.com/novaplan/novaplan/reconcile/operation"
)

// workerResult is the result of a worker's run of an operation.
type workerResult struct {
	item *queue.Item
	kind endKind
	err  error
}

type endKind int

const (
	endFinal      endKind = iota // the operation has ended in the record
	endHeld                      // the record refuses to start it for now
	endImpossible                // the record will never let it start
	endParked                    // a host doesn't answer
	endLost                      // this process no longer leads
	endFetched                   // its images were fetched, and it has yet to start
)

// executeOperation starts an operation in the record, runs it, and commits its end. Workers call it.
func (c *Controller) executeOperation(ctx context.Context, it *queue.Item, epoch uint64) workerResult {
	aborted, done := c.aborts.watch(it.Op.ID)
	defer done()
	op, end := c.startOperation(ctx, it, epoch)
	if op == nil {
		return end
	}
	if op.CancelReason != "" {
		c.AbortOperation(op.ID)
	}
	leave, admitted := c.resolver.Admit(op)
	if !admitted {
		return workerResult{it, endParked, fmt.Errorf("%s is being resolved", op.Instance)}
	}
	defer leave()
	in, ok := c.rec.State().Instances.Get(string(op.Instance))
	adopted := ok && in.Found != nil || op.Build != nil && op.Build.Found != nil
	if ok && in.AskedAutostart || c.rec.State().AsksAutostart(op.Instance) {
		c.settling.Store(op.ID, true)
		defer c.settling.Delete(op.ID)
	}
	if ok && in.Phase == state.Frozen {
		if !c.frozen.TryRLock() {
			return workerResult{it, endParked, fmt.Errorf("%s is being taken over", op.Instance)}
		}
		defer c.frozen.RUnlock()
	}
	run := operation.FirstRun
	if it.Resumed {
		run = operation.ResumedRun
	}
	for {
		outcome := c.runOnce(withoutSlowFetches(ctx, it, op), op, run, aborted)
		if now, ok := c.rec.State().Operations.Get(op.ID); ok && op.Phase == state.Revoking && now.Phase == state.Running {
			op = now // It was finished instead of undone.
		}
		before := c.rec.State()
		kind, again, err := c.commitOutcome(ctx, op, withResolveAdvice(before, op, outcome))
		if kind == endFinal && adopted {
			c.trash.IdentifyFresh(ctx, before, op.ID)
		}
		if kind == endFinal && op.Kind == state.FromImage {
			c.opts.SweepSources()
		}
		if now := c.instanceOf(op); now != nil && outcome.End == operation.Complete {
			c.fencer.LearnAddress(ctx, now)
		}
		if kind == endFinal && !again {
			c.settleAutostart(ctx, op, outcome)
		}
		if !again {
			return workerResult{it, kind, err}
		}
		next, ok := c.rec.State().Operations.Get(op.ID)
		if !ok {
			return workerResult{it, endFinal, nil}
		}
		op, run = next, operation.FirstRun
	}
}

// startOperation starts or takes over the operation in this epoch. If that fails, it returns nil and the worker's
// result.
func (c *Controller) startOperation(
	ctx context.Context, it *queue.Item, epoch uint64,
) (*state.Operation, workerResult) {
	st := c.rec.State()
	op, ok := st.Operations.Get(it.Op.ID)
	if !ok || op.Phase.Final() {
		return nil, workerResult{it, endFinal, nil}
	}
	if op.Phase != state.Pending && op.Epoch == epoch {
		return op, workerResult{}
	}
	if err := checkBackupWindow(st, op, time.Now()); err != nil {
		return nil, workerResult{it, endImpossible, err}
	}
	if err := c.env.Rounds.Await(ctx, op); err != nil {
		return nil, workerResult{it, endParked, err}
	}
	// Every finished operation wakes many refused ones. Check the limits first, to keep refusals out of the raft log.
	if op.Phase == state.Pending && it.Refusal != "" {
		if r := st.OverLimit(op); r != nil {
			return nil, workerResult{it, endHeld, r}
		}
	}
	result, err := c.rec.Propose(ctx, state.Command{Start: &state.Start{Operation: op.ID, Epoch: epoch}})
	if mutant.ActBeforeCommit && (err != nil || result.Refused != nil) {
		begun := *op
		begun.Phase, begun.Epoch = state.Running, epoch
		return &begun, workerResult{}
	}
	if err != nil {
		return nil, workerResult{it, endLost, err}
	}
	if r := result.Refused; r != nil {
		return nil, workerResult{it, classifyRefusal(c.rec.State(), op.ID, r), r}
	}
	if op.Action == state.Barrier {
		return nil, workerResult{it, endFinal, nil}
	}
	op, ok = c.rec.State().Operations.Get(op.ID)
	if !ok || op.Epoch != epoch {
		return nil, workerResult{it, endLost, fmt.Errorf("operation %s was taken over", it.Op.ID)}
	}
	return op, workerResult{}
}

// classifyRefusal maps a refused start to the kind of the worker's result.
func classifyRefusal(st state.State, id string, r *state.Refusal) endKind {
	switch r.Code {
	case state.NotReady, state.NoCapacity, state.GroupPolicy, state.LimitReached:
		return endHeld
	case state.WrongEpoch:
		return endLost
	}
	if op, ok := st.Operations.Get(id); ok && op.Phase == state.Pending {
		return endImpossible
	}
	return endFinal
}

// runOnce runs the operation on the hosts that it has now, or undoes it when it is revoking.
func (c *Controller) runOnce(
	ctx context.Context, op *state.Operation, run operation.RunKind, aborted <-chan struct{},
) operation.Outcome {
	runner, err := operation.NewRunner(c.env, *op, run, aborted)
	if err != nil {
		return operation.Outcome{End: operation.Undone, Err: err}
	}
	if op.Phase == state.Revoking {
		return runner.Revoke(ctx)
	}
	outcome := runner.Run(ctx)
	if image := runner.UploadedImage(); image != nil && outcome.End != operation.Complete {
		c.images.NoteOrphan(image)
	}
	return outcome
}

// commitOutcome commits the outcome of a run. again is true if the operation is to run again on another host.
func (c *Controller) commitOutcome(
	ctx context.Context, op *state.Operation, o operation.Outcome,
) (kind endKind, again bool, err error) {
	if c.hasEnded(op) {
		return endFinal, false, nil
	}
	var command state.Command
	switch o.End {
	case operation.Complete:
		c.logCompletion(ctx, op)
		if op.Phase == state.Revoking { // The guest arrived while its migration was being undone.
			return c.commitRevokedMove(ctx, op, o)
		}
		command.Finish = &state.Finish{
			Operation: op.ID, Epoch: op.Epoch, Build: c.omitIfRecorded(op, o.Build),
			Snapshot: o.Snapshot, Images: o.Images, Cached: o.Cached, Left: o.Left, Replica: o.Replica,
		}
	case operation.MovedButOff:
		c.logOutcome(ctx, slog.LevelWarn, op, "it has moved, and is off there", "error", o.Err)
		if op.Phase == state.Revoking {
			return c.commitRevokedMove(ctx, op, o)
		}
		command.Finish = &state.Finish{
			Operation: op.ID, Epoch: op.Epoch, Error: o.Err.Error(), Build: o.Build, Replica: o.Replica,
		}
	case operation.Undone:
		c.logOutcome(ctx, slog.LevelWarn, op, "operation failed", "error", o.Err)
		if op.Phase == state.Revoking {
			command.Revoke = &state.Revoke{
				Operation: op.ID, Epoch: op.Epoch, Done: true, Reason: o.Err.Error(), Left: o.Left,
			}
			break
		}
		leavesDisks := op.Action == state.Create && len(o.Left) > 0 // Only its end puts them into the trash.
		if o.TryOtherHost && !leavesDisks && c.retarget(ctx, op, o.Err) {
			return 0, true, nil
		}
		command.Finish = &state.Finish{Operation: op.ID, Epoch: op.Epoch, Error: o.Err.Error(), Left: o.Left}
	case operation.Parked:
		c.logOutcome(ctx, slog.LevelWarn, op, "operation waits", "error", o.Err)
		return endParked, false, errors.Join(o.Err, c.commitParked(ctx, op, o))
	default:
		return endLost, false, o.Err
	}
	if o.Frozen {
		err = c.freezeInstance(ctx, op, o.Err)
	} else if op.Action != state.CheckReady { // It has verified nothing.
		err = c.thawInstance(ctx, op)
	}
	if err != nil {
		return endLost, false, err
	}
	if err := commit.One(ctx, c.rec, command); err != nil && !c.hasEnded(op) {
		return endLost, false, err
	}
	return endFinal, false, o.Err
}

// hasEnded reports whether a takeover has abandoned a running operation, or a readiness check was withdrawn, while this
// controller still leads.
func (c *Controller) hasEnded(op *state.Operation) bool {
	now, ok := c.rec.State().Operations.Get(op.ID)
	return ok && now.Phase.Final() && c.rec.Term() == op.Epoch
}

// logCompletion logs an operation that has taken all its steps. It has failed if its guest didn't get ready.
func (c *Controller) logCompletion(ctx context.Context, op *state.Operation) {
	if now, ok := c.rec.State().Operations.Get(op.ID); ok {
		if lack, isUnready := now.Lack(); isUnready {
			c.logOutcome(ctx, slog.LevelWarn, op, "its guest didn't get ready", "error", lack)
			return
		}
	}
	c.logOutcome(ctx, slog.LevelInfo, op, "operation done")
}

// logOutcome logs how a run ended. A command discards its log, so the attributes are built only if they are wanted.
func (c *Controller) logOutcome(ctx context.Context, level slog.Level, op *state.Operation, msg string, args ...any) {
	if c.log.Enabled(ctx, level) {
		c.log.With("request", op.Request, "operation", op.ID, "action", string(op.Action),
			"instance", string(op.Instance), "from", string(op.From), "to", string(op.To)).Log(ctx, level, msg, args...)
	}
}

// omitIfRecorded returns build, or nil if a create's committed step has already recorded all of it. Repeating it would
// nearly double what a create writes to the log.
func (c *Controller) omitIfRecorded(op *state.Operation, build *state.Instance) *state.Instance {
	recorded := c.instanceOf(op)
	if op.Action != state.Create || build == nil || recorded == nil {
		return build
	}
	merged := *build
	merged.CreatedAt, merged.PCI = recorded.CreatedAt, recorded.PCI // The record keeps its own.
	if reflect.DeepEqual(&merged, recorded) {
		return nil
	}
	return build
}

// commitRevokedMove ends a migration that could not be undone because the guest has arrived. It revokes the operation
// and records the instance on its new host.
func (c *Controller) commitRevokedMove(
	ctx context.Context, op *state.Operation, o operation.Outcome,
) (endKind, bool, error) {
	moved := *o.Moved
	moved.Phase, moved.Why = state.Active, "" // Its location was verified.
	cause := operation.RevokeReason(op)
	reason := cause + "; it is on " + string(moved.Host) + " already"
	if moved.Host != op.To {
		reason = cause + "; an earlier migration has moved it to " + string(moved.Host)
	}
	if o.Err != nil {
		reason += ", off: " + o.Err.Error()
	}
	leavesFiles := slices.ContainsFunc(moved.Disks, func(d state.Disk) bool {
		return c.rec.State().TrashesAtSource(op, &moved, d)
	})
	revoked := state.Command{
		Revoke: &state.Revoke{Operation: op.ID, Epoch: op.Epoch, Done: true, Moved: leavesFiles, Reason: reason},
	}
	if err := c.relocateInstance(ctx, moved, revoked); err != nil {
		return endLost, false, err
	}
	return endFinal, false, nil
}

// retarget sends a failed create or migration to the next-best host, if there is one.
func (c *Controller) retarget(ctx context.Context, op *state.Operation, cause error) bool {
	if op.Action != state.Create && op.Intent() != state.Migrate || len(op.Tried)+1 >= c.opts.Attempts ||
		c.isHalted() {
		return false
	}
	seen, err := c.lastOrNewObservation(ctx)
	if err != nil {
		return false
	}
	tried := *op
	if now, ok := c.rec.State().Operations.Get(op.ID); ok { // A block may have been renamed during the run.
		tried.Instance, tried.Block = now.Instance, now.Block
	}
	for range c.opts.Attempts {
		retry := extscheduler.Retry(ctx, c.rec.State(), seen, time.Now().UTC(), &tried)
		for _, m := range retry.Errors {
			c.log.Warn("no other host is tried", "request", op.Request, "operation", op.ID, "why", m.Summary)
		}
		to := retry.Host
		if to == "" {
			return false
		}
		err := commit.One(ctx, c.rec, state.Command{
			Retarget: &state.Retarget{
				Operation: op.ID, Epoch: op.Epoch, To: to, Error: cause.Error(), Decision: retry.Decision,
				Assignment: retry.Assignment, KeptAssignment: retry.KeptAssignment,
			},
		})
		if err == nil {
			c.log.Info("trying another host", "request", op.Request, "operation", op.ID, "host", string(to))
			st, next := c.rec.State(), *op
			next.To = to // Warnings that differ only in the operation's hosts are shown as one.
			c.feed.Send(planner.Progress{At: time.Now(), Operation: next, Step: state.StepWarning, Message: fmt.Sprintf(
				"the attempt with %s failed, so %s is tried: %v", reach.HostName(st, op.To), reach.HostName(st, to), cause)})
			c.logDecision(op.Request, op.Instance, retry.Decision)
			return true
		}
		if commit.RefusalOf(err) == nil {
			return false
		}
		tried.Tried = append(tried.Tried[:len(tried.Tried):len(tried.Tried)], to) // That host has no room any more.
	}
	return false
}

// lastOrNewObservation returns the last observation, or observes the hosts if there is none.
func (c *Controller) lastOrNewObservation(ctx context.Context) (*observed.Fleet, error) {
	if seen := c.LastObservation(); seen != nil {
		return seen, nil
	}
	return c.Observe(ctx, nil)
}

// commitParked records that an operation can't continue. It freezes the instance if its location is unknown, and marks
// the operation as revoking if its undo is incomplete.
func (c *Controller) commitParked(ctx context.Context, op *state.Operation, o operation.Outcome) error {
	if o.Frozen {
		if err := c.freezeInstance(ctx, op, o.Err); err != nil {
			return err
		}
	}
	if !o.Revoking || op.Phase == state.Revoking {
		return nil
	}
	return commit.One(ctx, c.rec, state.Command{
		Revoke: &state.Revoke{Operation: op.ID, Epoch: op.Epoch, Reason: o.Err.Error()},
	})
}

// freezeInstance freezes the instance of an operation, unless it is already frozen for that cause.
func (c *Controller) freezeInstance(ctx context.Context, op *state.Operation, cause error) error {
	inst := c.instanceOf(op)
	if inst == nil || inst.Phase == state.Frozen && inst.Why == cause.Error() {
		return nil
	}
	return commit.One(ctx, c.rec, state.Command{Freeze: &state.Freeze{Instance: inst.Address, Why: cause.Error()}})
}

// thawInstance unfreezes the instance of an operation whose end was verified on the hosts.
func (c *Controller) thawInstance(ctx context.Context, op *state.Operation) error {
	inst := c.instanceOf(op)
	if inst == nil || inst.Phase != state.Frozen || inst.Stray {
		return nil
	}
	return commit.One(ctx, c.rec, state.Command{Freeze: &state.Freeze{Instance: inst.Address, Thaw: true}})
}

// instanceOf returns the operation's instance, or nil. The instance may have been renamed since the operation began.
func (c *Controller) instanceOf(op *state.Operation) *state.Instance {
	st := c.rec.State()
	address := op.Instance
	if now, ok := st.Operations.Get(op.ID); ok {
		address = now.Instance
	}
	inst, _ := st.Instances.Get(string(address))
	return inst
}
