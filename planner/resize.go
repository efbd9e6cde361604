package planner

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/spec"
)

// resizing is what becomes of the size of an instance whose flavor is another one now.
type resizing struct {
	size, spare state.Size
	diffs       []AttributeChange
}

// occupant is what the instance takes while it is resized: the larger of both sizes. What it gives back is there for
// the next plan.
func (z *resizing) occupant(o placement.Occupant) placement.Occupant {
	o.Size = o.Size.Union(z.size)
	return o
}

// wantSize compares the size of an instance with its flavor. What differs is done once it is known where everything
// else goes.
func (c *computation) wantSize(r *record) {
	diffs := c.sizeChange(r)
	if len(diffs) == 0 || c.refuseLocked(r, r.want.Locked, "a resize") || c.inRescue(r, "be resized") ||
		c.wasReverted(r) || c.unconfirmed(r, "be resized") {
		return
	}
	z := &resizing{diffs: diffs}
	want, have := c.flavorSize(r), r.have.Nominal()
	if smaller := shrinks(have, want); smaller != "" {
		c.fail(Message{Code: CodeSmallerDisk, Address: r.address(), Source: r.source(),
			Summary: fmt.Sprintf("%s can't be resized to %s: %s, and disks never shrink",
				r.address(), r.want.Flavor.Short(), smaller),
			Detail: []string{
				"Take a flavor whose disks are at least as large, or list flavor in lifecycle.ignore_changes.",
			}})
		return
	}
	if !c.largeEnough(r.want) {
		return
	}
	if r.domain != nil && (r.domain.Power == PowerPaused || r.domain.Power == PowerSaved) {
		c.impossibleNow(r, "be resized", "running or stopped")
		return
	}
	z.size = want.Union(r.have.Size)
	if r.want.KeepsOld() { // and can go back
		z.size.KeptMiB = r.have.Size.DiskMiB + r.have.Size.EphemeralMiB + r.have.Size.SwapMiB
	} else {
		z.size.VCPUs, z.size.MemoryMiB = want.VCPUs, want.MemoryMiB
	}
	z.spare = z.size.Minus(want)
	r.resize = z
	c.resizes = append(c.resizes, r)
}

// flavorSize is what the flavor gives an instance that exists: a root disk as large as its image stays.
func (c *computation) flavorSize(r *record) state.Size {
	size := c.size(r.want)
	if c.index.Flavors[r.want.Flavor].Disk == 0 {
		size.DiskMiB = r.have.Nominal().DiskMiB
	}
	return size
}

// shrinks says which disks would be smaller.
func shrinks(have, want state.Size) string {
	var parts []string
	for _, d := range []struct {
		name      string
		have, now int64
	}{
		{"disk", have.DiskMiB, want.DiskMiB}, {"ephemeral", have.EphemeralMiB, want.EphemeralMiB},
		{"swap", have.SwapMiB, want.SwapMiB},
	} {
		if d.now < d.have {
			parts = append(parts, attribute(d.name, d.have, d.now))
		}
	}
	return strings.Join(parts, ", ")
}

// resizeStaying resizes the instances whose final host is known, and reports whether it moved one to find room.
func (c *computation) resizeStaying() bool {
	var left []*record
	progress := false
	for _, r := range c.resizes {
		if c.mayLeave(r) {
			left = append(left, r)
			continue
		}
		lack, moved := c.tryResize(r)
		if lack != "" {
			left = append(left, r)
		}
		progress = progress || moved
	}
	c.resizes = left
	return progress
}

// resizeRemaining runs once all other moves are decided. It reports the instances whose new size fits nowhere.
func (c *computation) resizeRemaining() {
	for _, r := range c.resizes {
		if lack, _ := c.tryResize(r); lack != "" {
			c.staysSmall(r, lack)
		}
	}
}

// tryResize plans a resize, after a move if the host lacks the room. If that fails, lack describes the shortfall.
func (c *computation) tryResize(r *record) (lack string, moved bool) {
	here := c.endsUp(r)
	lack = c.lacks(r, here)
	if lack != "" && here == r.host.ordinal && !c.mustLeave(r) {
		if m, _ := c.tryMove(r); m != nil {
			c.move(m, state.Reason{Code: ReasonResize,
				Message: fmt.Sprintf("flavor %s doesn't fit on %s: %s",
					r.want.Flavor.Short(), r.host.name(), lack)})
			here, moved = m.to, true
			lack = c.lacks(r, here)
		}
	}
	if lack == "" {
		c.resizeAt(r, here)
	}
	return lack, moved
}

// endsUp is where an instance is when everything decided so far is done.
func (c *computation) endsUp(r *record) int {
	at := c.fleet.Places(r.address())
	return at[len(at)-1]
}

func (c *computation) mustLeave(r *record) bool {
	return c.draining(r.have.Host) || slices.Contains(c.moves, r)
}

func (c *computation) mayLeave(r *record) bool {
	return r.inUnit() || c.endsUp(r) == r.host.ordinal && c.mustLeave(r)
}

// lacks says why a host can't give an instance its new size, "" when it can.
func (c *computation) lacks(r *record, at int) string {
	if s := lacksRoom(c.fleet, r, at); s != nil {
		return s.Error()
	}
	return c.policy.Objection(c.fleet, c.request(r.want), at)
}

// lacksRoom checks what the new size has more of, as the record does when the resize begins.
func lacksRoom(f *placement.Fleet, r *record, at int) *state.Shortfall {
	h, was, size := f.Hosts[at], r.have.Size, r.resize.size
	if s := h.Limits.FitsResize(was, size, h.Used()); s != nil {
		return s
	}
	p := h.Pool(r.have.Pool)
	return h.Limits.FitsGrownPool(was, size, r.have.Pool, p.Room, p.Used())
}

// staysSmall reports an instance that keeps its size because there is no room for the new one.
func (c *computation) staysSmall(r *record, lack string) {
	u := Unplaced{Address: r.address(), Source: r.source(), Reason: state.Reason{Code: CodeNoValidHost}}
	u.Reason.Message = fmt.Sprintf("keeps its size: flavor %s doesn't fit on %s (%s)",
		r.want.Flavor.Short(), r.host.name(), lack)
	if c.endsUp(r) == r.host.ordinal && !c.mustLeave(r) {
		if _, why := c.tryMove(r); why != nil {
			u.Reason.Code, u.Placement = why.Reason.Code, why.Placement
			u.Reason.Message += "; elsewhere: " + why.Reason.Message
		}
	}
	c.plan.Unplaced = append(c.plan.Unplaced, u)
}

// resizeAt takes up the new size in the fleet, and adds the operation and its line.
func (c *computation) resizeAt(r *record, at int) {
	o := c.occupant(r.have)
	c.fleet.Remove(at, o)
	c.fleet.Put(at, r.resize.occupant(o))
	j := c.act(r, state.Resize, ActUpdate,
		state.Reason{Code: ReasonResize, Message: "flavor " + r.want.Flavor.Short() + sourceOf(r)})
	j.change.Attributes, j.change.From = r.resize.diffs, c.hosts[at].address()
	op := &j.op
	op.Flavor, op.Size, op.Spare = r.want.Flavor, r.resize.size, r.resize.spare
	j.change.Details = []string{"it is off: no interruption"}
	switch {
	case c.goesOff(r):
	case c.growsHot(r):
		op.Kind = state.Hot
		j.change.Details = []string{"while it runs"}
	default:
		j.change.Action, j.change.Interrupts = ActRestart, true
		j.change.Details = []string{"its guest is shut down for that, and started again"}
		if c.refusedHot(r) {
			j.change.Details = append(j.change.Details, "it couldn't be done while it runs")
		}
		op.Block = interruptionBlock(r.want, c.index)
	}
	if r.want.KeepsOld() {
		op.Kind = state.Keeping
		j.change.Details = append(j.change.Details, "copies of its disks are kept until you confirm or revert it")
	}
}

// growsHot reports whether a guest can be given all that it is to have while it runs.
func (c *computation) growsHot(r *record) bool {
	have, want, d := r.have.Nominal(), c.flavorSize(r), r.domain
	if d == nil || d.Power != PowerRunning || r.want.KeepsOld() || c.refusedHot(r) ||
		slices.ContainsFunc(c.work[r.address()], (*job).startsAnew) {
		return false
	}
	grows := want.Union(have) == want
	adds := have.EphemeralMiB == 0 && want.EphemeralMiB > 0 || have.SwapMiB == 0 && want.SwapMiB > 0
	fits := want.VCPUs <= max(have.VCPUs, d.MostVCPUs) && want.MemoryMiB <= max(have.MemoryMiB, d.MostMiB)
	return grows && !adds && fits && (want.MemoryMiB-have.MemoryMiB)%memoryBlockMiB == 0
}

// refusedHot reports whether it was tried before to give a running guest this size, in vain.
func (c *computation) refusedHot(r *record) bool {
	return c.failed(r.address(), state.Resize).hot == r.want.Flavor
}

// startsAnew reports whether a job may boot the guest anew: then nobody knows yet how far it can grow while it runs.
func (j *job) startsAnew() bool {
	switch j.op.Action {
	case state.Resize, state.Redefine, state.Attach, state.Detach, state.GrowVolume, state.TakeSnapshot, state.Confirm:
		return false
	}
	return j.op.Action != state.Migrate || j.op.Kind != state.Live
}

// memoryBlockMiB is the piece by which Linux takes memory up that is plugged in.
const memoryBlockMiB = 128

func sourceOf(r *record) string { return at(r.want.Source) }

// goesOff reports whether the guest is off when its turn comes.
func (c *computation) goesOff(r *record) bool {
	if r.domain == nil {
		return r.have.Stopped
	}
	return !r.domain.Power.active() ||
		slices.ContainsFunc(c.work[r.address()], func(j *job) bool { return j.op.Action == state.Stop })
}

// sizeChange lists what another flavor, or the same one changed, gives differently.
func (c *computation) sizeChange(r *record) []AttributeChange {
	if c.index.Flavors[r.want.Flavor] == nil || r.want.Ignores("flavor") {
		return nil
	}
	return sizeDifference(r.have.Nominal(), c.flavorSize(r), r.have.Flavor, r.want.Flavor)
}

// sizeDifference lists what one size has differently than another.
func sizeDifference(have, want state.Size, was, now spec.Address) []AttributeChange {
	var diffs []AttributeChange
	if have.VCPUs != want.VCPUs {
		diffs = append(diffs, AttributeChange{"vcpus", fmt.Sprint(have.VCPUs), fmt.Sprint(want.VCPUs)})
	}
	add := func(name string, old, now int64) {
		if old != now {
			old, now := amounts(old, now)
			diffs = append(diffs, AttributeChange{name, old, now})
		}
	}
	add("ram", have.MemoryMiB, want.MemoryMiB)
	add("disk", have.DiskMiB, want.DiskMiB)
	add("ephemeral", have.EphemeralMiB, want.EphemeralMiB)
	add("swap", have.SwapMiB, want.SwapMiB)
	if len(diffs) > 0 && was != now {
		diffs = append([]AttributeChange{{"flavor", was.Short(), now.Short()}}, diffs...)
	}
	return diffs
}

// attribute writes a changed amount: "ram 2 -> 4 GiB".
func attribute(name string, old, now int64) string {
	a, b := amounts(old, now)
	return name + " " + a + " -> " + b
}

// amounts writes two amounts of MiB, the unit once.
func amounts(old, now int64) (a, b string) {
	unit, per := " MiB", int64(1)
	if cmp.Or(old%1024, now%1024) == 0 {
		unit, per = " GiB", 1024
	}
	return fmt.Sprint(old / per), fmt.Sprint(now/per) + unit
}
