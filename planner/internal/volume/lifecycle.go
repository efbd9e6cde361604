package volume

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// reconcileUnattached creates or grows a volume that no instance has. In a local pool, creation waits until an instance
// determines the host.
func (l *Ledger) reconcileUnattached(v *entry) {
	l.warnSourceEdited(v)
	if v.busy || v.have != nil && v.have.Instance != "" || l.refuseImpossibleEdit(v) || l.holds.Has(v.want.Address) {
		return
	}
	if v.have != nil {
		l.moveUnattached(v)
		l.createOrGrow(v, nil)
		return
	}
	if l.refuseWithoutData(v) {
		return
	}
	if l.given.Options.RestoreAll != nil {
		l.reviveUnattached(v)
		return
	}
	pool := l.declaredPool(v.want)
	if h := l.hostForCopy(v.want, pool); h != nil {
		l.create(v, h)
		return
	}
	h := l.firstHostWithRoom(pool, int64(v.want.Size), newFile)
	// A local volume waits for an instance, unless the next plan would then bring back the one in the trash.
	isDue := pool.Shared || l.given.Declines(v.want.Address) && !l.isAttachedInSpec(v.want.Address)
	if isDue && h != nil {
		l.createOrGrow(v, h)
		return
	}
	reason, warn := "its pool is local to each host, and no instance has it yet", l.draft.Warn
	if isDue || h == nil && (v.want.CopyOf() != "" || v.want.HasFile()) {
		reason = fmt.Sprintf("no host has %d MiB left for it in pool %s%s", v.want.Size, pool.Dir(), l.adviseRatio(pool))
		if i := slices.IndexFunc(l.hosts.All, func(h *fleet.Host) bool { return l.barOf(h, pool) != "" }); i >= 0 {
			reason += fmt.Sprintf("; on %s that pool %s", l.hosts.All[i].Name(), l.barOf(l.hosts.All[i], pool))
		}
		warn = l.draft.WarnUnreached
	}
	warn(plan.Message{Code: plan.CodeVolume, Address: v.want.Address, Source: v.want.Source,
		Summary: fmt.Sprintf("%s isn't made: %s", v.want.Address, reason)})
}

func (l *Ledger) isAttachedInSpec(volume spec.Address) bool {
	isIt := func(at spec.Attach) bool { return at.Volume == volume }
	for i := range l.given.Spec.Instances {
		if slices.ContainsFunc(l.given.Spec.Instances[i].Attach, isIt) {
			return true
		}
	}
	return false
}

// CreateUnattached creates an empty volume that still waits for an instance to determine its host, for a restore.
func (l *Ledger) CreateUnattached(a spec.Address) {
	v := l.entries[a]
	if v == nil || v.want == nil || v.have != nil || v.want.CopyOf() != "" {
		return
	}
	if h := l.firstHostWithRoom(l.declaredPool(v.want), int64(v.want.Size), newFile); h != nil {
		v.awaitsRestore = true
		l.create(v, h)
	}
}

// createOrGrow creates a missing volume on h, or grows an existing unattached one.
func (l *Ledger) createOrGrow(v *entry, h *fleet.Host) {
	if v.have == nil {
		l.create(v, h)
		return
	}
	if needsGrowth(v) {
		l.grow(v, "", l.AccessHost(v.have))
	}
}

func (l *Ledger) create(v *entry, h *fleet.Host) {
	address := v.want.Address
	lives, _ := l.given.State.Lives.Get(string(address))
	id := state.InstanceUUID(l.given.ClusterID(), address, lives+1)
	revival, _ := l.revivalOf(address) // refuseWithoutData has reported an error.
	if revival != nil {
		id = revival.UUID
	}
	pool := l.declaredPool(v.want)
	format := pool.Traits().Format
	name := "np-" + id + "-volume." + strings.Replace(format, "raw", "img", 1)
	v.have = &state.Volume{
		Address: address, Stack: l.given.StackOf(address), UUID: id, Incarnation: lives + 1,
		Serial: state.VolumeSerial(v.want.Name, id),
		Host:   h.Address(), Pool: pool, Path: path.Join(pool.Dir(), name), Format: format,
		Bytes: int64(v.want.Size) << 20, TrashRetention: v.want.TrashRetention,
	}
	v.have.Image = l.given.State.VolumeImage(address)
	if l.draft.Claims[h] != nil {
		v.wait = append(v.wait, l.draft.Claims[h])
	}
	reason := state.Reason{Code: plan.ReasonNew, Message: "new in the spec" + draft.At(v.want.Source)}
	detail := fmt.Sprintf("%s in %s", phrase.Size(int64(v.want.Size)), pool.Dir())
	op, content := state.Operation{Action: state.CreateVolume, To: h.Address(), Volume: v.have}, ", empty"
	if l.skipsSource(v) {
		reason = state.Reason{Code: plan.ReasonRequested, Message: "a restore fills it, and not its source"}
	} else if v.want.IsImported() {
		op.Kind, content = state.FromImage, ", from "+describeSource(v.want)
	} else if v.want.CopyOf() != "" { // snapshot.Volumes completes the job.
		op.Kind, content = state.FromSnapshot, ", a full copy of "+describeSource(v.want)
	}
	last := l.trashOf(v)
	undeletable := last != nil && !last.Succeeded && revival == nil
	if undeletable {
		if l.given.Missed(address) != nil && !l.skipsSource(v) {
			reason.Code = plan.ReasonSuccessor
		}
		detail += content + ": " + advise.Command("undelete %s", v.want.Address.Block()) +
			" would bring back the one that is in the trash until " +
			phrase.Time(last.Expires)
	} else if op.Kind != "" && revival == nil {
		detail += content
	}
	op.Reason = reason
	j := l.addJob(v, op, plan.ActCreateVolume, detail)
	j.Change.Facts.Undeletable = undeletable
	if revival != nil {
		fillFromBackup(j, revival, l.given.ClusterID())
	} else if !l.skipsSource(v) {
		l.checkWithoutSource(v.want)
		l.warnOfRefill(v.want, lives, j.Change)
	}
	guard.WarnOfBlank(l.given, l.draft, address, v.want.Source)
	l.future.Hold(h.Ordinal, pool, int64(v.want.Size))
}

// needsGrowth reports whether a volume is wanted larger than it is.
func needsGrowth(v *entry) bool {
	return v.want != nil && v.have != nil && !v.busy && int64(v.want.Size)<<20 > v.have.Bytes
}

// grow plans to grow a volume through host h. instance is "" if the volume is detached.
func (l *Ledger) grow(v *entry, instance spec.Address, h *fleet.Host) {
	if h == nil || !h.Reachable || guard.RefuseGrowth(l.given, l.draft, guard.Growth{
		Owner: v.want.Address, Source: v.want.Source, Host: h.Address(),
		Pool: v.have.Pool, Path: v.have.Path, MiB: int64(v.want.Size),
	}) {
		return
	}
	next := *v.have
	next.Bytes = int64(v.want.Size) << 20
	l.addJob(v, state.Operation{Action: state.GrowVolume, Instance: instance, From: h.Address(), Volume: &next,
		Reason: state.Reason{Code: plan.ReasonVolume, Message: "size changed" + draft.At(v.want.Source)}},
		plan.ActGrowVolume,
		fmt.Sprintf("%s: %s -> %s", next.Address, phrase.Size(v.have.MiB()), phrase.Size(next.MiB())))
	l.future.Hold(h.Ordinal, next.Pool, next.MiB()-v.have.MiB())
	v.have = &next
}

// delete moves the file of a volume that left the spec to the trash, once it is detached.
func (l *Ledger) delete(v *entry) {
	if v.busy || v.have.Instance != "" || l.holds.Has(v.have.Address) {
		return
	}
	was := l.given.Base().Index.Volumes[v.have.Address]
	if was != nil && was.Lifecycle.PreventDestroy {
		l.draft.Fail(plan.Message{
			Code: plan.CodePreventDestroy, Address: v.have.Address, Source: was.Source, Blocks: true,
			Summary: fmt.Sprintf("%s has prevent_destroy: it is not deleted", v.have.Address),
			Detail: []string{"To keep it, put the block back. Otherwise set lifecycle.prevent_destroy = false and " +
				"apply that first."},
		})
		return
	}
	if r := l.given.RemovedBlock(v.have.Address); r != nil && !r.Destroy {
		l.draft.Fail(plan.Message{Code: plan.CodeVolume, Address: v.have.Address, Source: r.Source, Blocks: true,
			Summary: fmt.Sprintf("%s can't be forgotten: without its block its file would have no owner",
				v.have.Address),
			Detail: []string{"Put its block back, or write destroy = true: its data goes to the trash then."}})
		return
	}
	if !l.given.Options.Destroy && guard.RefuseWithSibling(l.draft, v.have.Address, "deleted") {
		return
	}
	h := l.AccessHost(v.have)
	if h == nil {
		return
	}
	reason := state.Reason{Code: plan.ReasonRemoved, Message: "it is no longer in the spec"}
	if l.given.Options.Destroy {
		reason = state.Reason{Code: plan.ReasonDestroy, Message: "destroy was asked for"}
	}
	promise := draft.PromiseTrash(v.have.TrashRetention)
	j := l.addJob(v, state.Operation{Action: state.DeleteVolume, From: h.Address(), Volume: v.have, Reason: reason},
		plan.ActDeleteVolume, promise)
	j.Change.Facts.TrashPromise = promise
	v.busy = true
}
