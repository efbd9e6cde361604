package operation

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/firmware"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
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
	base    hostwork.Access // see access

	desired *state.Desired
	cluster string
	fleet   string
	resumed bool // an earlier run began the operation, so any step may have taken effect
	// goesOnLoading says that a restore goes on with the files of an earlier try, so any of them may exist.
	goesOnLoading bool
	// walked has the marks that the walks of a backup's latest attempt have completed, by the paths of the disks.
	walked       map[string]string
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

	begun        map[string]bool         // steps whose work may have reached a host
	fingerprints map[disk.Ref]string     // see takeFingerprint
	pci          hypervisor.PCIAddresses // see notePCI
	seen         hypervisor.Domain       // as last read on the host of inst
	standing     *hypervisor.Domain      // see standingDomain
	standingAt   time.Time

	observed   *hypervisor.Domain  // passed from the check of stampRequestStep to its Do
	route      *hypervisor.Route   // the route of a live migration, once it is found
	departures uint64              // state.State.Departures at that time
	startErr   error               // the error with which a cold migration's destination refused the start
	snapshot   *state.DiskSnapshot // the verified snapshot of the root disk
	images     []state.DiskImage   // the verified images of a shelved instance's disks
	cached     *state.CachedImage  // the image that was precached
	uploaded   *state.CachedImage  // the image that a create had to upload
	backing    Image               // the backing file for a new root disk

	leftReplica *state.ReplicaCopy // see handOverReplica

	place          *backup.UploadPlace // of a released backup, while it has its turn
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
		wantedImage: st.WantedImage, modeAtStart: st.HostMode,
		begun: map[string]bool{}, fingerprints: map[disk.Ref]string{},
	}
	r.recordedAtStart, _ = st.Instances.Get(string(op.Instance))
	r.log = env.Log.With("request", op.Request, "operation", op.ID, "action", string(op.Action),
		"instance", string(op.Instance))
	r.base = env.Begin(st, op.Epoch)
	r.base.Log = r.log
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

// cachePool returns the pool of the instance's images and media.
func (r *Runner) cachePool() hypervisor.Pool { return disk.HostPool(r.inst.Pool.ImagePool()) }
