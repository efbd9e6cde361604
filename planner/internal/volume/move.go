package volume

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Carried returns the local volumes that a migration of an instance would take along.
func (l *Ledger) Carried(in *state.Instance) (carried []placement.Volume) {
	for i := range in.Disks {
		if !in.Disks[i].IsVolume() {
			continue
		}
		v := l.entries[in.Disks[i].Volume.Address]
		if v != nil && v.have != nil && v.have.Instance == in.Address && !v.have.Pool.Shared {
			carried = append(carried, placement.Volume{Address: v.have.Address, Pool: v.have.Pool, MiB: v.have.MiB()})
		}
	}
	return carried
}

// MoveNeeds is Needs for an instance that leaves a working host. Its local volumes there need room on the next one.
func (l *Ledger) MoveNeeds(want *spec.Instance, have *state.Instance) []placement.Volume {
	return append(slices.DeleteFunc(l.Needs(want), func(v placement.Volume) bool { return v.Host == have.Host }),
		l.Carried(have)...)
}

// futureHost returns the host that an instance is on once its jobs are done.
func (l *Ledger) futureHost(inst *fleet.Instance) *fleet.Host {
	if at := l.future.Places(inst.Address()); len(at) > 0 {
		return l.hosts.All[at[len(at)-1]]
	}
	return inst.Host
}

func isSamePool(a, b state.Pool) bool {
	return spec.CanonicalPath(a.Dir()) == spec.CanonicalPath(b.Dir())
}

// changesPool reports whether an existing volume is wanted in another pool.
func (l *Ledger) changesPool(v *entry) bool {
	return v.want != nil && v.have != nil && !v.busy && !isSamePool(l.wantedPool(v), v.have.Pool)
}

// checkRoom reports whether a pool of h has room for disks that move there, and adds an error if not. mib is their
// virtual size.
func (l *Ledger) checkRoom(m plan.Message, from, pool state.Pool, h *fleet.Host, mib, writtenMiB int64) bool {
	at := l.future.Hosts[h.Ordinal]
	p := at.Pool(pool)
	reason := fmt.Sprintf("it takes %d MiB, and %s has %d left there%s",
		mib, h.Name(), max(0, p.AllowedMiB-p.Used()), p.Room.Advice())
	switch {
	case at.Barred[pool.Dir()] != "":
		reason = fmt.Sprintf("on %s that pool %s", h.Name(), at.Barred[pool.Dir()])
	case p.Room.SizeMiB == 0:
		reason = h.Name() + " doesn't have that pool"
	case writtenMiB > p.UnwrittenMiB():
		reason = fmt.Sprintf("it holds %d MiB, and %s has %d left there", writtenMiB, h.Name(), p.UnwrittenMiB())
	case l.hasRoom(h, pool, mib, newFile):
		return true
	}
	m.Summary = fmt.Sprintf("%s can't move to %s: %s", m.Address, pool.Dir(), reason)
	if !isSamePool(from, pool) {
		m.Detail = guard.KeepPoolAdvice(l.given, from)
	}
	l.draft.Fail(m)
	return false
}

// move plans to bring a volume into its wanted pool on h, and reports whether it could. instance is the volume's
// instance on h, or "" if it is detached.
func (l *Ledger) move(v *entry, instance spec.Address, h *fleet.Host, reason state.Reason) bool {
	next := *v.have
	next.Host, next.Pool = h.Address(), l.wantedPool(v)
	op := state.Operation{
		Action: state.MoveDisks, Instance: instance, From: h.Address(), Pool: next.Pool, Volume: v.have, Reason: reason,
	}
	if instance == "" {
		op.From, op.To = l.AccessHost(v.have).Address(), h.Address()
	}
	refusal := plan.Message{Code: plan.CodeVolume, Address: v.want.Address, Source: v.want.Source}
	if !l.checkRoom(refusal, v.have.Pool, next.Pool, h, next.MiB(), l.writtenMiB(v.have)) {
		return false
	}
	if l.draft.Claims[h] != nil {
		v.wait = append(v.wait, l.draft.Claims[h])
	}
	j := l.addJob(v, op, plan.ActMoveDisks, fmt.Sprintf("%s is copied to %s; its old file stays in the trash for %s",
		next.Address, next.Pool.Dir(), phrase.Duration(next.TrashRetention)))
	if op.To == op.From {
		j.Change.To = ""
	}
	l.future.Hold(h.Ordinal, next.Pool, next.MiB())
	v.have = &next
	return true
}

// writtenMiB returns the space that a volume was observed to take, or 0.
func (l *Ledger) writtenMiB(v *state.Volume) int64 {
	return min(l.given.HeldMiB(state.HostedDisk{Host: v.Host, Pool: v.Pool, Disk: v.DiskFor(nil)}), v.MiB())
}

func poolReason(source spec.Source) state.Reason {
	return state.Reason{Code: plan.ReasonPoolChanged, Message: "pool changed" + draft.At(source)}
}

// moveAttached moves a volume of an existing instance to its wanted pool.
func (l *Ledger) moveAttached(inst *fleet.Instance, v *entry) {
	if what := "to move " + string(v.want.Address); l.changesPool(v) &&
		!guard.RefuseLocked(l.draft, inst, inst.Want.Locked, what) && l.checkMovable(inst, string(v.want.Address)) {
		l.move(v, inst.Address(), l.futureHost(inst), poolReason(v.want.Source))
	}
}

// fetch moves a volume that no instance has into its wanted pool and within reach of h. It reports whether it is there.
func (l *Ledger) fetch(v *entry, h *fleet.Host, wantedBy spec.Address) bool {
	switch {
	case v.have == nil:
	case l.changesPool(v) && l.AccessHost(v.have) != nil:
		return l.move(v, "", h, poolReason(v.want.Source))
	case !v.have.Pool.Shared && v.have.Host != h.Address():
		return l.move(v, "", h, state.Reason{
			Code: plan.ReasonVolume, Message: fmt.Sprintf("%s is to have it on %s", wantedBy, h.Name()),
		})
	}
	return true
}

// moveUnattached moves a volume that no instance has to its wanted pool, and off a draining host.
func (l *Ledger) moveUnattached(v *entry) {
	from, pool := l.AccessHost(v.have), l.wantedPool(v)
	if from == nil || len(v.wait) > 0 && v.wait[len(v.wait)-1].Op.Action == state.MoveDisks {
		return
	}
	leaves := !pool.Shared && l.hosts.IsDraining(from.Address())
	if !leaves && !l.changesPool(v) {
		return
	}
	to, reason := from, poolReason(v.want.Source)
	// A shared volume would only arrive on the host that reads it.
	isClosed := v.have.Pool.Shared && !pool.Shared && (from.Spec == nil || from.Refusal != "")
	if leaves || isClosed || !l.hasRoom(from, pool, v.have.MiB(), newFile) {
		to = l.firstHostWithRoom(pool, v.have.MiB(), newFile)
	}
	if !l.changesPool(v) {
		reason = state.Reason{
			Code:    plan.ReasonHostDrain,
			Message: fmt.Sprintf("host %s is draining%s", from.Name(), draft.At(from.Spec.ModeAt)),
		}
	}
	switch {
	case to != nil:
		l.move(v, "", to, reason)
	case isClosed:
		l.draft.Fail(plan.Message{Code: plan.CodeVolume, Address: v.want.Address, Source: v.want.Source,
			Summary: fmt.Sprintf("%s can't move to %s: no active host that answers has %d MiB left there",
				v.want.Address, pool.Dir(), v.have.MiB()),
			Detail: guard.KeepPoolAdvice(l.given, v.have.Pool)})
	case l.changesPool(v):
		l.move(v, "", from, reason)
	default:
		l.draft.WarnUnreached(plan.Message{Code: plan.CodeVolume, Address: v.want.Address, Source: v.want.Source,
			Summary: fmt.Sprintf("%s stays on %s: no other host has %d MiB left for it in pool %s%s",
				v.want.Address, from.Name(), v.have.MiB(), pool.Dir(), l.adviseRatio(pool))})
	}
}
