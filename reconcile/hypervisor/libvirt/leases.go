package libvirt

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/sanlock"
)

var _ hypervisor.Leases = (*host)(nil)

// leaseProblem is a finding about a host's leases, as opposed to a failure to ask.
type leaseProblem struct{ error }

func (leaseProblem) Unwrap() error { return hypervisor.ErrRefused }

func leaseProblemf(format string, args ...any) error {
	return leaseProblem{fmt.Errorf(format, args...)}
}

// leasePoll is the pause before leases are read again.
const leasePoll = 3 * time.Second

// leaseDir is the directory of the leases, as one host sees it.
type leaseDir struct {
	h     *host
	path  string
	pool  golibvirt.StoragePool
	watch *sanlock.Watch
}

func (h *host) inLeaseDir(ctx context.Context, dir string, fn func(leaseDir) error) error {
	pool, err := h.createTransientPool(ctx, dir)
	if isNotFound(err) {
		err = leaseProblemf("the directory is missing: mount the shared storage, and create it")
	}
	if err == nil {
		defer h.destroyTransientPool(ctx, pool)
		watch, _ := h.leaseWatches.LoadOrStore(dir, new(sanlock.Watch))
		err = fn(leaseDir{h, dir, pool, watch.(*sanlock.Watch)})
	}
	return h.failRead("leases in "+dir, err)
}

// CheckLease implements hypervisor.Leases. It believes no configuration file, since daemons read theirs only when they
// start. Instead a probe runs as any later guest would, and its lease shows who the host is in the lockspace.
func (h *host) CheckLease(ctx context.Context, dir string) (id string, err error) {
	err = h.inLeaseDir(ctx, dir, func(d leaseDir) error {
		if _, err := d.readLockspace(ctx); err != nil { // With hanging storage, a probe would stall libvirt.
			return err
		}
		probe := leaseProbe(rand.Text())
		defer h.deleteProbeFiles(ctx, d.pool, probe)
		lease, err := d.takeLease(ctx, probe, nil)
		taken := time.Now()
		if err != nil {
			return err
		}
		if err := h.checkWatchdog(ctx); err != nil {
			return err
		}
		space, err := d.readLockspace(ctx) // An unchanged generation shows that sanlock is still the same.
		if err != nil {
			return err
		}
		member, err := space.Member(lease)
		if err != nil {
			return leaseProblem{err}
		}
		d.watch.SetClock(member, lease, taken)
		if err = d.checkGuests(ctx, member.Owner); err == nil {
			id = member.ID()
		}
		return err
	})
	return id, err
}

// checkGuests fails if an active guest doesn't depend on the host's lease. It looks again at those that don't seem to,
// since they may be starting, stopping or moving.
func (d leaseDir) checkGuests(ctx context.Context, host sanlock.Owner) error {
	var loose []string
	for try := range 3 {
		if try > 0 && !pause(ctx, leasePoll) {
			return ctx.Err()
		}
		guests, err := d.h.ListDomains(hypervisor.WithMaxAge(ctx, 0))
		if err == nil {
			err = d.rescan(ctx)
		}
		if err != nil {
			return err
		}
		doubted := loose
		loose = nil
		for _, guest := range guests {
			if !guest.Power.Active() || writesOnlyToCeph(guest) || try > 0 && !slices.Contains(doubted, guest.Name) {
				continue
			}
			if leased, err := d.isLeased(ctx, guest, host); err != nil {
				return err
			} else if !leased {
				loose = append(loose, guest.Name)
			}
		}
		if len(loose) == 0 {
			return nil
		}
	}
	return leaseProblemf("guests hold no lease; resume those that are paused, and stop and start the others, "+
		"which need a writable disk: %s", strings.Join(loose, ", "))
}

// isLeased reports whether a guest can run only while the host has its lease. A paused guest has released its own, and
// must take them again to resume, but only if it was started under this sanlock.
func (d leaseDir) isLeased(ctx context.Context, guest hypervisor.Domain, host sanlock.Owner) (bool, error) {
	isPaused := guest.Power == hypervisor.PowerPaused
	isArriving := guest.Power == hypervisor.PowerIncoming || guest.PauseReason == "starting_up"
	for _, disk := range slices.Concat(guest.Disks, guest.PatchedDisks) {
		switch lease, err := d.readLease(ctx, disk); {
		case isFileMissing(err), errors.As(err, new(leaseProblem)):
		case err != nil:
			return false, err
		case isArriving, lease.Owner == host && (lease.IsHeld() || isPaused):
			return true, nil
		}
	}
	return false, nil
}

// ProbeLease implements hypervisor.Leases, with a sanlock.Challenge. The lease that was won stays in the directory,
// under a name that only this renewal has, so that any host can show it to any later leader.
func (h *host) ProbeLease(ctx context.Context, dir, id string) (probe hypervisor.LeaseProbe, err error) {
	err = h.inLeaseDir(ctx, dir, func(d leaseDir) error {
		space, err := d.readLockspace(ctx)
		if err != nil {
			return err
		}
		other, err := space.Find(id)
		if err != nil {
			return leaseProblem{err}
		}
		probe.Renewal = other.Renewal()
		who := fmt.Sprintf("host_id %d, generation %d", other.HostID, other.Generation)
		if other.ID() != id {
			probe.Evidence = "it has joined the lockspace anew, as " + who
			return nil
		}
		probe.Evidence = "sanlock hasn't ended the lease of " + who
		probe.Expired, err = d.judge(ctx, space, other)
		if probe.Expired {
			probe.Evidence = "sanlock has given another host a lease of " + who + ", as " + h.name + " shows"
		}
		probe.Undecided = !probe.Expired
		return err
	})
	return probe, err
}

// judge reports whether sanlock has found a host dead, and asks it if it is time to.
func (d leaseDir) judge(ctx context.Context, space sanlock.Lockspace, other sanlock.Record) (dead bool, err error) {
	probe := leaseProbe(sanlock.LeaseFile(other.Renewal()))
	lease, err := d.readLease(ctx, probe.disk())
	switch {
	case errors.As(err, new(leaseProblem)): // An earlier probe died while libvirt made the file.
		d.h.deleteProbeFiles(ctx, d.pool, probe)
	case err != nil && !isFileMissing(err):
		return false, err
	}
	if dead := space.ProvesDead(other, lease); dead || !d.watch.IsDue(other, time.Now()) {
		return dead, nil
	}
	if lease, err = d.takeLease(ctx, probe, &other.Owner); err != nil {
		return false, err
	}
	for end := time.Now().Add(2 * space[lease.HostID].Interval()); time.Now().Before(end) && pause(ctx, leasePoll); {
		if space, err = d.readLockspace(ctx); err != nil || space.ProvesDead(other, lease) {
			return err == nil, err
		}
	}
	return false, leaseProblemf("the lockspace doesn't confirm sanlock's verdict on host_id %d", other.HostID)
}

var errNoDiskLeases = leaseProblemf(`libvirt keeps no leases there: it needs lock_manager = "sanlock", ` +
	"auto_disk_leases, disk_lease_dir and host_id, and a restart while sanlock runs")

func (d leaseDir) readLockspace(ctx context.Context) (sanlock.Lockspace, error) {
	data, err := d.h.readRange(ctx, volumeRef(d.pool, sanlock.LockspaceFile), 0, sanlock.LockspaceBytes)
	if isFileMissing(err) {
		return nil, errNoDiskLeases
	} else if err != nil {
		return nil, err
	}
	space, err := sanlock.DecodeLockspace(data)
	if err != nil {
		return nil, leaseProblemf("%s: %w", sanlock.LockspaceFile, err)
	}
	d.watch.Note(space, time.Now())
	return space, nil
}

func (d leaseDir) readLease(ctx context.Context, disk string) (lease sanlock.Record, err error) {
	ref, err := d.h.lookupInPool(ctx, d.pool, sanlock.LeaseFile(disk)) // A failed download would cost a connection.
	if err != nil {
		return lease, err
	}
	data, err := d.h.readRange(ctx, ref, 0, sanlock.LeaseBytes)
	if err != nil {
		return lease, err
	}
	if lease, err = sanlock.DecodeLease(data); err != nil {
		return lease, leaseProblemf("%s: %w", ref.Name, err)
	}
	return lease, nil
}

func (d leaseDir) rescan(ctx context.Context) error {
	return d.h.do(hypervisor.ForMeasuring(ctx), func(rpc *golibvirt.Libvirt) error {
		return rpc.StoragePoolRefresh(d.pool, 0)
	})
}

// explainLease adds the meaning to sanlock's "No space left on device" and "File exists", which aren't about files.
func explainLease(err error) error {
	switch e, _ := reply.From(err); {
	case e.Domain == reply.FromLocking && e.Errno == reply.EEXIST:
		return fmt.Errorf("this host holds a disk's lease already; if the guest got that disk while paused, "+
			"run `virsh managedsave` and `virsh start` on it: %w", err)
	case e.IsOutsideLockspace():
		return fmt.Errorf("the host isn't in sanlock's lockspace: see that wdmd runs, the storage is mounted and "+
			"no other host has its host_id, then restart libvirt: %w", err)
	}
	return err
}

// refuseDiskWhilePaused keeps a new disk from a paused guest on a host with sanlock. libvirt would take its lease
// at once, and could then never resume the guest, because sanlock refuses to grant it twice.
func (h *host) refuseDiskWhilePaused(ctx context.Context, dom golibvirt.Domain) error {
	if state, err := h.readState(ctx, dom); err != nil || state.state != golibvirt.DomainPaused {
		return err
	}
	switch _, err := h.readKernelFile(ctx, sanlockPIDFile); {
	case err == nil:
		return leaseProblemf("under sanlock, a paused guest can't get a disk: resume or stop it first")
	case !reply.Is(err):
		return err
	}
	return nil
}

// writesOnlyToCeph reports whether a guest has no disk that could have a lease. An expired lease gives none of its
// disks away, so it needn't keep the other guests of its host from relying on theirs.
func writesOnlyToCeph(guest hypervisor.Domain) bool {
	disks := slices.Concat(guest.Disks, guest.PatchedDisks)
	return slices.ContainsFunc(guest.Disks, isInCeph) && !slices.ContainsFunc(disks, func(disk string) bool {
		return !isInCeph(disk) && !strings.Contains(disk, "/np-"+guest.UUID+"-config-")
	})
}
