package volume

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// ownPoolChange returns the pool that an instance's own disks are to move to. The only pool of a spec is the default
// for new disks, but an adopted guest's disks move only if its block says so.
func (l *Ledger) ownPoolChange(inst *fleet.Instance) (state.Pool, bool) {
	pool, have := l.given.PoolOf(inst.Want), inst.Have
	switch {
	case pool.Path == "", have.Found == nil && pool.Path == have.Pool.Path, have.Found != nil && inst.Want.Pool == "",
		inst.Want.Ignores("pool"), l.given.KeepsDefaultPool(inst.Want.Pool, have.Pool):
		return pool, false
	case have.Found == nil:
		return pool, !isSamePool(pool, have.Pool)
	}
	return pool, len(have.DisksOutside(pool)) > 0
}

// moveOwnDisks moves an instance's own disks if its block names another pool. It stays on its host, unless a migration
// is planned anyway, which comes first.
func (l *Ledger) moveOwnDisks(inst *fleet.Instance) {
	pool, changed := l.ownPoolChange(inst)
	if !changed || l.holds.Has(inst.Address()) {
		return
	}
	have, h := inst.Have, l.futureHost(inst)
	edit := plan.AttributeChange{Name: "pool", Old: have.Pool.Dir(), New: pool.Path}
	if outside := have.DisksOutside(pool); len(outside) > 0 {
		edit.Old = have.PoolOf(have.Disks[outside[0]]).Dir()
	}
	mib := have.MiBOutside(pool)
	if inst.Resize != nil {
		mib = max(mib, inst.Resize.Size.TotalDiskMiB())
	}
	refusal := plan.Message{Code: plan.CodeUnsupported, Address: inst.Address(), Source: inst.Source()}
	if guard.RefuseLocked(l.draft, inst, inst.Want.Locked, fmt.Sprintf("pool %s -> %s", edit.Old, edit.New)) ||
		!l.checkMovable(inst, "") || !l.checkRoom(refusal, have.Pool, pool, h, mib, min(mib, l.given.WrittenMiB(have))) {
		return
	}
	j := l.draft.Act(inst, state.MoveDisks, plan.ActMoveDisks, poolReason(inst.Source()))
	j.Op.Pool, j.Change.From = pool, h.Address()
	j.Change.Attributes = []plan.AttributeChange{edit}
	j.Change.Details = []string{"no interruption; the old disks stay in the trash for " +
		phrase.Duration(have.TrashRetention)}
	l.future.Hold(h.Ordinal, pool, mib)
}

// poolObstacle returns the obstacle to fully copying an instance's volume, or else its own disks, or nil.
func (l *Ledger) poolObstacle(inst *fleet.Instance, volume string) *state.Obstacle {
	v := l.given.VerdictOn(inst.Have)
	if volume != "" {
		v.Obstacles = nil
		for _, d := range inst.Have.AttachedVolumes() {
			if string(d.Volume.Address) == volume {
				v.Obstacles = v.Volumes[d.Path]
			}
		}
	}
	// The same plan may start the guest first.
	running := inst.Domain != nil && inst.Domain.Power.Active() || inst.Want.State != spec.Stopped
	return v.Obstacles.To(state.AbilitiesFor(state.MoveDisks, "", running)...)
}

// checkMovable reports whether a volume of an instance, or else its own disks, can change pools in this plan. It adds
// an error if not.
func (l *Ledger) checkMovable(inst *fleet.Instance, volume string) bool {
	what, why := volume, ""
	keeps := inst.Have.Kept != nil || inst.Resize != nil && inst.Want.KeepsOld()
	if volume == "" {
		what = "its disks"
	}
	switch o := l.poolObstacle(inst, volume); {
	case inst.Want.State == spec.Suspended, inst.Domain != nil && inst.Domain.Power == observed.PowerSaved &&
		inst.Want.State != spec.Running && inst.Want.State != "":
		why = `it is to be suspended; apply state = "running" first`
	case inst.Want.State == spec.Rescued:
		why = `it is to be rescued; apply state = "running" first`
	case inst.Have.KeptSource() != nil && volume == "":
		why = "confirm or revert its migration first"
	case keeps && volume == "":
		why = "confirm or revert its resize first"
	case o != nil && o.Prevents == state.CanMirror:
		why = "it " + o.String() + `; all of it moves once you have applied state = "stopped"`
	case o != nil:
		why = "it " + o.String()
	default:
		return true
	}
	l.draft.Fail(plan.Message{Code: plan.CodeTransition, Address: inst.Address(), Source: inst.Source(),
		Summary: fmt.Sprintf("%s can't have %s moved to another pool now: %s", inst.Address(), what, why)})
	return false
}
