package planner

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/placement"
)

// reimage rebuilds an instance whose image changed.
func (c *computation) reimage(r *record) {
	diffs := c.imageChange(r)
	c.noteImage(r)
	if len(diffs) == 0 || r.domain == nil { // one that is missing is restored first
		return
	}
	if c.wasTakenBack(r) { // somebody said that it is not to be built from that
		return
	}
	if len(c.sizeChange(r)) > 0 && shrinks(r.have.Nominal(), c.flavorSize(r)) != "" {
		return // which is refused: whoever wrote that may not mean the rest either
	}
	if was := c.replaced(r); was != nil { // its new config drive says this too
		diffs = append(diffs, opaqueChanges(c.firstBoot(was, r.want))...)
	}
	c.rebuild(r, state.Reason{Code: ReasonImageChanged, Message: "its image changed"}, diffs)
}

// rebuild gives an instance a new root disk from its image, and a new config drive, where it is. All else of it is
// kept.
func (c *computation) rebuild(r *record, reason state.Reason, diffs []AttributeChange) *job {
	if c.refuseLocked(r, r.want.Locked, "rebuild") || c.inRescue(r, "be rebuilt") || c.unconfirmed(r, "be rebuilt") ||
		c.keepsRoot(r) {
		return nil
	}
	if r.domain == nil ||
		r.domain.Power != PowerRunning && r.domain.Power != PowerOff && r.domain.Power != PowerCrashed {
		c.impossibleNow(r, "be rebuilt", "running or stopped")
		return nil
	}
	build, ok := c.rebuilt(r)
	if !ok || !c.roomForOld(r) {
		return nil
	}
	r.anew = true
	j := c.act(r, state.Rebuild, ActRebuild, reason)
	j.change.Interrupts = r.domain.Power == PowerRunning
	j.change.Attributes = diffs
	back := ", `novaplan revert` brings it back"
	if c.st.Level > 0 && c.st.Level < state.LevelContent { // what that needs isn't recorded yet
		back = ""
	}
	j.change.Details = []string{
		fmt.Sprintf("what is on its root disk goes to the trash for %s%s; name, addresses and other disks stay",
			shortDuration(r.have.TrashRetention), back),
	}
	j.op.Build = build
	return j
}

// keepsRoot: a rebuild destroys what is on the root disk.
func (c *computation) keepsRoot(r *record) bool {
	if !r.want.Lifecycle.PreventDestroy {
		return false
	}
	c.fail(Message{Code: CodePreventDestroy, Address: r.address(), Source: r.source(),
		Summary: fmt.Sprintf("%s has prevent_destroy: it is not rebuilt", r.address()),
		Detail: []string{
			"A rebuild replaces its root disk. Set lifecycle.prevent_destroy = false, or take the change back.",
		}})
	return true
}

// rebuilt is the record that a rebuild makes.
func (c *computation) rebuilt(r *record) (*state.Instance, bool) {
	b, want := *r.have, *r.want
	if want.Ignores("image") {
		want.Image = b.Image
	}
	image := c.index.Images[want.Image]
	if image == nil {
		c.fail(Message{Code: CodeUnsupported, Address: r.address(), Source: r.source(),
			Summary: fmt.Sprintf("%s can't be rebuilt: %s is not in the spec", r.address(), want.Image)})
		return nil, false
	}
	if c.index.Flavors[want.Flavor] != nil && !c.largeEnough(&want) {
		return nil, false
	}
	if lack := placement.Unsupported(c.fleet.Hosts[r.host.ordinal], image); lack != "" {
		c.fail(Message{Code: CodeNoValidHost, Address: r.address(), Source: r.source(),
			Summary: fmt.Sprintf("%s can't be rebuilt on %s: %s", r.address(), r.host.name(), lack)})
		return nil, false
	}
	b.TakeImage(image, c.st.Level)
	b.UserData = want.UserData.HMAC
	if !want.Ignores("name") {
		b.Name = want.Name
	}
	return &b, true
}

// roomForOld: the old root disk stays in the pool while the new one fills.
func (c *computation) roomForOld(r *record) bool {
	at, pool := r.host.ordinal, r.have.Pool
	written := min(c.written(r.have), r.have.Size.DiskMiB)
	p := c.fleet.Hosts[at].Pool(pool)
	if lack := c.fleet.Hosts[at].Limits.FitsPool(state.Size{DiskMiB: written}, pool, p.Room, p.Used()); written > 0 &&
		lack != nil {
		c.fail(Message{Code: CodeNoValidHost, Address: r.address(), Source: r.source(),
			Summary: fmt.Sprintf("%s can't be rebuilt on %s: there is no room to keep its old root disk: %s",
				r.address(), r.host.name(), lack.Error())})
		return false
	}
	c.fleet.Discard(at, pool, written)
	return true
}
