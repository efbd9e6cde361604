package simulation

import (
	"cmp"
	"path"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// folderPools returns the paths of the directory pools in the spec. Backups go to sharedFolder.
func (s *simulation) folderPools() (paths []string) {
	for _, p := range s.workload.spec().Pools {
		if isFile(p.Path + "/disk") {
			paths = append(paths, p.Path)
		}
	}
	return paths
}

// injectHang sometimes makes a directory pool hang on one host, the share on all hosts, or a host's storage driver.
func (s *simulation) injectHang() {
	name, lasts := hostName(s.random.IntN(hostCount)), s.randomDuration(10*time.Second, 5*time.Minute)
	switch n, paths := s.random.IntN(400), s.folderPools(); {
	case n < 8 && len(paths) > 0:
		s.hangPool(name, pick(s, paths), lasts)
	case n < 9:
		for i := range hostCount {
			s.hangPool(hostName(i), sharedFolder, lasts)
		}
	case n < 11:
		s.counts.Faults++
		s.counts.Hangs++
		s.log("the storage driver of %s hangs for %s", name, lasts)
		s.world.SetStorageHung(name, true)
		s.schedule(lasts, func() { s.world.SetStorageHung(name, false) })
	}
}

func (s *simulation) hangPool(host, at string, d time.Duration) {
	s.counts.Faults++
	s.counts.Hangs++
	s.log("%s hangs on %s for %s", at, host, d)
	s.world.SetPoolHung(host, at, true)
	s.schedule(d, func() { s.world.SetPoolHung(host, at, false) })
}

// injectPoolTrouble sometimes fills the local pools of a host or the share, or unmounts the share on one host. Guests
// that write to a full pool are paused by their host.
func (s *simulation) injectPoolTrouble() {
	host, lasts := hostName(s.random.IntN(hostCount)), s.randomDuration(10*time.Second, 4*time.Minute)
	switch n := s.random.IntN(200); {
	case !s.hasPoolTrouble:
	case n < 4:
		at := pick(s, []string{"", "", sharedFolder})
		s.count(fullPools)
		s.log("%s is full on %s for %s", cmp.Or(at, "each local pool"), host, lasts)
		if s.world.SetPoolFull(host, at, true); n < 2 {
			s.world.StallGuests(host)
		}
		s.schedule(lasts, func() { s.world.SetPoolFull(host, at, false) })
	case n < 7:
		s.count(unmountedPools)
		s.log("%s isn't mounted on %s for %s", sharedFolder, host, lasts)
		s.world.SetPoolUnmounted(host, sharedFolder, true)
		s.schedule(lasts, func() { s.world.SetPoolUnmounted(host, sharedFolder, false) })
	}
}

// mendPools ends all trouble with the pools of a host.
func (s *simulation) mendPools(host string) {
	s.world.SetStorageHung(host, false)
	s.world.SetPoolFull(host, "", false)
	s.world.SetPoolFull(host, sharedFolder, false)
	s.world.SetPoolUnmounted(host, sharedFolder, false)
	for _, at := range append(s.folderPools(), sharedFolder) {
		s.world.SetPoolHung(host, at, false)
	}
}

// hangPoolsBeside makes a pool hang on the host of every other guest, one in which that guest has no disk. It returns
// the paths by host.
func (s *simulation) hangPoolsBeside(guests []sim.DomainTruth) map[string]string {
	hung := map[string]string{}
	for i := 0; i < len(guests); i += 2 {
		d := guests[i]
		others := slices.DeleteFunc(s.folderPools(), func(at string) bool {
			return slices.ContainsFunc(d.Disks, func(disk string) bool { return path.Dir(disk) == at })
		})
		if len(others) > 0 {
			hung[d.Host] = pick(s, others)
			s.hangPool(d.Host, hung[d.Host], time.Hour)
		}
	}
	return hung
}

// checkHungPools checks that hosts with a hanging pool are up, and that an item names each pool.
func (s *simulation) checkHungPools(c *reconcile.Controller, hung map[string]string) {
	st, seen := c.State(), c.LastObservation()
	items := attention.Find(attention.Input{State: st, Now: time.Now(), Seen: seen}).Items
	for host, at := range hung {
		a := hostAddress(host)
		if o := seen.Hosts[a]; o == nil || !o.Reachable || st.HostFencing(a).Stage != state.HostUp {
			s.stuckf("I6: %s isn't taken to be up, although only its pool %s hangs", host, at)
		}
		key := attention.Key{Kind: attention.StorageMissing, Subject: string(a), Detail: at}
		if !slices.ContainsFunc(items, func(item *attention.Item) bool { return item.Key == key }) {
			s.stuckf("I6: pool %s has hung on %s for %s, and nothing names it", at, host, repairDeadline)
		}
	}
}
