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
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Runner performs one run of one operation in one epoch. It is not safe for concurrent use.
type Runner struct {
	Journal

	env     *Env
	times   Times
	log     *slog.Logger
	aborted <-chan struct{} // closed to abort the run; may be nil

	desired      *state.Desired
	cluster      string
	fleet        string
	resumed      bool // an earlier run began the operation, so any step may have taken effect
	shutdownSent bool // the guest was asked to shut down
	watchesDisks bool // reading the domain fails if it has other disks than recorded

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

	observed *hypervisor.Domain  // passed from the check of stampRequestStep to its Do
	route    *hypervisor.Route   // the route of a live migration, once it is found
	relaying bool                // a cold migration has found that its disks can't go from host to host
	startErr error               // the error with which a cold migration's destination refused the start
	snapshot *state.DiskSnapshot // the verified snapshot of the root disk
	images   []state.DiskImage   // the verified images of a shelved instance's disks
	cached   *state.CachedImage  // the image that was precached
	uploaded *state.CachedImage  // the image that a create had to upload
	backing  Image               // the backing file for a new root disk

	firmware      *givenFirmware // see firmwareToGive
	sourceAnswers bool           // the fenced source has answered in this run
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
	journal, err := NewJournal(st, op)
	if err != nil {
		return nil, err
	}
	r := &Runner{
		env: env, times: env.Times.WithDefaults(), aborted: aborted,
		Journal: *journal, desired: st.Desired, cluster: st.ClusterID, fleet: st.Fleet, resumed: kind == ResumedRun,
		wantedImage: st.WantedImage, modeAtStart: st.HostMode, claimChecked: map[spec.Address]bool{},
		begun: map[string]bool{}, hosts: map[spec.Address]hypervisor.Host{}, fingerprints: map[disk.Ref]string{},
	}
	r.recordedAtStart, _ = st.Instances.Get(string(op.Instance))
	r.log = env.Log.With("request", op.Request, "operation", op.ID, "action", string(op.Action),
		"instance", string(op.Instance))
	return r, nil
}

// workingCopy returns a copy of the instance that op works on, with the changes that op is to make. A Redefine
// takes only the traffic filter and the NIC models from op.Build.
func workingCopy(st state.State, op state.Operation) (*state.Instance, error) {
	recorded, found := st.Instances.Get(string(op.Instance))
	switch {
	case op.Action == state.Replicate:
		return replicatedInstance(st, op)
	case op.Action == state.Create && found && recorded.UUID == buildUUID(op):
		return createdInstance(op, recorded), nil
	case op.Action == state.Create && op.Build != nil:
		return createdInstance(op, op.Build), nil
	case found && op.Action == state.Redefine && op.Build != nil:
		return recorded.Secured(op.Build), nil
	case found && op.Action == state.Rewire && op.Build != nil:
		return recorded.Rewired(op.Build), nil
	case found && op.Action == state.RestoreDomain && op.Build != nil:
		wanted := *op.Build
		wanted.Generation, wanted.Assignment = recorded.Generation, recorded.Assignment
		return &wanted, nil
	case found && op.Kind == state.FromBackup && op.Build != nil && st.Level >= state.LevelRealSize:
		restored := st.Restored(recorded, op.Backup)
		op.Build = op.Build.From(restored.BuiltFrom())
		return rebuiltInstance(op, restored), nil
	case found && op.Action == state.Rebuild && op.Build != nil:
		return rebuiltInstance(op, recorded), nil
	case found && (op.Action == state.Rescue || op.Action == state.Unrescue) && op.Build != nil:
		return rescuedInstance(op, recorded), nil
	case found && op.Action == state.Revert && op.Build != nil:
		before := *op.Build
		before.Address, before.Generation, before.Setup = recorded.Address, recorded.Generation, recorded.Setup
		before.Assignment = recorded.Assignment
		if op.Kind != state.Rebuilt && recorded.Kept != nil {
			before.Assignment = recorded.Kept.Assignment // It may have moved since op.Build was planned.
		}
		if f := st.Desired.Index.Flavors[before.Flavor]; f != nil && before.Flavor != recorded.Flavor &&
			before.Found == nil {
			setup := before.Setup.OrNone()
			setup.IO, setup.Tuning = f.IOLimits(), f.Tuning()
			setup.Security.SecureBoot = f.RequiresSecureBoot()
			return before.WithSetup(&setup), nil
		}
		return &before, nil
	case found && op.Kind == state.RebuildElsewhere: // Its rescue disk and resize copies are lost too.
		return recorded.OnItsOwn().Confirmed(), nil
	case found && op.Kind == state.RestoreElsewhere:
		return withRestoredFormats(op, recorded), nil
	case found && (op.Action == state.Attach || op.Action == state.Detach):
		return withAttachmentChanged(st, op, recorded)
	case found:
		c := *recorded
		return &c, nil
	}
	return nil, fmt.Errorf("%w: %s is not in the record", ErrInvalid, op.Instance)
}

// rebuiltInstance returns the recorded instance with the fields that a rebuild replaces.
func rebuiltInstance(op state.Operation, recorded *state.Instance) *state.Instance {
	c, b := *op.Recovery.Relocate(recorded), op.Build
	c.Name, c.UserData = b.Name, b.UserData
	c.Image, c.ImageDigest, c.ImageSource, c.ImageChecksum, c.ImageWritten = b.Image, b.ImageDigest, b.ImageSource,
		b.ImageChecksum, b.ImageWritten
	if op.Kind != state.FromBackup {
		c.KeepsProperties, c.ImageProperties, c.RootOrigin = b.KeepsProperties, b.ImageProperties, ""
	}
	if stepsOf(op).isCommitted("disks") {
		c.Disks, c.FirstBoot = b.Disks, b.FirstBoot
	}
	return &c
}

func buildUUID(op state.Operation) string {
	if op.Build == nil {
		return ""
	}
	return op.Build.UUID
}

// createdInstance returns the instance that a create builds. The generation rises with each host that is tried, so a
// domain that a late call defines on an earlier host is recognisably stale.
func createdInstance(op state.Operation, known *state.Instance) *state.Instance {
	c := *known
	c.Host, c.Assignment = op.To, op.Assignment
	c.Generation = op.Build.Generation + uint64(len(op.Tried))
	return &c
}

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
	h = timedWithLog(h, r.times, r.log.With("host", string(address)))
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
	return r.env.commit(ctx, command)
}

func (w *Env) commit(ctx context.Context, command state.Command) error {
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
	if r.env.Report == nil {
		return
	}
	p.At, p.Operation = time.Now(), r.op
	r.env.Report(p)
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

// pool returns the pool of the instance's disks.
func (j *Journal) pool() hypervisor.Pool {
	return disk.HostPool(j.inst.Pool)
}

// cachePool returns the pool of the instance's images and media.
func (r *Runner) cachePool() hypervisor.Pool { return disk.HostPool(r.inst.Pool.ImagePool()) }
