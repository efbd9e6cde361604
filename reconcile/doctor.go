package reconcile

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/observe"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// In a fleet of up to maxAllPairs hosts, migration is checked between all pairs. In a larger one each host is checked
// only against its next few neighbours.
const (
	maxAllPairs = 12
	neighbours  = 3
)

// Doctor checks the hosts of desired (nil: of the spec in force), and whether each can migrate to the
// others. It changes nothing. Checks are in spec order.
func (c *Controller) Doctor(ctx context.Context, desired *spec.Spec) ([]planner.Check, error) {
	defer c.hosts.hold()()
	s := c.specOrCurrent(desired)
	st := c.rec.State().HostsAs(s)
	d := &checker{c: c, st: st, spec: s, infos: map[spec.Address]hypervisor.HostInfo{}}
	seen, err := c.Observe(ctx, s)
	if err != nil {
		return nil, err
	}
	d.seen = seen
	perHost := make([][]planner.Check, len(s.Hosts))
	d.forEach(len(s.Hosts), func(i int) { perHost[i] = d.checkHost(ctx, &s.Hosts[i]) })
	pairs := d.migrationPairs()
	perPair := make([]planner.Check, len(pairs))
	d.forEach(len(pairs), func(i int) { perPair[i] = d.checkMigration(ctx, pairs[i][0], pairs[i][1]) })
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	checks := slices.Concat(perHost...)
	checks = append(checks, d.checkDuplicateUUIDs()...)
	checks = append(checks, d.checkCPUBaselines(ctx)...)
	return append(checks, perPair...), nil
}

// checker holds the state of one Run.
type checker struct {
	c    *Controller
	st   state.State
	spec *spec.Spec
	seen *planner.Observed

	mu    sync.Mutex
	infos map[spec.Address]hypervisor.HostInfo // only hosts that answered
}

// forEach calls f for 0..n-1, with at most Parallel calls running at once.
func (d *checker) forEach(n int, f func(int)) {
	var wait sync.WaitGroup
	next := make(chan int)
	for range min(n, d.c.opts.ParallelHosts) {
		wait.Go(func() {
			for i := range next {
				f(i)
			}
		})
	}
	for i := range n {
		next <- i
	}
	close(next)
	wait.Wait()
}

func newCheck(h *spec.Host, name string, status planner.CheckStatus, detail, fix string) planner.Check {
	return planner.Check{Host: h.Address, Name: name, Status: status, Detail: detail, Fix: fix}
}

// checkHost runs all checks that concern a single host.
func (d *checker) checkHost(ctx context.Context, s *spec.Host) []planner.Check {
	h, err := d.c.hosts.connect(ctx, s)
	if err != nil {
		return []planner.Check{
			newCheck(s, "reachable", planner.CheckFailed, err.Error(), "correct uri in the host block"),
		}
	}
	h = operation.Timed(h, operation.Times{Call: d.c.opts.Connect})
	info, err := h.HostInfo(ctx)
	if err != nil {
		return []planner.Check{
			newCheck(s, "reachable", planner.CheckFailed, hypervisor.Why(err), "virsh -c "+s.URI+" version"),
		}
	}
	d.mu.Lock()
	d.infos[s.Address] = info
	d.mu.Unlock()
	checks := []planner.Check{
		newCheck(s, "reachable", planner.CheckOK, s.URI, ""),
		newCheck(s, "libvirt", planner.CheckOK, fmt.Sprintf("libvirt %s, %s %s",
			formatVersion(info.LibvirtVersion), info.HypervisorType, formatVersion(info.HypervisorVersion)), ""),
		checkVirtualisation(s, info), checkLockManager(s, info, d.spec.Pools), d.checkClaim(ctx, s, h),
	}
	for i := range d.spec.Pools {
		if idle := d.idlePool(s, d.spec.Pools[i].Path); idle == nil {
			checks = append(checks, d.checkPool(ctx, s, h, &d.spec.Pools[i]))
		}
	}
	checks = append(checks, d.checkObservation(s)...)
	return append(checks, d.checkNetworks(ctx, s, h)...)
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

func (d *checker) checkClaim(ctx context.Context, s *spec.Host, h hypervisor.Host) planner.Check {
	claim, err := h.GetClaim(ctx)
	switch {
	case errors.Is(err, hypervisor.ErrNotFound):
		return newCheck(s, "claim", planner.CheckOK, "unclaimed; apply will claim it", "")
	case err != nil:
		return newCheck(s, "claim", planner.CheckFailed, err.Error(), "")
	case claim.Cluster == d.st.ClusterID:
		return newCheck(s, "claim", planner.CheckOK, "ours", "")
	}
	return newCheck(s, "claim", planner.CheckFailed,
		fmt.Sprintf("belongs to cluster %s, fleet %q", claim.Cluster, claim.Fleet), "novaplan takeover")
}

func (d *checker) checkPool(ctx context.Context, s *spec.Host, h hypervisor.Host, p *spec.Pool) planner.Check {
	name := "pool " + p.Path
	info, err := observe.Peek(ctx, h, hypervisor.Pool{Path: p.Path, Shared: p.Shared})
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
func (d *checker) checkNetworks(ctx context.Context, s *spec.Host, h hypervisor.Host) []planner.Check {
	have, err := h.Networks(ctx)
	if err != nil {
		return []planner.Check{newCheck(s, "networks", planner.CheckFailed, err.Error(), "")}
	}
	var checks []planner.Check
	for i := range d.spec.Networks {
		n := &d.spec.Networks[i]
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
