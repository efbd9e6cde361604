package operation

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/firmware"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/timed"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/spec"
)

// Runner performs one run of one operation in one epoch. It is not safe for concurrent use.
type Runner struct {
	op      state.Operation
	inst    *state.Instance // see journal.Journal.Instance
	shelved *state.Shelved

	env     *Env
	times   Times
	log     *slog.Logger
	aborted <-chan struct{} // closed to abort the run; may be nil
	// onProgress, unless it is nil, gets the progress instead of Env.Report.
	onProgress func(planner.Progress)

	desired      *state.Desired
	cluster      string
	fleet        string
	resumed      bool // an earlier run began the operation, so any step may have taken effect
	shutdownSent bool // the guest was asked to shut down
	watchesDisks bool // reading the domain fails if it has other disks than recorded
	// hadDevicesOpen is set if this run has seen the guest run on its defined disks, and its host has answered since.
	hadDevicesOpen bool

	recordedAtStart *state.Instance // or nil; see instanceIn

	oldSideErr error         // why this run has given up the old side; see tryWithoutOldSide
	undoing    error         // the cause of the undo whose step is running
	undoErr    error         // the cause of an undo that is repeated for the last time; see undoStep
	undeleted  deletionError // the last error of retire
	deleted    []disk.Ref    // the files that this run has retired

	// wantedImage looks up an image. Unlike desired, it also knows the snapshots in the record.
	wantedImage func(spec.Address) *spec.Image
	modeAtStart func(spec.Address) spec.Mode // of a host, when this run began

	claimChecked map[spec.Address]bool // hosts whose claim was verified in the current step
	begun        map[string]bool       // steps whose work may have reached a host
	hosts        map[spec.Address]hypervisor.Host
	fingerprints map[disk.Ref]string     // see takeFingerprint
	pci          hypervisor.PCIAddresses // see notePCI
	seen         hypervisor.Domain       // as last read on the host of inst
	standing     *hypervisor.Domain      // see standingDomain
	standingAt   time.Time

	observed *hypervisor.Domain  // passed from the check of stampRequestStep to its Do
	route    *hypervisor.Route   // the route of a live migration, once it is found
	startErr error               // the error with which a cold migration's destination refused the start
	snapshot *state.DiskSnapshot // the verified snapshot of the root disk
	images   []state.DiskImage   // the verified images of a shelved instance's disks
	cached   *state.CachedImage  // the image that was precached
	uploaded *state.CachedImage  // the image that a create had to upload
	backing  Image               // the backing file for a new root disk

	leftReplica *state.ReplicaCopy // see handOverReplica

	place          *uploadPlace // of a released backup, while it has its turn
	firmwareCopies firmware.Copies
	sourceAnswers  bool // the fenced source has answered in this run
}

// RunKind says whether an earlier run may have worked on an operation.
type RunKind int

// The kinds of runs.
const (
	FirstRun   RunKind = iota // nothing was done on the operation's current hosts
	ResumedRun                // the operation was parked, or an earlier epoch began it
)

// NewRunner prepares a run of op, which must be running or revoking in the current epoch. Closing aborted, which may be
// nil, aborts the run.
func NewRunner(env *Env, op state.Operation, kind RunKind, aborted <-chan struct{}) (*Runner, error) {
	st := env.Record.State()
	j, err := journal.Open(st, op)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	r := &Runner{
		env: env, times: env.Times.WithDefaults(), aborted: aborted, op: *j.Op, inst: j.Instance, shelved: j.Shelved,
		desired: st.Desired, cluster: st.ClusterID, fleet: st.Fleet, resumed: kind == ResumedRun,
		wantedImage: st.WantedImage, modeAtStart: st.HostMode, claimChecked: map[spec.Address]bool{},
		begun: map[string]bool{}, hosts: map[spec.Address]hypervisor.Host{}, fingerprints: map[disk.Ref]string{},
	}
	r.recordedAtStart, _ = st.Instances.Get(string(op.Instance))
	r.log = env.Log.With("request", op.Request, "operation", op.ID, "action", string(op.Action),
		"instance", string(op.Instance))
	return r, nil
}

// journal returns the view of the steps that are committed so far.
func (r *Runner) journal() journal.Journal {
	return journal.Journal{Op: &r.op, Instance: r.inst, Shelved: r.shelved}
}

// These are short for the questions that most steps ask the journal.

func (r *Runner) isCommitted(step string) bool { return r.journal().IsCommitted(step) }

func (r *Runner) lastAttempt() string { return r.journal().LastAttempt() }

func (r *Runner) pool() hypervisor.Pool { return r.journal().Pool() }

func (r *Runner) refOf(host spec.Address, d state.Disk) disk.Ref { return r.journal().RefOf(host, d) }

// host returns the host for reading, with a deadline on each call.
func (r *Runner) host(ctx context.Context, address spec.Address) (hypervisor.Host, error) {
	if r.isGivenUp(address) {
		return nil, r.oldSideErr
	}
	if h := r.hosts[address]; h != nil {
		return h, nil
	}
	h, err := r.env.Hosts.Host(ctx, address)
	if err != nil {
		return nil, err
	}
	h = timed.WrapWithLog(h, r.times.CallLimits(), r.log.With("host", string(address)))
	r.hosts[address] = h
	return h, nil
}

// claimedHost returns the host for making changes. It verifies our claim once in every step, because another cluster
// may have taken the host over during a long earlier step.
func (r *Runner) claimedHost(ctx context.Context, address spec.Address) (hypervisor.Host, error) {
	h, err := r.host(ctx, address)
	if err != nil || r.claimChecked[address] {
		return h, err
	}
	if err := r.ensureClaim(ctx, address, h); err != nil {
		return nil, err
	}
	r.claimChecked[address] = true
	return h, nil
}

// ensureClaim claims the host for this epoch, unless another cluster or a later epoch of ours holds it.
func (r *Runner) ensureClaim(ctx context.Context, address spec.Address, h hypervisor.Host) error {
	claim, err := h.GetClaim(ctx)
	st := r.env.Record.State()
	switch op, recorded := st.Operations.Get(r.op.ID); {
	case recorded && op.Phase.Final(): // A takeover abandons an old copy's operations, and then claims in their epoch.
		return fmt.Errorf("%w: operation %s was abandoned", ErrLost, op.ID)
	case errors.Is(err, hypervisor.ErrNotFound):
	case err != nil:
		return err
	case claim.Cluster != r.cluster:
		return fmt.Errorf("%w: %w: %s belongs to fleet %q (cluster %s): takeover is a command of its own",
			ErrForeign, hypervisor.ErrClaimed, r.hostName(address), claim.Fleet, claim.Cluster)
	case claim.Epoch > r.op.Epoch:
		return fmt.Errorf("%w: %s was claimed by epoch %d after %d",
			ErrLost, r.hostName(address), claim.Epoch, r.op.Epoch)
	case claim.Epoch > st.WorkedIn():
		return fmt.Errorf("%w: epoch %d has worked on %s, and this record doesn't know of it: it is an old copy",
			ErrAhead, claim.Epoch, r.hostName(address))
	case claim.Epoch == r.op.Epoch:
		return nil
	}
	if err := r.commitEpoch(ctx); err != nil {
		return err
	}
	if err := r.checkLeader(); err != nil {
		return err
	}
	if err := r.checkSameMachine(ctx, address, h); err != nil {
		return err
	}
	return h.SetClaim(ctx, hypervisor.Claim{
		Cluster: r.cluster, Fleet: r.fleet, Epoch: r.op.Epoch, Endpoint: r.env.Endpoint,
	})
}

// commitEpoch commits the epoch to the record before any host learns of it. Only the first claim in an epoch has to
// write anything.
func (r *Runner) commitEpoch(ctx context.Context) error {
	if r.env.Record.State().WorkedIn() >= r.op.Epoch {
		return nil
	}
	return r.commit(ctx, state.Command{TakeUp: &state.BeginEpoch{Epoch: r.op.Epoch}})
}

// checkSameMachine fails if another machine has replaced the recorded one. It would have neither the guests nor the
// disks.
func (r *Runner) checkSameMachine(ctx context.Context, address spec.Address, h hypervisor.Host) error {
	recorded, ok := r.env.Record.State().Hosts.Get(string(address))
	if !ok || recorded.Inventory.UUID == "" {
		return nil
	}
	info, err := h.HostInfo(hypervisor.WithMaxAge(ctx, time.Minute)) // One connection leads to one machine.
	if err != nil {
		return err
	}
	if info.UUID != recorded.Inventory.UUID {
		return fmt.Errorf("%w: %s answers as another machine: its UUID was %s and is %s; see `novaplan plan`",
			ErrForeign, r.hostName(address), recorded.Inventory.UUID, info.UUID)
	}
	return nil
}

// checkLeader fails unless this process still leads in the operation's epoch.
func (r *Runner) checkLeader() error {
	if term := r.env.Record.Term(); term != r.op.Epoch {
		return fmt.Errorf("%w: epoch %d is over, it is %d", ErrLost, r.op.Epoch, term)
	}
	return nil
}

// commit proposes a command that must take effect.
func (r *Runner) commit(ctx context.Context, command state.Command) error {
	return r.env.Commit(ctx, command)
}

// Commit proposes a command, and returns ErrLost unless it has taken effect.
func (w *Env) Commit(ctx context.Context, command state.Command) error {
	result, err := w.Record.Propose(ctx, command)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrLost, err)
	}
	if result.Refused != nil {
		return fmt.Errorf("%w: %w", ErrLost, result.Refused)
	}
	return nil
}

// wait sleeps for d, unless the run is cancelled or aborted first.
func (r *Runner) wait(ctx context.Context, d time.Duration) error { return r.waitFor(ctx, nil, d) }

// waitFor is wait, but also returns when it receives a hint.
func (r *Runner) waitFor(ctx context.Context, hints <-chan struct{}, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-hints:
		return nil
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-r.aborted:
		return ErrAborted
	}
}

// pollInterval returns the time until the next poll of an action that began at since. Most actions are quick, so the
// interval starts short and grows with the elapsed time. The delay in noticing the end thus stays a small fraction of
// the action's duration.
func (r *Runner) pollInterval(since time.Time) time.Duration {
	return min(r.times.Poll, max(r.times.Poll/50, time.Since(since)/20))
}

// isAborted reports whether the run was asked to abort.
func (r *Runner) isAborted() bool {
	select {
	case <-r.aborted:
		return true
	default:
		return false
	}
}

// report publishes the progress of the operation.
func (r *Runner) report(p planner.Progress) {
	if r.onProgress != nil {
		r.onProgress(p)
	} else if r.env.Report != nil {
		p.At, p.Operation = time.Now(), r.op
		r.env.Report(p)
	}
}

// warn tells the user of something that doesn't make the operation fail.
func (r *Runner) warn(message string, attrs ...any) {
	r.log.Warn(message, attrs...)
	r.report(planner.Progress{Step: state.StepWarning, Message: message})
}

// reportBytes publishes the progress of a hypervisor's copy or migration.
func (r *Runner) reportBytes(activity string, job hypervisor.JobProgress) {
	r.report(planner.Progress{
		Step: activity, Done: job.BytesDone, Total: job.BytesTotal, Remaining: job.BytesRemaining,
		Rate:      job.BytesPerSecond,
		DirtyRate: job.DirtyRate,
	})
}

// transferProgress returns a callback that publishes the progress of a transfer.
func (r *Runner) transferProgress(activity string) Progress {
	return func(done, total int64) {
		r.report(planner.Progress{Step: activity, Done: done, Total: total, Remaining: max(0, total-done)})
	}
}

// hostName returns the host's name for messages.
func (r *Runner) hostName(address spec.Address) string {
	if r.desired != nil {
		if h := r.desired.Index.Hosts[address]; h != nil {
			return h.Name
		}
	}
	return address.Short()
}

// cachePool returns the pool of the instance's images and media.
func (r *Runner) cachePool() hypervisor.Pool { return disk.HostPool(r.inst.Pool.ImagePool()) }
