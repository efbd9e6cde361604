package inplace

import (
	"cmp"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Shelve plans to take an instance off its host. Its disks become images, from which it can return on any host.
func (u *Updater) Shelve(inst *fleet.Instance) {
	if inst.Domain == nil || inst.Domain.Migrating || inst.Domain.Power == observed.PowerIncoming {
		return // The domain must first be restored, or finish migrating.
	}
	u.toShelve = append(u.toShelve, inst)
	if guard.RefuseRescued(u.draft, inst, "be shelved") {
		return
	}
	if guard.IsPausedByIOError(inst) {
		u.reportBadTransition(inst, string(spec.Shelved), "running or stopped")
		return
	}
	if guard.RefuseLocked(u.draft, inst, inst.Want.Locked, "shelve") || u.refuseHalfMigrated(inst) ||
		guard.RefuseUnconfirmed(u.draft, inst, "be shelved") {
		return
	}
	if o := u.given.VerdictOn(inst.Have).Obstacles.To(state.AbilitiesFor(state.Shelve, "", false)...); o != nil {
		refusal := state.Obstacle{Prevents: state.CanShelve, Why: o.Why, Cure: o.Cure}
		u.draft.Fail(plan.Message{Code: plan.CodeTransition, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf("%s %s", inst.Address(), refusal)})
		return
	}
	total, copies := inst.Have.Size.TotalDiskMiB(), u.estimateImagesMiB(inst.Have)
	pool, ok := u.chooseShelfPool(inst, copies)
	if !ok {
		return
	}
	u.wakeForShutdown(inst)
	j := u.draft.Act(inst, state.Shelve, plan.ActShelve, draft.StateReason(spec.Shelved))
	j.Change.Interrupts = inst.Domain.Power == observed.PowerRunning || !inst.IsRunningOrStopped()
	j.Change.Details = []string{
		fmt.Sprintf("its disks become images in %s, at most %s; the disks go to the trash for %s",
			fleet.DescribePool(pool, inst.Host), phrase.RoughBytes(total<<20),
			phrase.Duration(inst.Have.TrashRetention)),
	}
	if total == 0 && inst.Have.IsVolumeBacked() {
		j.Change.Details = nil
	}
	j.Op.Pool, j.From = pool, inst.Host.Ordinal
	u.volumes.Release(inst.Have, j)
	if len(inst.Have.AttachedVolumes()) > 0 {
		j.Change.Details = append(j.Change.Details,
			"its volumes stay as they are, and are attached again when it comes back")
	}
	u.future.Terminate(j.From, j.Occupant)
	u.future.Discard(j.From, pool, shelfMiB(inst, pool, copies))
}

// wakeForShutdown plans to resume a paused or suspended guest, whose memory may hold writes that its disks lack.
func (u *Updater) wakeForShutdown(inst *fleet.Instance) {
	if !inst.IsRunningOrStopped() {
		j := u.draft.Act(inst, state.Resume, plan.ActResume, draft.StateReason(spec.Shelved))
		j.Change.Details = []string{"so that it can shut down"}
	}
}

// estimateImagesMiB estimates the data in the images of an instance from the observed sizes.
func (u *Updater) estimateImagesMiB(in *state.Instance) int64 {
	const mib = 1 << 20
	return min(in.Size.TotalDiskMiB(), u.given.WrittenMiB(in)+(u.given.Observed.Images[in.Image].Bytes+mib-1)/mib)
}

// shelfMiB returns the room that the images of an instance take in a pool, given the data that they hold.
func shelfMiB(inst *fleet.Instance, pool state.Pool, dataMiB int64) int64 {
	if pool.Traits().Thin {
		return dataMiB
	}
	return inst.Have.Size.TotalDiskMiB()
}

// chooseShelfPool returns the pool for the images of an instance. It prefers a shared pool with room, so that nothing
// stays on the host, and falls back to the instance's own.
func (u *Updater) chooseShelfPool(inst *fleet.Instance, imagesMiB int64) (pool state.Pool, ok bool) {
	if inst.Have.IsVolumeBacked() && inst.Have.Size.TotalDiskMiB() == 0 {
		return inst.Have.Pool, true
	}
	at := u.future.Hosts[inst.Host.Ordinal]
	var pools []state.Pool
	for i := range u.given.Spec.Pools {
		if p := &u.given.Spec.Pools[i]; p.Shared && !inst.Have.Pool.Shared {
			pools = append(pools, state.NewPool(*p))
		}
	}
	lacks := ""
	for _, p := range append(pools, inst.Have.Pool) {
		room := at.Pool(p)
		lack := at.Limits.FitsPool(state.Size{DiskMiB: shelfMiB(inst, p, imagesMiB)}, p, room.Room, room.Used())
		if lack == nil {
			return state.Pool{Path: p.Dir(), Shared: p.Shared}, true
		}
		lacks = cmp.Or(lacks, lack.Error())
	}
	u.draft.Fail(plan.Message{Code: plan.CodeNoValidHost, Address: inst.Address(), Source: inst.Source(),
		Summary: fmt.Sprintf("%s can't be shelved: there is no room for images of its disks: %s",
			inst.Address(), lacks),
		Detail: []string{"It stays as it is. Free space there, or add a shared pool to the spec."}})
	return state.Pool{}, false
}
