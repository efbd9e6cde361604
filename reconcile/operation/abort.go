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

// bindingStep is a step whose effect no undo reverses. An aborted operation is finished once that effect is there,
// although a failure may still end it. Operations with a final step need none.
type bindingStep struct {
	name string
	// passed reports whether the effect is there. If it is nil, the step's own Is does. If that is nil too, it is
	// enough that the step may have begun.
	passed func(context.Context, *Runner) (bool, error)
}

func onceBegun(context.Context, *Runner) (bool, error) { return true, nil }

// bindingSteps lists them by action. The first that a sequence has counts.
var bindingSteps = map[state.Action][]bindingStep{
	state.Create:        {{name: "start"}},
	state.Migrate:       {{name: "start"}},
	state.RestoreDomain: {{name: "start"}},
	state.StartUp:       {{name: "start"}},
	state.Terminate:     {{name: "undefine"}},
	state.Shelve:        {{"undefine", isGone}},
	state.Stop:          {{name: "cut"}},
	state.Reboot:        {{"redefine", onceBegun}},
	state.Resize:        {{"plug", onceBegun}, {"grow", onceBegun}},
	state.Confirm:       {{name: "stamp"}},
	state.TakeSnapshot:  {{name: "backup"}},
	state.TendBackups:   {{name: "discard"}},
	state.Pause:         {{name: "pause"}},
	state.Resume:        {{name: "resume"}},
	state.Suspend:       {{name: "save"}},
	state.CreateVolume:  {{name: "make"}},
	state.GrowVolume:    {{name: "grow"}},
	state.Attach:        {{"plug", onceBegun}}, // A late call could plug in a volume that another guest has by then.
	state.Detach:        {{name: "unplug"}},
	state.Redefine:      {{"define", onceBegun}},
	state.Rewire:        {{"stamp", onceBegun}},
	state.ClaimHost:     {{name: "claim"}},
	state.Unclaim:       {{name: "release"}},
	state.Forget:        {{"autostart", onceBegun}},
	state.Adopt:         {{name: "stamp"}},
}

// isPastReturn reports whether it is too late to abort the operation.
func (r *Runner) isPastReturn(ctx context.Context, seq Sequence) (bool, error) {
	if r.isPastFinalStep(seq.Steps) {
		return true, nil
	}
	for _, binding := range bindingSteps[seq.Action] {
		i := slices.IndexFunc(seq.Steps, func(s Step) bool { return s.Name == binding.name })
		switch {
		case i < 0:
			continue
		case !r.resumed && !r.begun[binding.name],
			slices.ContainsFunc(seq.Steps[:i], func(s Step) bool { return s.Committed && !r.isCommitted(s.Name) }):
			return false, nil
		case binding.passed != nil:
			return binding.passed(ctx, r)
		case seq.Steps[i].Is != nil:
			return seq.Steps[i].Is(ctx, r)
		}
		return true, nil
	}
	return false, nil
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
