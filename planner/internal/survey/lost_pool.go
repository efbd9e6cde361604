package survey

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/input"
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

// isToBeReplaced reports whether a requested restore or rebuild replaces a disk, so that its data needn't be copied.
func isToBeReplaced(given *input.Given, in *state.Instance, d state.Disk) bool {
	ask := given.AskFor(in.Address)
	if ask == nil || ask.Action != plan.AskRestore {
		return ask != nil && ask.Action == plan.AskRebuild && d.Role == "root"
	}
	source, _ := given.State.Backups.Get(ask.Name)
	if ask.Snapshot != "" {
		if s, _ := given.State.SnapshotIn(in.Address.Tenant(), ask.Snapshot); s != nil {
			source = s.AsBackup()
		}
	} else if all := given.BackupsOf(in); source == nil && len(all) > 0 {
		source = all[0]
	}
	if source == nil {
		return false
	}
	pairs, _ := source.Replacements(in, ask.Disk) // The restore reports the error.
	return slices.ContainsFunc(pairs, func(p state.Replacement) bool { return p.To.Path == d.Path })
}

// findNewPools returns the pools that the spec names for those disks of an instance that can't be copied there, or
// that are to be replaced while their own pool is faulty.
func findNewPools(given *input.Given, in *state.Instance, seen *observed.Host) state.Recovery {
	return choosePools(given, in, isUnreadable(seen, in, in.Pool), func(d state.Disk) bool {
		return isUnreadable(seen, in, in.PoolOf(d)) || seen.Lacks(d.Path) ||
			seen.PoolProblem(in.PoolOf(d).Dir()) != nil && isToBeReplaced(given, in, d)
	})
}

// FindPoolsElsewhere is findNewPools for an instance on a fenced host, or returns nil. Its shared disks are lost if
// no host that answers can use them.
func FindPoolsElsewhere(given *input.Given, hosts *fleet.Hosts, in *state.Instance) *state.Recovery {
	isLost := func(d state.Disk) bool { return isLostToAll(hosts, in, d) }
	if found := choosePools(given, in, isLost(state.Disk{}), isLost); found.LeavesPool() {
		return &found
	}
	return nil
}

func isLostToAll(hosts *fleet.Hosts, in *state.Instance, d state.Disk) (isLost bool) {
	pool := in.PoolOf(d)
	if !pool.Shared {
		return false
	}
	for _, h := range hosts.All {
		if !h.Reachable || h.Mode() == spec.ModeFenced {
			continue
		}
		seen := h.Observed
		if isLost = seen.PoolProblem(pool.Dir()) != nil || isUnreadable(seen, in, pool) || seen.Lacks(d.Path); !isLost {
			break
		}
	}
	return isLost
}

// WarnUnusableDisks warns if no other host can use a shared disk of an instance on a fenced host. It reports whether
// the spec names another pool already, so that the instance waits for a restore and isn't evacuated.
func WarnUnusableDisks(given *input.Given, hosts *fleet.Hosts, out *draft.Draft, inst *fleet.Instance) (waits bool) {
	in, disks := inst.Have, inst.Have.BackedUpDisks()
	i := slices.IndexFunc(disks, func(d state.NamedDisk) bool { return isLostToAll(hosts, in, d.Disk) })
	if i < 0 {
		return false
	}
	advice := otherPoolAdvice
	if waits = FindPoolsElsewhere(given, hosts, in) != nil; len(given.BackupsOf(in)) == 0 {
		advice = "If the data is lost, remove its block and apply: there is no backup."
	} else if waits {
		advice = guard.AdviseRestoreElsewhere(inst,
			"If the data is lost, "+advise.Command("restore %s", in.Address)+" brings back a backup.")
	}
	out.WarnUnreached(plan.Message{Code: plan.CodePoolIdle, Address: in.Address, Source: inst.Source(),
		Summary: fmt.Sprintf("%s can't be evacuated: no host that answers can use its disk %s in %s",
			in.Address, disks[i].Name, in.PoolOf(disks[i].Disk).Dir()),
		Detail: []string{"If that pool can be mended or mounted, do so and apply again.", advice}})
	return waits
}

// choosePools returns the pools that the spec names for the unusable disks of an instance, and for those that are to
// be replaced in a pool that has left the spec.
func choosePools(
	given *input.Given, in *state.Instance, isPoolLost bool, isUnusable func(state.Disk) bool,
) state.Recovery {
	want := given.Index.Instances[in.Address]
	if want == nil {
		return state.Recovery{}
	}
	found := state.Recovery{Pools: map[string]state.Pool{}}
	isLost := func(d state.Disk) bool {
		pool := in.PoolOf(d)
		return isUnusable(d) ||
			!d.Found && pool.Dir() != state.DefaultPool && given.PoolAddress(pool) == "" && isToBeReplaced(given, in, d)
	}
	if pool := given.PoolOf(want); pool.Path != "" && !want.Ignores("pool") && (in.Found == nil || want.Pool != "") &&
		!given.KeepsDefaultPool(want.Pool, in.Pool) {
		addOwnDisks(&found, in, pool, isLost, isPoolLost)
	}
	for _, d := range in.AttachedVolumes() {
		pool := found.Pool // A dropped volume needs an empty file until it is detached.
		if v := given.Index.Volumes[d.Volume.Address]; v != nil {
			if pool = given.PoolOfVolume(v); given.KeepsDefaultPool(v.Pool, d.Volume.Pool) {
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
	j.Change.Details = append(j.Change.Details, DescribeNewPools(l.in, &l.leaving)...)
}

// DescribeNewPools returns a line of the plan for each data disk that a recovery, which may be nil, relocates.
func DescribeNewPools(in *state.Instance, r *state.Recovery) (lines []string) {
	for _, d := range in.BackedUpDisks() {
		if r.Relocates(d.Disk) {
			lines = append(lines, fmt.Sprintf("%s goes into %s; its disk in %s stays in the trash until you purge it",
				d.Name, r.Pools[d.Path].Dir(), in.PoolOf(d.Disk).Dir()))
		}
	}
	return lines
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
			case s.Asked || s.ScheduledFor != "":
				m.Detail = append(m.Detail, "  "+advise.Command("snapshot delete %s", s.Address))
			default:
				m.Detail = append(m.Detail, fmt.Sprintf("  remove the block of %s, and apply", s.Address))
			}
		}
		m.Detail = append(m.Detail, "  "+advise.Command("trash delete -pool %s", pool))
		out.WarnUnreached(m)
	}
}
