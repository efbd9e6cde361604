package survey

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/phrase"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

const otherPoolAdvice = "If the pool is lost for good, name another pool in the blocks of the instance and its volumes, " +
	"and run `novaplan apply`."

// isUnreadable reports whether the host of an instance can't get at a pool. A directory with a cure is there, and may
// only refuse writes. The folders of an adopted guest needn't be pools of its host.
func isUnreadable(seen *observed.Host, in *state.Instance, pool state.Pool) bool {
	dir := pool.Dir()
	if problem := seen.PoolProblem(dir); problem != nil {
		return problem.Lost || problem.Cure == "" || !pool.Traits().Files
	}
	has := seen.Inventory.Pools
	return seen.Reachable && in.Found == nil && dir != state.DefaultPool &&
		!slices.ContainsFunc(has, func(p state.PoolInventory) bool { return p.Path == dir }) &&
		!slices.ContainsFunc(has, func(p state.PoolInventory) bool {
			return spec.CanonicalPath(p.Path) == spec.CanonicalPath(dir)
		})
}

// mayLackDisks is a quick test that most instances fail.
func mayLackDisks(seen *observed.Host, in *state.Instance) bool {
	return len(seen.Absent)+len(seen.Idle) > 0 ||
		slices.ContainsFunc(in.Disks, func(d state.Disk) bool { return isUnreadable(seen, in, in.PoolOf(d)) })
}

// isDropped reports whether a disk is a volume that has left the spec.
func isDropped(given *input.Given, d state.Disk) bool {
	return d.IsVolume() && given.Index.Volumes[d.Volume.Address] == nil
}

// findNewPools returns the pools that the spec names for those disks of an instance that can't be copied there.
func findNewPools(given *input.Given, in *state.Instance) state.Recovery {
	seen, want := given.Observed.Hosts[in.Host], given.Index.Instances[in.Address]
	if want == nil || !given.HasLevel(state.LevelRealSize) {
		return state.Recovery{}
	}
	found := state.Recovery{Pools: map[string]state.Pool{}}
	isLost := func(d state.Disk) bool { return isUnreadable(seen, in, in.PoolOf(d)) || seen.Lacks(d.Path) }
	if pool := given.PoolOf(want); pool.Path != "" && !want.Ignores("pool") && (in.Found == nil || want.Pool != "") &&
		!given.KeepsDefaultPool(want.Pool, in.Pool) {
		addOwnDisks(&found, in, pool, isLost, isUnreadable(seen, in, in.Pool))
	}
	for _, d := range in.AttachedVolumes() {
		pool := found.Pool // A dropped volume needs an empty file until it is detached.
		if v := given.Index.Volumes[d.Volume.Address]; v != nil {
			if pool = given.PoolOf(&spec.Instance{Pool: v.Pool}); given.KeepsDefaultPool(v.Pool, d.Volume.Pool) {
				continue
			}
		}
		if pool.Path != "" && spec.CanonicalPath(pool.Dir()) != spec.CanonicalPath(d.Volume.Pool.Dir()) && isLost(d) {
			found.Pools[d.Path] = pool
		}
	}
	if !slices.ContainsFunc(in.BackedUpDisks(), func(d state.NamedDisk) bool { return found.Relocates(d.Disk) }) {
		return state.Recovery{}
	}
	return found
}

// addOwnDisks adds an instance's own disks if none that holds data is intact, since they share one pool. Only those of
// an adopted guest go one by one.
func addOwnDisks(r *state.Recovery, in *state.Instance, to state.Pool, isLost func(state.Disk) bool, isPoolLost bool) {
	outside, some, all := in.DisksOutside(to), isPoolLost, true
	for _, d := range in.BackedUpDisks() {
		if slices.Contains(outside, d.Index) {
			some, all = some || isLost(d.Disk), all && isLost(d.Disk)
		}
	}
	if some && all {
		r.Pool = to
	}
	for _, i := range outside {
		if d := in.Disks[i]; in.Found == nil && some && all || in.Found != nil && isLost(d) {
			r.Pools[d.Path] = to
		}
	}
}

// refuseLostPool refuses a restore or rebuild after which a disk would be in a pool that its host can't get at.
func (l *Locator) refuseLostPool(inst *fleet.Instance, ask *plan.Ask, loss Loss) bool {
	if ask == nil || ask.Action != plan.AskRestore && ask.Action != plan.AskRebuild {
		return false
	}
	seen := inst.Host.Observed
	for _, d := range inst.Have.BackedUpDisks() {
		if pool := cmp.Or(loss.leaving.Pools[d.Path], inst.Have.PoolOf(d.Disk)); isUnreadable(seen, inst.Have, pool) {
			l.draft.Fail(plan.Message{Code: plan.CodePoolIdle, Address: inst.Address(), Source: inst.Source(), Blocks: true,
				Summary: fmt.Sprintf("%s can't %s: %s belongs in pool %s, which %s can't use",
					inst.Address(), ask.Action, d.Name, pool.Dir(), inst.Host.Name()),
				Detail: []string{"If it can be mended or mounted, do that: the data may be intact.", otherPoolAdvice}})
			return true
		}
	}
	return false
}

// markNewPools has a recovery put the lost disks into the pools that their blocks name.
func (l Loss) markNewPools(j *draft.Job) {
	if !l.leaving.LeavesPool() {
		return
	}
	j.Op.Recovery.Pools, j.Op.Recovery.Pool = l.leaving.Pools, l.leaving.Pool
	for _, d := range l.Disks {
		if pool, ok := l.leaving.Pools[d.Path]; ok {
			j.Change.Details = append(j.Change.Details, fmt.Sprintf("%s goes into %s; its disk in %s can't be read, and "+
				"stays in the trash until you purge it", d.Name, pool.Dir(), l.in.PoolOf(d.Disk).Dir()))
		}
	}
}

// warnLostPools reports what the record still has in a lost pool whose block is gone.
func warnLostPools(given *input.Given, out *draft.Draft) {
	if len(given.Options.Asks) > 0 || given.IsTenant() {
		return
	}
	disks := map[string]int{}
	for _, trash := range given.State.Trash.All() {
		if trash.PoolLost && trash.Purged == nil && given.PoolAddress(trash.Pool) == "" {
			disks[trash.Pool.Dir()]++
		}
	}
	for _, pool := range slices.Sorted(maps.Keys(disks)) {
		m := plan.Message{Code: plan.CodePoolIdle,
			Summary: fmt.Sprintf("the trash keeps %s in %s, in case that pool comes back",
				phrase.Count(disks[pool], "disk", "disks"), pool),
			Detail: []string{"If it is lost for good:"}}
		for _, s := range given.State.Snapshots.All() {
			switch {
			case !given.Owns(s.Address) || slices.Contains(out.Discard, s.Address),
				!slices.ContainsFunc(s.AllParts(), func(p state.SnapshotPart) bool { return p.Pool.Dir() == pool }):
			case s.Asked || s.BackupOf != "":
				m.Detail = append(m.Detail, "  "+advise.Command("snapshot -discard %s", s.Address))
			default:
				m.Detail = append(m.Detail, fmt.Sprintf("  remove the block of %s, and apply", s.Address))
			}
		}
		m.Detail = append(m.Detail, "  "+advise.Command("trash purge -pool %s", pool))
		out.Warn(m)
	}
}
