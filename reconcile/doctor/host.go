package doctor

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/distro"
	"github.com/novaplan/novaplan/reconcile/hypervisor/timed"
	"github.com/novaplan/novaplan/spec"
)

// checkHost runs all checks that concern a single host.
func (c *checker) checkHost(ctx context.Context, s *spec.Host) []planner.Check {
	h, err := c.hosts.Connect(ctx, s)
	if err != nil {
		return []planner.Check{
			newCheck(s, "reachable", planner.CheckFailed, err.Error(), "correct uri in the host block"),
		}
	}
	if failed := c.checkObserved(s); failed != nil {
		return failed
	}
	defer hypervisor.ShowWait(h, hypervisor.Reading)()
	h = timed.Wrap(h, timed.Limits{Call: c.Timeout})
	info, err := h.HostInfo(ctx)
	if hypervisor.FailedSubdriver(err) != "" {
		return []planner.Check{c.describeDriver(s, err, planner.CheckFailed, "no guest can be managed")}
	}
	if err != nil {
		return []planner.Check{
			newCheck(s, "reachable", statusOf(attention.HostSilent), hypervisor.UnreachableReason(err),
				"virsh -c "+advise.Quote(s.URI)+" version"),
		}
	}
	if daemons, err := inspect(ctx, c, s, hypervisor.Inspector.ReadDaemons); err == nil {
		info.System.Daemons = daemons
	}
	c.mu.Lock()
	c.infos[s.Address] = info
	c.mu.Unlock()
	drivers, usable := c.checkDrivers(ctx, s, h)
	if !usable { // The other checks would only repeat the cause.
		return drivers
	}
	checks := []planner.Check{
		newCheck(s, "reachable", planner.CheckOK, s.URI, ""),
		newCheck(s, "libvirt", planner.CheckOK, describeSystem(info), ""),
		c.checkVirtualisation(ctx, s, h, info), c.checkLockManager(s, info), c.checkClaim(ctx, s, h),
	}
	checks = append(checks, checkLostWrites(s, info, &c.Spec.Migration)...)
	for i := range c.Spec.Pools {
		if idle := c.idlePool(s, c.Spec.Pools[i].Path); idle == nil {
			checks = append(checks, c.checkPool(ctx, s, h, &c.Spec.Pools[i]))
		}
	}
	checks = append(checks, c.checkPoolAccess(ctx, s)...)
	checks = append(checks, c.checkObservation(s)...)
	checks = append(checks, c.checkPolicies(ctx, s, checks)...)
	checks = append(checks, c.checkClock(ctx, s)...)
	checks = append(checks, c.checkAutostart(ctx, s, h)...)
	checks = append(checks, c.checkTopology(ctx, s)...)
	checks = append(checks, drivers...)
	checks = append(checks, c.checkNetworks(ctx, s, h)...)
	checks = append(checks, c.checkGivenDevices(ctx, s)...)
	checks = append(checks, c.checkFilters(ctx, s)...)
	return append(checks, c.checkBridgeSettings(ctx, s, info.LibvirtVersion)...)
}

// formatVersion formats a libvirt version number, such as 9000000 for 9.0.0.
func formatVersion(n int) string {
	return fmt.Sprintf("%d.%d.%d", n/1_000_000, n/1000%1000, n%1000)
}

// checkLockManager warns if a shared pool is protected only by QEMU's image locks.
func (c *checker) checkLockManager(s *spec.Host, info hypervisor.HostInfo) planner.Check {
	shared := slices.ContainsFunc(c.Spec.Pools, func(p spec.Pool) bool { return p.Shared })
	switch {
	case info.LockManager != "" && info.LockManager != "nop":
		return newCheck(s, "lock manager", planner.CheckOK, info.LockManager, "")
	case c.Spec.Fencing.Leases != "": // virtlockd would replace sanlock.
		return newCheck(s, "lock manager", planner.CheckOK, "see the check of the lease", "")
	case shared && !slices.ContainsFunc(c.Spec.Pools, func(p spec.Pool) bool { return p.Shared && p.Traits().Files }):
		return newCheck(s, "lock manager", planner.CheckOK, "none; libvirt locks no network disks", "")
	case !shared:
		return newCheck(s, "lock manager", planner.CheckOK, "none; no pool is shared", "")
	}
	advice := distro.Of(info)
	return newCheck(s, "lock manager", planner.CheckWarning,
		"libvirt doesn't show it; without one, only QEMU's image locks keep two guests off one shared disk",
		advice.Install(distro.LockDaemon)+" && systemctl enable --now virtlockd.socket\non all hosts alike, "+
			advice.SetQEMU(`lock_manager = "lockd"`))
}

func (c *checker) checkClaim(ctx context.Context, s *spec.Host, h hypervisor.Claims) planner.Check {
	claim, err := h.GetClaim(ctx)
	switch {
	case errors.Is(err, hypervisor.ErrNotFound):
		return newCheck(s, "claim", planner.CheckOK, "unclaimed; apply will claim it", "")
	case err != nil:
		return c.unlessUnanswered(err, newCheck(s, "claim", planner.CheckFailed, err.Error(), ""))
	case claim.Cluster == c.State.ClusterID:
		return newCheck(s, "claim", planner.CheckOK, "ours", "")
	}
	return newCheck(s, "claim", planner.CheckFailed,
		fmt.Sprintf("belongs to cluster %s, fleet %q", claim.Cluster, claim.Fleet),
		"use the folder or servers of that fleet; if its record is lost, run `novaplan takeover`")
}
