package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Every host has one lease, whatever the directory. These are its times before TimeScale, as sanlock has them by
// default. The last two count from the end of the renewals.
const (
	LeaseRenewal = 20 * time.Second
	LeaseKill    = 80 * time.Second // until a host that can't renew ends its guests
	LeaseExpiry  = 140 * time.Second
)

var _ hypervisor.Leases = (*conn)(nil)

// lease is the journalled state of a host's lease.
type lease struct {
	Generation int       `json:"generation,omitempty"`
	Stopped    time.Time `json:"stopped,omitzero"` // when the renewals ended; zero while they go on
	Lost       bool      `json:"lost,omitempty"`   // the host needs a new generation before it runs guests
	Cut        bool      `json:"cut,omitempty"`
	NoWatchdog bool      `json:"no_watchdog,omitempty"`
}

// SetLeaseCut sets whether a host is cut off from the storage of the leases. Its disks stay writable, which is the
// worst case.
func (w *World) SetLeaseCut(name string, cut bool) {
	w.transact(func(t *txn) {
		h := w.host(name)
		h.Lease.Cut = cut
		t.updateLease(h)
	})
}

// SetWatchdog sets whether a host has a watchdog. Without one its guests outlive its lease. A change restarts sanlock,
// and so begins a new generation.
func (w *World) SetWatchdog(name string, on bool) {
	w.transact(func(t *txn) {
		if h := w.host(name); h.Lease.NoWatchdog == on {
			h.Lease.NoWatchdog = !on
			h.Lease.Generation++
			t.logHost(h)
			w.scheduleLeaseLoss(h)
		}
	})
}

// updateLease ends or resumes the renewals after a change of the host, and journals the host.
func (t *txn) updateLease(h *host) {
	l := &h.Lease
	l.Lost = l.Lost || h.Condition == Down
	switch renews := h.Condition != Down && !l.Cut; {
	case renews && l.Lost:
		l.Generation, l.Stopped, l.Lost = l.Generation+1, time.Time{}, false
		h.revived = t.now
	case renews:
		l.Stopped = time.Time{}
	case l.Stopped.IsZero():
		l.Stopped = t.now
		t.w.scheduleLeaseLoss(h)
	}
	t.logHost(h)
}

// scheduleLeaseLoss ends the guests of a host that doesn't resume its renewals in time.
func (w *World) scheduleLeaseLoss(h *host) {
	stopped := h.Lease.Stopped
	if stopped.IsZero() || h.Condition == Down {
		return
	}
	w.schedule.Add(stopped.Add(w.scaled(LeaseKill)), func(t *txn) {
		if h.Lease.Stopped.Equal(stopped) && !h.Lease.NoWatchdog {
			h.Lease.Lost = true
			t.logHost(h)
			h.powerOffAll(t, holdsLease)
		}
	})
}

// holdsLease reports whether sanlock knows a guest. libvirt takes no lease for a network disk.
func holdsLease(d *domain) bool {
	disks := writableDisks(d.currentDef())
	return len(disks) == 0 || slices.ContainsFunc(disks, func(at string) bool { return !isInCeph(at) })
}

// requireLease refuses a new guest on a host that has lost its lease and can't take another.
func (h *host) requireLease() error {
	if h.Lease.Lost && h.Lease.Cut {
		return fmt.Errorf("%w: %s has lost its lease", hypervisor.ErrRefused, h.name)
	}
	return nil
}

func (h *host) leaseID() string { return fmt.Sprintf("%s/%d", h.name, h.Lease.Generation) }

// CheckLease returns the host's name and the generation of its lease.
func (c *conn) CheckLease(ctx context.Context, dir string) (string, error) {
	return call(ctx, c, "CheckLease", func(*txn) (string, error) {
		switch l := c.host.Lease; {
		case l.NoWatchdog:
			return "", fmt.Errorf("%w: sanlock runs without a watchdog", hypervisor.ErrRefused)
		case l.Cut:
			return "", fmt.Errorf("%w: %s can't be read", hypervisor.ErrRefused, dir)
		}
		return c.host.leaseID(), nil
	})
}

// ProbeLease never calls a lease expired once its host has had a newer one, because nobody has checked that.
func (c *conn) ProbeLease(ctx context.Context, dir, id string) (hypervisor.LeaseProbe, error) {
	return call(ctx, c, "ProbeLease", func(t *txn) (p hypervisor.LeaseProbe, err error) {
		name, _, _ := strings.Cut(id, "/")
		h := t.w.hosts[name]
		if h == nil || c.host.Lease.Cut {
			return p, fmt.Errorf("%w: lease %s in %s can't be read", hypervisor.ErrRefused, id, dir)
		}
		last := h.Lease.Stopped
		if last.IsZero() {
			last = t.now
		}
		renewed := last.Truncate(t.w.scaled(LeaseRenewal))
		return hypervisor.LeaseProbe{
			Renewal:  fmt.Sprint(h.leaseID(), "@", renewed.UnixNano()),
			Expired:  id == h.leaseID() && t.now.Sub(last) >= t.w.scaled(LeaseExpiry),
			Evidence: fmt.Sprintf("lease %s was last renewed at %s", h.leaseID(), renewed.Format(time.TimeOnly)),
		}, nil
	})
}
