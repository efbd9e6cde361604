package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Writers takes the place of QEMU's lock in pools without the trait Locks.
type Writers interface {
	// ShutOut fails unless a silent host can never again write to such disks of an instance.
	ShutOut(ctx context.Context, host spec.Address, in *state.Instance) error
	// LetIn undoes that for a host that is no longer fenced, or says why not.
	LetIn(ctx context.Context, host spec.Address) error
	// LastObservation returns what was last seen of all hosts, or nil.
	LastObservation() *observed.Fleet
}

// shutOut must succeed before anything is concluded from the silence of a fenced host. It covers the disks that the
// instance has before and after the operation.
func (r *Runner) shutOut(ctx context.Context, host spec.Address) error {
	in := *r.inst
	if recorded, err := r.recordedInstance(); err == nil {
		if r.op.Action == state.Migrate && r.op.Recovery.LeavesPool() { // The working copy has old paths in new pools.
			if in = *recorded; host == r.op.To {
				in = r.migratedInstance()
			}
		}
		for _, d := range recorded.Disks {
			if !slices.ContainsFunc(in.Disks, func(has state.Disk) bool { return has.Path == d.Path }) {
				d.Pool = recorded.PoolOf(d)
				in.Disks = append(slices.Clip(in.Disks), d)
			}
		}
	}
	for _, f := range r.journal().MovedFiles() {
		in.Disks = append(slices.Clip(in.Disks), f.Disk)
	}
	if err := r.env.Writers.ShutOut(ctx, host, &in); err != nil {
		// The cause isn't wrapped, lest a silent Ceph pass for a silent host.
		return fmt.Errorf("%w: %s may only be cut off, and write to the disks of %s again: %v; %s",
			ErrInvalid, r.hostName(host), in.Address, err, state.AdvisePowerOff(r.hostName(host)))
	}
	return nil
}

// parkUnlessShutOut returns the outcome of an operation that has to wait because shutOut fails.
func (r *Runner) parkUnlessShutOut(ctx context.Context, host spec.Address) (o Outcome, parked bool) {
	err := r.shutOut(ctx, host)
	return Outcome{End: Parked, Err: err}, err != nil
}

// letIn takes the operation's host off Ceph's blocklists if it has returned clean. If not, the steps that need Ceph fail.
func (r *Runner) letIn(ctx context.Context) {
	host := r.op.To
	if host == "" && r.inst != nil {
		host = r.inst.Host
	}
	if len(r.env.Record.State().Blocklisted(host)) == 0 {
		return
	}
	if err := r.env.Writers.LetIn(ctx, host); err != nil {
		r.warn(err.Error())
	}
}

func hasLock(file string) bool { return hypervisor.TypeOf(file).Traits().Locks }

// checkStartsAlone is checkSoleWriter for the disks of the domain on a host. A late definition may have given it some
// that the record hasn't.
func (r *Runner) checkStartsAlone(ctx context.Context, host spec.Address) error {
	lacksLocks := func(p spec.Pool) bool { return !p.Type.Traits().Locks }
	if !slices.ContainsFunc(r.desired.Spec.Pools, lacksLocks) {
		return nil
	}
	h, err := r.host(ctx, host)
	if err != nil {
		return err
	}
	d, err := h.GetDomain(ctx, r.inst.UUID)
	if err != nil || d.Power.Active() {
		return err
	}
	return r.checkSoleWriter(ctx, host, slices.DeleteFunc(slices.Clone(d.Disks), func(file string) bool {
		return slices.ContainsFunc(r.inst.Disks, func(d state.Disk) bool { return d.Path == file && d.Borrowed })
	})...)
}

// checkSoleWriter fails if another active domain has one of the files without a lock, which the guest is about to open
// on a host. It asks only for the domains that named them in the last observation.
func (r *Runner) checkSoleWriter(ctx context.Context, host spec.Address, files ...string) error {
	if files = slices.DeleteFunc(files, hasLock); len(files) == 0 {
		return nil
	}
	seen := r.env.Writers.LastObservation()
	if seen == nil {
		return nil
	}
	for address, o := range seen.Hosts {
		isOurs := func(file string) bool {
			return slices.Contains(files, file) && (address == host || r.canWriteFrom(address, file))
		}
		for i := range o.Domains {
			other := &o.Domains[i]
			if !o.Reachable || address == host && other.UUID == r.inst.UUID ||
				!slices.ContainsFunc(other.Disks, isOurs) && !slices.ContainsFunc(other.LiveDisks, isOurs) {
				continue
			}
			var d hypervisor.Domain
			h, err := r.host(ctx, address)
			if err == nil {
				d, err = h.GetDomain(ctx, other.UUID)
			}
			switch {
			case err == nil, errors.Is(err, hypervisor.ErrNotFound), !other.Power.Active(), other.UUID == r.inst.UUID:
			case isUnanswered(err):
				return err
			default:
				return fmt.Errorf("%w: domain %s on %s was last seen writing to a disk of this guest, and can't be "+
					"read now (%v): mend that, and apply again", ErrInvalid, other.Name, r.hostName(address), err)
			}
			if at := slices.IndexFunc(d.Disks, isOurs); at >= 0 && d.Power.Active() {
				return fmt.Errorf("%w: domain %s on %s has %s open, and nothing there keeps two writers apart: "+
					"stop it, or detach the disk", ErrInvalid, d.Name, r.hostName(address), d.Disks[at])
			}
		}
	}
	return nil
}

// canWriteFrom reports whether another host reaches the volume with a path. shutOut sees to fenced hosts.
func (r *Runner) canWriteFrom(host spec.Address, file string) bool {
	return !r.isFenced(host) && slices.ContainsFunc(r.desired.Spec.Pools, func(p spec.Pool) bool {
		return p.Shared && p.Path == disk.PoolPathOf(file)
	})
}
