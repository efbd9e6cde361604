package doctor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/observe"
	"github.com/novaplan/novaplan/reconcile/operation"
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
	h = operation.Timed(h, operation.Times{Call: c.Timeout})
	info, err := h.HostInfo(ctx)
	if err != nil {
		return []planner.Check{
			newCheck(s, "reachable", planner.CheckFailed, hypervisor.UnreachableReason(err),
				"virsh -c "+s.URI+" version"),
		}
	}
	c.mu.Lock()
	c.infos[s.Address] = info
	c.mu.Unlock()
	checks := []planner.Check{
		newCheck(s, "reachable", planner.CheckOK, s.URI, ""),
		newCheck(s, "libvirt", planner.CheckOK, fmt.Sprintf("libvirt %s, %s %s",
			formatVersion(info.LibvirtVersion), info.HypervisorType, formatVersion(info.HypervisorVersion)), ""),
		checkVirtualisation(s, info), checkLockManager(s, info, c.Spec.Pools), c.checkClaim(ctx, s, h),
	}
	for i := range c.Spec.Pools {
		if idle := c.idlePool(s, c.Spec.Pools[i].Path); idle == nil {
			checks = append(checks, c.checkPool(ctx, s, h, &c.Spec.Pools[i]))
		}
	}
	checks = append(checks, c.checkObservation(s)...)
	return append(checks, c.checkNetworks(ctx, s, h)...)
}

// formatVersion formats a libvirt version number, such as 9000000 for 9.0.0.
func formatVersion(n int) string {
	return fmt.Sprintf("%d.%d.%d", n/1_000_000, n/1000%1000, n%1000)
}

func checkVirtualisation(s *spec.Host, info hypervisor.HostInfo) planner.Check {
	const name = "virtualisation"
	usable := strings.Join(info.VirtTypes, ", ")
	switch {
	case len(info.VirtTypes) == 0:
		return newCheck(s, name, planner.CheckFailed, "neither kvm nor qemu is usable",
			"apt-get install qemu-system-x86")
	case s.VirtType != "" && !slices.Contains(info.VirtTypes, s.VirtType):
		return newCheck(s, name, planner.CheckFailed, fmt.Sprintf("virt_type = %q, usable: %s", s.VirtType, usable),
			"virt-host-validate qemu")
	case !slices.Contains(info.VirtTypes, "kvm"):
		return newCheck(s, name, planner.CheckWarning, "no kvm: guests are emulated, slowly", "virt-host-validate qemu")
	}
	return newCheck(s, name, planner.CheckOK, usable, "")
}

// checkLockManager warns if a shared pool is protected only by QEMU's image locks.
func checkLockManager(s *spec.Host, info hypervisor.HostInfo, pools []spec.Pool) planner.Check {
	shared := slices.ContainsFunc(pools, func(p spec.Pool) bool { return p.Shared })
	switch {
	case info.LockManager != "" && info.LockManager != "nop":
		return newCheck(s, "lock manager", planner.CheckOK, info.LockManager, "")
	case !shared:
		return newCheck(s, "lock manager", planner.CheckOK, "none; no pool is shared", "")
	}
	return newCheck(s, "lock manager", planner.CheckWarning,
		"none: on shared pools only QEMU's image locks stand between two guests and one disk",
		`set lock_manager = "lockd" in /etc/libvirt/qemu.conf and start virtlockd`)
}

func (c *checker) checkClaim(ctx context.Context, s *spec.Host, h hypervisor.Host) planner.Check {
	claim, err := h.GetClaim(ctx)
	switch {
	case errors.Is(err, hypervisor.ErrNotFound):
		return newCheck(s, "claim", planner.CheckOK, "unclaimed; apply will claim it", "")
	case err != nil:
		return newCheck(s, "claim", planner.CheckFailed, err.Error(), "")
	case claim.Cluster == c.State.ClusterID:
		return newCheck(s, "claim", planner.CheckOK, "ours", "")
	}
	return newCheck(s, "claim", planner.CheckFailed,
		fmt.Sprintf("belongs to cluster %s, fleet %q", claim.Cluster, claim.Fleet), "novaplan takeover")
}

func (c *checker) checkPool(ctx context.Context, s *spec.Host, h hypervisor.Host, p *spec.Pool) planner.Check {
	name := "pool " + p.Path
	info, err := observe.PeekPool(ctx, h, hypervisor.Pool{Path: p.Path, Shared: p.Shared})
	switch {
	case errors.Is(err, hypervisor.ErrNotFound) && p.Shared:
		return newCheck(s, name, planner.CheckFailed, "the directory is missing: is the share mounted?",
			"mount "+p.Path)
	case err != nil:
		return newCheck(s, name, planner.CheckFailed, err.Error(), "ls -ld "+p.Path)
	case info.Available < info.Capacity/20:
		return newCheck(s, name, planner.CheckWarning,
			fmt.Sprintf("%d of %d GiB free", info.Available>>30, info.Capacity>>30), "df -h "+p.Path)
	}
	return newCheck(s, name, planner.CheckOK, fmt.Sprintf("%d of %d GiB free", info.Available>>30, info.Capacity>>30),
		"")
}

// checkNetworks checks that the host has a bridge or libvirt network for every network of the spec.
func (c *checker) checkNetworks(ctx context.Context, s *spec.Host, h hypervisor.Host) []planner.Check {
	have, err := h.Networks(ctx)
	if err != nil {
		return []planner.Check{newCheck(s, "networks", planner.CheckFailed, err.Error(), "")}
	}
	var checks []planner.Check
	for i := range c.Spec.Networks {
		n := &c.Spec.Networks[i]
		kind, source, err := operation.NetworkSource(n, s)
		name := "network " + n.Name
		switch {
		case err != nil:
			checks = append(checks, newCheck(s, name, planner.CheckWarning, err.Error(), "add it to bridge_mappings"))
		case hasNetwork(have, kind, source):
			checks = append(checks, newCheck(s, name, planner.CheckOK, string(kind)+" "+source, ""))
		case kind == hypervisor.NetworkLibvirt:
			checks = append(checks, newCheck(s, name, planner.CheckFailed,
				"libvirt network "+source+" is missing or not started", "virsh -c "+s.URI+" net-start "+source))
		default:
			checks = append(checks, newCheck(s, name, planner.CheckFailed, "bridge "+source+" is missing",
				"ip link add "+source+" type bridge"))
		}
	}
	return checks
}

func hasNetwork(have []hypervisor.Network, kind hypervisor.NetworkKind, source string) bool {
	return slices.ContainsFunc(have, func(n hypervisor.Network) bool {
		return n.Kind == kind && n.Name == source && (n.Active || kind == hypervisor.NetworkBridge)
	})
}
