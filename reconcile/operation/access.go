package operation

import (
	"context"
	"fmt"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/replica"
	"github.com/novaplan/novaplan/spec"
)

// access returns the run's way to the hosts. It is built for each use, because steps work on changed copies of a Runner.
func (r *Runner) access() *hostwork.Access {
	a := r.base
	a.Aborted, a.Reporter = r.aborted, r.report
	a.Refuse = func(host spec.Address) error {
		if r.isGivenUp(host) {
			return r.oldSideErr
		}
		return nil
	}
	a.CheckWanted = func(st state.State) error {
		// A takeover abandons an old copy's operations, and then claims in their epoch.
		if op, ok := st.Operations.Get(r.op.ID); ok && op.Phase.Final() {
			return fmt.Errorf("%w: operation %s was abandoned", ErrLost, op.ID)
		}
		return nil
	}
	if r.op.Instance != "" {
		a.IdleMark = r.idleMark
	}
	return &a
}

// guest is access for the operation's instance.
func (r *Runner) guest() *hostwork.Guest {
	return &hostwork.Guest{
		Access: *r.access(), Instance: r.inst, Address: r.address, SendDeletion: r.sendDeletion,
		Recorded:       func() (*state.Instance, bool) { return r.instanceIn(r.env.Record.State()) },
		TakesLiveDisks: r.watchesDisks && r.op.Action.UsesRecordedDisks(),
	}
}

// replica returns what runs the rounds of the instance's replica as a part of the operation.
func (r *Runner) replica() replica.Work {
	use := replica.Use{Operation: r.op.ID, IsFailover: r.op.IsFailover(), AcceptsDoubt: r.op.Doubt != ""}
	return r.env.Rounds.For(*r.guest(), use)
}

// report publishes the progress of the operation.
func (r *Runner) report(p planner.Progress) {
	if r.env.Report != nil {
		p.At, p.Operation = time.Now(), r.op
		r.env.Report(p)
	}
}

func (r *Runner) reporter() hostwork.Reporter { return r.report }

// These are short for what most steps ask of their access.

func (r *Runner) host(ctx context.Context, address spec.Address) (hypervisor.Host, error) {
	return r.access().Host(ctx, address)
}

func (r *Runner) claimedHost(ctx context.Context, address spec.Address) (hypervisor.Host, error) {
	return r.access().ClaimedHost(ctx, address)
}

func (r *Runner) storageHostFor(ctx context.Context, address spec.Address, p hypervisor.Pool) (hypervisor.Host, error) {
	return r.access().StorageHost(ctx, address, p)
}

func (r *Runner) readFile(ctx context.Context, at disk.Ref) (hypervisor.Volume, error) {
	return r.access().ReadFile(ctx, at)
}

func (r *Runner) fileExists(ctx context.Context, at disk.Ref) (bool, error) {
	return r.access().FileExists(ctx, at)
}

func (r *Runner) hostName(address spec.Address) string { return r.base.HostName(address) }

func (r *Runner) isFenced(address spec.Address) bool { return r.base.IsFenced(address) }

func (r *Runner) commit(ctx context.Context, command state.Command) error {
	return r.env.Commit(ctx, command)
}

func (r *Runner) warn(message string, attrs ...any) { r.access().Warn(message, attrs...) }
