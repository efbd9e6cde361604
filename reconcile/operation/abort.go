package operation

import (
	"cmp"
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/timed"
	"github.com/novaplan/novaplan/spec"
)

// isPastReturn reports whether it is too late to abort the operation.
func (r *Runner) isPastReturn(ctx context.Context, seq Sequence) (bool, error) {
	if r.isPastFinalStep(seq.Steps) {
		return true, nil
	}
	i := slices.IndexFunc(seq.Steps, func(s Step) bool { return s.Name == seq.Binding.Step })
	switch {
	case i < 0, !r.resumed && !r.begun[seq.Binding.Step],
		slices.ContainsFunc(seq.Steps[:i], func(s Step) bool { return s.Committed && !r.isCommitted(s.Name) }):
		return false, nil
	case seq.Binding.Passed != nil:
		return seq.Binding.Passed(ctx, r)
	case seq.Steps[i].Is != nil:
		return seq.Steps[i].Is(ctx, r)
	}
	return true, nil
}

// runAbortable calls work with a context in which an abort interrupts long copies. If the abort comes too late, the run
// ignores it from then on and repeats the work.
func (r *Runner) runAbortable(ctx context.Context, seq Sequence, work func(context.Context) error) error {
	during := ctx
	if !r.isPastFinalStep(seq.Steps) {
		during = timed.WithAbort(ctx, r.aborted, ErrAborted)
	}
	err := work(during)
	// A migration's watcher acts on a cancellation in the record, which the controller may not have passed on yet.
	aborted := r.isAborted() || r.aborted != nil && r.cancelReason() != ""
	if !aborted || !isAnyOf(err, ErrAborted, hypervisor.ErrAborted) || isAnyOf(err, ErrFrozen, ErrAhead, ErrLost) {
		return err
	}
	past, unabortable := false, *r // One lost answer must not begin an undo for which it is too late.
	unabortable.aborted = nil
	err = unabortable.retryUnanswered(ctx, func() (err error) { past, err = r.isPastReturn(ctx, seq); return err })
	switch {
	case isUnanswered(err), isAnyOf(err, ErrFrozen, ErrAhead, ErrLost):
		return err
	case err != nil || !past:
		return r.describeAbort()
	}
	r.aborted = nil
	r.warn("it is past its point of no return, and is finished instead of undone")
	return work(ctx)
}

// abortError is an ErrAborted that begins with the operation's CancelReason, if it has one. The record goes by that.
type abortError string

func (e abortError) Error() string { return string(e) }
func (e abortError) Unwrap() error { return ErrAborted }

// cancelReason returns the operation's CancelReason as it is now.
func (r *Runner) cancelReason() string {
	if op, ok := r.env.Record.State().Operations.Get(r.op.ID); ok {
		return op.CancelReason
	}
	return ""
}

func (r *Runner) describeAbort() error {
	reason := cmp.Or(r.cancelReason(), ErrAborted.Error())
	stops := r.op.Action == state.Stop || r.op.Action == state.Terminate
	switch {
	case stops && r.begun["shutdown"], r.resumed && (stops || r.isCommitted("was-on") && !r.isCommitted("cut")):
		reason += "; the guest may have been asked to shut down already"
	case r.op.Action == state.Detach && (r.resumed || r.begun["unplug"]):
		reason += "; the guest may have been asked to release the volume already"
	}
	return abortError(reason)
}

// AbortableImages returns images for which an aborted operation stops waiting. A transfer goes on while another
// operation needs it.
func AbortableImages(images Images) Images { return abortableImages{images} }

type abortableImages struct{ Images }

func (a abortableImages) EnsureImage(
	ctx context.Context, host hypervisor.Host, pool hypervisor.Pool, image spec.Image, progress Progress,
) (Image, error) {
	return timed.UntilAborted(ctx, func(ctx context.Context) (Image, error) {
		return a.Images.EnsureImage(ctx, host, pool, image, progress)
	})
}

func (a abortableImages) EnsureFile(
	ctx context.Context, host hypervisor.Host, pool hypervisor.Pool, file disk.File, progress Progress,
) (Image, error) {
	return timed.UntilAborted(ctx, func(ctx context.Context) (Image, error) {
		return a.Images.EnsureFile(ctx, host, pool, file, progress)
	})
}

func (a abortableImages) PutBack(
	ctx context.Context, host hypervisor.Host, at disk.Ref, from disk.Original, progress Progress,
) error {
	_, err := timed.UntilAborted(ctx, func(ctx context.Context) (struct{}, error) {
		return struct{}{}, a.Images.PutBack(ctx, host, at, from, progress)
	})
	return err
}

func (a abortableImages) FetchDisk(
	ctx context.Context, image spec.Image, which string, progress Progress,
) (disk.File, error) {
	return timed.UntilAborted(ctx, func(ctx context.Context) (disk.File, error) {
		return a.Images.FetchDisk(ctx, image, which, progress)
	})
}
