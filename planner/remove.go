package planner

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// remove decides what happens to an instance that left the spec.
func (c *computation) remove(r *record) {
	if r.shelved != nil {
		if c.options.Destroy || !c.spared(r.have.Address, "terminated") {
			c.discardShelved(r)
		}
		return
	}
	if r.host != nil && r.host.mode() == spec.ModeFenced && r.have.Phase != state.Frozen && len(c.options.Asks) == 0 {
		c.stranded[r.host.ordinal] = append(c.stranded[r.host.ordinal], r)
		return
	}
	if !c.touchable(r) {
		return
	}
	if keep := c.removedBlock(r.have.Address); keep != nil && !keep.Destroy {
		c.forget(r, keep)
		return
	}
	if c.protected(r) || !c.options.Destroy && (c.spared(r.have.Address, "terminated") || c.volumeRefused(r)) {
		return
	}
	reason := state.Reason{Code: ReasonRemoved, Message: "it is no longer in the spec"}
	if c.options.Destroy {
		reason = state.Reason{Code: ReasonDestroy, Message: "destroy was asked for"}
	}
	change := &Change{
		Address: r.have.Address, Name: r.have.Address.Short(), Action: ActTerminate, From: r.have.Host, Reason: reason,
		Interrupts: true,
		Details:    []string{"disks kept in the trash for " + shortDuration(r.have.TrashRetention)},
	}
	j := c.add(&job{
		op:   state.Operation{Action: state.Terminate, Instance: r.have.Address, From: r.have.Host, Reason: reason},
		from: r.host.ordinal, to: -1, occupant: c.occupant(r.have),
	}, change)
	c.gone[r.have.Address] = j
	for _, d := range r.have.AttachedVolumes() { // they stay
		if v := c.volumes[d.Volume.Address]; v != nil && v.have != nil {
			v.wait = append(v.wait, j)
			v.free()
		}
	}
	c.fleet.Terminate(j.from, j.occupant)
}

func (c *computation) forget(r *record, keep *spec.Removed) {
	if volumes := r.have.AttachedVolumes(); len(volumes) > 0 {
		c.fail(Message{Code: CodeVolume, Address: r.have.Address, Source: keep.Source, Blocks: true,
			Summary: fmt.Sprintf("%s can't be forgotten while it has %s", r.have.Address, volumes[0].Volume.Address),
			Detail:  []string{"Take its attach blocks away and apply that first."}})
		return
	}
	reason := state.Reason{Code: ReasonForgotten, Message: "removed without destroying" + at(keep.Source)}
	details := []string{"the guest stays as it is, and is nobody's"}
	if r.have.Kept != nil {
		details = append(details,
			"copies of its disks from before its last resize go to the trash for "+shortDuration(r.have.TrashRetention))
	}
	c.add(&job{
		op:   state.Operation{Action: state.Forget, Instance: r.have.Address, From: r.have.Host, Reason: reason},
		from: -1, to: -1, occupant: c.occupant(r.have),
	}, &Change{
		Address: r.have.Address, Name: r.have.Address.Short(), Action: ActForget, From: r.have.Host, Reason: reason,
		Details: details,
	})
}

// removedBlock returns the removed block about an instance or its whole block.
func (c *computation) removedBlock(a spec.Address) *spec.Removed {
	for i := range c.spec.Removed {
		r := &c.spec.Removed[i]
		if r.Parked == a || r.Parked == "" && (r.From == a || r.From == a.Block()) {
			return r
		}
	}
	return nil
}

// protected says why an instance that left the spec must not go. Its block may be gone with its
// protection, so the spec that is replaced counts.
func (c *computation) protected(r *record) bool {
	was := c.base().Index.Instances[r.have.Address]
	if was == nil {
		return false
	}
	if was.Lifecycle.PreventDestroy {
		c.fail(Message{Code: CodePreventDestroy, Address: r.have.Address, Source: was.Source, Blocks: true,
			Summary: fmt.Sprintf("%s has prevent_destroy: it is not terminated", r.have.Address),
			Detail:  []string{"Set lifecycle.prevent_destroy = false and apply that first, or put the block back."}})
		return true
	}
	if was.Locked == "" {
		return false
	}
	m := lockedError(r, was.Locked, "terminate")
	m.Blocks = true
	c.fail(m)
	return true
}
