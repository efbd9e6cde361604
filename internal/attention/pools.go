package attention

import (
	"fmt"
	"path"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// addPools judges each local pool of each host, and each shared pool once.
func (f *finder) addPools() {
	whole, shared, trash := f.State.Whole(), map[string]observed.Space{}, map[[2]string]bool{}
	pools := f.State.PoolsInUse()
	for _, p := range whole.Pools {
		pools = append(pools, state.NewPool(p))
	}
	pools = slices.DeleteFunc(pools, func(p state.Pool) bool { return !p.Shared })
	for _, t := range f.State.Trash.All() {
		for _, d := range t.Disks {
			trash[[2]string{string(t.Host), path.Dir(d.Path)}], trash[[2]string{"", path.Dir(d.Path)}] = true, true
		}
	}
	for i := range whole.Hosts {
		h := &whole.Hosts[i]
		o := f.Seen.Hosts[h.Address]
		if o == nil || !o.Reachable || o.Revision == 0 && !f.IsFresh {
			f.leaveUndecided(h.Address, PoolFull, PoolFilling, StorageMissing)
			continue
		}
		f.addMissingStorage(h, o)
		for _, p := range o.Inventory.Pools {
			space, list := f.Seen.SpaceOf(o, p.Path), ""
			if slices.ContainsFunc(pools, func(s state.Pool) bool { return s.Dir() == p.Path }) {
				if least := shared[p.Path]; least.SizeMiB == 0 || space.SizeMiB > 0 && space.FreeMiB < least.FreeMiB {
					shared[p.Path] = space
				}
				continue
			}
			if trash[[2]string{string(h.Address), p.Path}] {
				list = advise.Command("trash list -host %s", h.Name)
			}
			f.addPool(keyOf(PoolFull, h.Address, p.Path), h.Address, p.Path, space, list)
		}
	}
	for _, p := range pools {
		list := ""
		if trash[[2]string{"", p.Dir()}] {
			list = "`novaplan trash list`"
		}
		f.addPool(keyOf(PoolFull, "pool "+p.Dir(), ""), "", p.Dir(), shared[p.Dir()], list)
	}
	for dir := range f.State.PoolIdentities.All() {
		if id := f.State.IdentityOf(whole, dir); id != nil && !id.Binds() {
			f.add(keyOf(StorageMissing, "pool "+dir, ""), id.DescribeDissent(), state.AdviseDissent).Severity = warning
		}
	}
}

// PausedPools has the pools with a disk of a guest that an I/O error has paused, by host and path. The host of a shared
// pool is "".
type PausedPools map[[2]string]bool

// FindPausedPools looks for such guests on the hosts that answer.
func FindPausedPools(st state.State, seen *observed.Fleet) PausedPools {
	all := PausedPools{}
	for host, o := range seen.Hosts {
		for i := 0; o.Reachable && i < len(o.Domains); i++ {
			if d := &o.Domains[i]; d.Power == observed.PowerPaused && d.PauseReason == observed.PausedByIOError {
				all.addGuest(st, host, d)
			}
		}
	}
	return all
}

func (all PausedPools) addGuest(st state.State, host spec.Address, d *observed.Domain) {
	in, ok := st.Instances.Get(string(d.Address))
	for i := 0; ok && in.UUID == d.UUID && i < len(in.Disks); i++ {
		switch pool := in.PoolOf(in.Disks[i]); {
		case in.Disks[i].CDROM, in.Disks[i].Role == "config":
		case pool.Shared:
			all[[2]string{"", pool.Dir()}] = true
		default:
			all[[2]string{string(host), pool.Dir()}] = true
		}
	}
}

// scarceMiB is so little room that its lack explains an I/O error. libvirt doesn't say which error has paused a guest.
const scarceMiB = 256

// Judge returns PoolFull, PoolFilling or "" for a pool of a host.
func (all PausedPools) Judge(host spec.Address, dir string, space observed.Space) Kind {
	hasPaused := all[[2]string{string(host), dir}] || all[[2]string{"", dir}]
	switch {
	case !spec.PoolTypeAt(dir).Traits().Thin: // Its disks have all their room already.
	case space.IsFull(), hasPaused && space.SizeMiB > 0 && space.FreeMiB <= scarceMiB:
		return PoolFull
	}
	if space.IsFilling() {
		return PoolFilling
	}
	return ""
}

// addPool judges one pool. listTrash is "" if that has no trash. An item ends only well below its threshold, so that a
// pool which hovers there is notified once.
func (f *finder) addPool(full Key, host spec.Address, dir string, space observed.Space, listTrash string) {
	filling, name, remedy := Key{PoolFilling, full.Subject, full.Detail}, "it", space.Remedy(dir)
	if full.Detail != "" {
		name = "pool " + dir
	}
	if listTrash != "" && !(space.IsFull() && spec.PoolTypeAt(dir).Traits().Networked) { // libvirt can't delete there.
		remedy += "; " + listTrash + " lists what could be purged"
	}
	if space.FreeMiB*100 <= space.SizeMiB*12 {
		f.undecided[filling], f.undecided[full] = true, space.FreeMiB*100 <= space.SizeMiB*2
	}
	switch f.paused.Judge(host, dir, space) {
	case PoolFull:
		f.add(full, fmt.Sprintf("%s is full (%s), so guests that write to it stand still", name, space), remedy)
	case PoolFilling:
		percent := 100 * (space.SizeMiB - space.FreeMiB) / space.SizeMiB
		f.add(filling, fmt.Sprintf("%s is %d%% full (%s)", name, percent, space), remedy)
	}
}

// describeWriteObstacle is Observed.WriteObstacle, but also knows of the small pool that has paused a guest.
func (f *finder) describeWriteObstacle(in *state.Instance) string {
	obstacle := f.Seen.WriteObstacle(f.State, in)
	for i := 0; obstacle == "" && len(f.paused) > 0 && i < len(in.Disks); i++ {
		dir := in.PoolOf(in.Disks[i]).Dir()
		if f.paused.Judge(in.Host, dir, f.Seen.SpaceOf(f.Seen.Hosts[in.Host], dir)) == PoolFull {
			obstacle = "pool " + dir + " is full"
		}
	}
	return obstacle
}

const adviseDoctor = "`novaplan doctor` says how to mend it"

func (f *finder) addMissingStorage(h *spec.Host, o *observed.Host) {
	if o.Gaps.NoStorage {
		f.leaveUndecided(h.Address, StorageMissing)
		f.add(keyOf(StorageMissing, h.Address, ""), "libvirt's storage driver doesn't answer", adviseDoctor)
	}
	for _, p := range o.Idle {
		if p.Why == "" {
			continue
		}
		item := f.add(keyOf(StorageMissing, h.Address, p.Path), "pool "+p.Path+" "+p.Clause(), adviseDoctor)
		if f.State.CephClientOf(h.Address, p.Path).Blocked {
			item.Problem = "it is blocklisted in pool " + p.Path
			item.Remedy = "`novaplan apply` lets it in again, once it isn't fenced and no guest in Ceph is active there"
		} else if p.Why == observed.OtherStorage {
			item.Remedy = p.Cure
		} else if p.Cure == "" {
			item.Remedy = "mount the storage on the host; `novaplan doctor` checks it"
		}
		if !o.UsesPool(p.Path) {
			item.Severity = warning
		}
	}
}
