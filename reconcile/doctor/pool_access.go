package doctor

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/distro"
	"github.com/novaplan/novaplan/spec"
)

// checkPoolAccess writes a test file to each pool whose storage is there, unless another cluster owns the host.
func (c *checker) checkPoolAccess(ctx context.Context, s *spec.Host) []planner.Check {
	h, err := c.hosts.Connect(ctx, s)
	writer, ok := h.(hypervisor.PoolChecker)
	seen := c.Observed.Hosts[s.Address]
	if err != nil || !ok || seen == nil || seen.Inventory.Verdict != "" || c.isForeign(s) {
		return nil
	}
	var checks []planner.Check
	for _, p := range seen.Inventory.Pools {
		if idle := c.idlePool(s, p.Path); idle != nil && idle.Why != "" {
			continue
		}
		if !spec.PoolTypeAt(p.Path).Traits().Arbitrates { // Other hosts are checked at once, and may see the same group.
			continue
		}
		if c.Observed.CephSpace[p.Path].IsFull() { // The write would hang, and checkPool says why.
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, hypervisor.Allow(h, 4*c.Timeout))
		access, err := writer.CheckPool(ctx, hypervisor.Pool{Path: p.Path})
		cancel()
		if !errors.Is(err, hypervisor.ErrNotFound) {
			checks = append(checks, c.judgePoolAccess(s, p.Path, access, err))
		}
	}
	return checks
}

func (c *checker) judgePoolAccess(s *spec.Host, dir string, access hypervisor.PoolAccess, err error) planner.Check {
	name, advice := "writing to "+dir, c.advice(s)
	refusal, refused := errors.AsType[*hypervisor.PoolError](err)
	switch {
	case refused && access.Squashed && refusal.Fault == hypervisor.PoolClosedToQEMU:
		return newCheck(s, name, planner.CheckFailed,
			fmt.Sprintf("root is squashed, and %s: %v", refusal.Fault, refusal.Err), advice.ExportPool())
	case refused:
		return newCheck(s, name, planner.CheckFailed, fmt.Sprintf("%s: %v", refusal.Fault, refusal.Err),
			advice.MendPool(dir, refusal.Fault))
	case errors.Is(err, hypervisor.ErrNoSpace) && !spec.PoolTypeAt(dir).Traits().Files:
		return newCheck(s, name, planner.CheckFailed, "no space left", distro.ShowSpace(dir))
	case errors.Is(err, hypervisor.ErrNoSpace):
		return newCheck(s, name, planner.CheckFailed, "no space left",
			"free blocks or inodes; see df -h --output=avail,iavail "+advise.Quote(dir))
	case err != nil:
		return c.unlessUnanswered(err, newCheck(s, name, planner.CheckFailed, err.Error(), ""))
	case access.Exposed:
		return newCheck(s, name, planner.CheckWarning, "root is squashed and the folder is open to all, so QEMU gets "+
			"disks that every user of a host can read and write", advice.ExportPool())
	case access.Squashed:
		return newCheck(s, name, planner.CheckOK, "root is squashed; libvirt and QEMU can write", "")
	}
	return newCheck(s, name, planner.CheckOK, "libvirt and QEMU can write", "")
}

// checkPoolUsers reports the hosts that run QEMU as another user than most hosts that share a pool with them.
func (c *checker) checkPoolUsers() []planner.Check {
	var checks []planner.Check
	for i := range c.Spec.Pools {
		p := &c.Spec.Pools[i]
		if !p.Traits().Files {
			continue
		}
		hosts := c.hostsSharing(p)
		usual := c.hostWithUsualUser(hosts)
		for _, s := range hosts {
			has, wanted := c.info(s).System.QEMUUser, c.info(usual).System.QEMUUser
			if has.UID == wanted.UID {
				continue
			}
			check := newCheck(s, "users of "+p.Path, planner.CheckWarning,
				fmt.Sprintf("QEMU runs as user %d here and as user %d on %s: unless the export has all_squash, each "+
					"locks the other out of disks and images, and moves fail", has.UID, wanted.UID, usual.Name),
				fmt.Sprintf(
					"with its guests stopped: getent passwd %[1]d || useradd -r -u %[1]d -g kvm qemu%[1]d; %[2]s",
					wanted.UID, c.advice(s).SetQEMU(fmt.Sprintf(`user = "+%d"`, wanted.UID))))
			checks = append(checks, check)
		}
	}
	return checks
}

// hostsSharing returns the hosts that have a shared pool, and whose QEMU's user is known.
func (c *checker) hostsSharing(p *spec.Pool) (hosts []*spec.Host) {
	for i := range c.Spec.Hosts {
		s := &c.Spec.Hosts[i]
		if seen := c.Observed.Hosts[s.Address]; p.Shared && seen != nil && c.info(s).System.QEMUUser != nil &&
			slices.ContainsFunc(seen.Inventory.Pools, func(has state.PoolInventory) bool {
				return has.Path == p.Path
			}) {
			hosts = append(hosts, s)
		}
	}
	return hosts
}

// hostWithUsualUser returns a host with the most common QEMU user. Root doesn't count, so that it is never advised.
func (c *checker) hostWithUsualUser(hosts []*spec.Host) (usual *spec.Host) {
	counts, most := map[int]int{}, -1
	for _, s := range hosts {
		uid := c.info(s).System.QEMUUser.UID
		if uid != 0 {
			counts[uid]++
		}
		if counts[uid] > most {
			usual, most = s, counts[uid]
		}
	}
	return usual
}
