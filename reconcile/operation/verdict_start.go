package operation

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/observe/portability"
	"github.com/novaplan/novaplan/spec"
)

// isAdopted reports whether the operation is about an adopted guest.
func (r *Runner) isAdopted() bool {
	return r.inst != nil && r.inst.Found != nil
}

// checkMayShutDown refuses to shut down an adopted guest that couldn't start again. Every operation passes here before
// its first step. The plan has asked the same, but the host may have changed since.
func (r *Runner) checkMayShutDown(ctx context.Context) error {
	if !r.op.ShutsDown() || !r.isAdopted() || r.journal().HasSteps() {
		return nil
	}
	d, err := r.readDomain(ctx, r.inst.Host, r.inst.Generation)
	if isUnanswered(err) {
		return err
	} else if err != nil || d == nil || !d.Power.Active() {
		return nil // The steps handle these cases.
	}
	// Saved memory keeps the names that the guest runs on, whereas a boot takes those of its definition.
	isClosed := func(file string) bool { return state.IsKernelName(file) && !slices.Contains(d.Disks, file) }
	r.hadDevicesOpen = d.Next == nil || !slices.ContainsFunc(d.Next.Disks, isClosed)
	if r.op.Action == state.Suspend && d.Next != nil && slices.ContainsFunc(d.Disks, func(file string) bool {
		return state.IsKernelName(file) && !slices.Contains(d.Next.Disks, file)
	}) {
		return fmt.Errorf("%w: %s still runs on a name that may pass to another device, and would resume on it: "+
			"run %s first", ErrInvalid, r.inst.Address, advise.Command("reboot %s", r.inst.Address))
	}
	all := state.Obstacles(r.inst.Found.Obstacles)
	g, err := r.inspectGuest(ctx)
	if isUnanswered(err) { // One lost answer must not disarm the guard.
		g, err = r.inspectGuest(ctx)
	}
	if err == nil {
		all = portability.ToRecord(g.Obstacles())
	} else { // A guest on failing storage must still be stoppable.
		r.warn(fmt.Sprintf("whether %s can start again is judged by the last look at it: %v", r.inst.Address, err))
	}
	st, op := r.env.Record.State(), r.op
	if !r.hadDevicesOpen && op.Action != state.Stop { // It might not get to start the guest.
		op = state.Operation{Action: state.Stop}
	}
	want := st.Desired.Index.Instances[r.addressIn(st)]
	if found := planner.ObstaclesToShutdown(&op, st.StartObstacles(r.inst, all), want); len(found) > 0 {
		return fmt.Errorf("%w: %s is left running. %s", ErrInvalid, r.inst.Address,
			strings.Join(found.Explain(r.inst.Address), " "))
	}
	return nil
}

// checkSameDevices refuses to start an adopted guest on a name such as /dev/sdb, unless this run has seen the guest
// have it open on that host. Every start passes here.
func (r *Runner) checkSameDevices(ctx context.Context, host spec.Address) error {
	if !r.isAdopted() || r.hadDevicesOpen && r.op.Action != state.Migrate {
		return nil
	}
	h, d, err := r.readUnchecked(ctx, host)
	isRecorded := slices.ContainsFunc(r.inst.Disks, func(d state.Disk) bool { return state.IsKernelName(d.Path) })
	isSaved := d.Power == hypervisor.PowerSaved && slices.ContainsFunc(r.inst.Disks, state.Disk.IsBorrowedDevice)
	if err != nil || !isRecorded && !isSaved && !slices.ContainsFunc(d.Disks, state.IsKernelName) {
		return err
	}
	g, err := portability.Inspect(ctx, h, r.inst)
	if err != nil {
		return err
	}
	if o := state.Obstacles(portability.ToRecord(g.Obstacles())).To(state.CanStart); o != nil {
		return fmt.Errorf("%w: %s %s", ErrInvalid, r.inst.Address, o)
	}
	return nil
}
