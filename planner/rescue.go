package planner

import (
	"cmp"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/spec"
)

// wantRescued has an instance boot from a disk made for that, and keeps it running there.
func (c *computation) wantRescued(r *record) {
	switch {
	case r.have.Rescued():
		c.keepsRescueDisk(r)
		c.wantRunning(r)
	case r.domain.Power == PowerRunning, r.domain.Power == PowerOff, r.domain.Power == PowerCrashed:
		c.rescue(r)
	default:
		c.impossible(r, string(spec.Rescued), "running")
	}
}

// rescue plans a rescue disk where the instance is, when there is room for it.
func (c *computation) rescue(r *record) {
	if c.refuseLocked(r, r.want.Locked, "rescue") || c.unconfirmed(r, "be rescued") {
		return
	}
	image, why := c.rescueImage(r)
	need := state.Size{}
	if why == "" { // as large as its image, of which no more may be known
		need.RescueMiB = int64(image.MinDisk)
		why = c.lacksSpace(r, need)
	}
	if why != "" {
		c.fail(Message{Code: CodeNoValidHost, Address: r.address(), Source: r.source(),
			Summary: fmt.Sprintf("%s can't be rescued on %s: %s", r.address(), r.host.name(), why)})
		return
	}
	c.fleet.Hold(r.host.ordinal, r.have.Pool, need.RescueMiB)
	interrupts := r.domain.Power.active()
	c.planRescue(r, image.Address, need).change.Interrupts = interrupts
}

// rescueImage is what an instance boots while it is rescued: what its block says, or what it was built from.
func (c *computation) rescueImage(r *record) (image *spec.Image, why string) {
	address := cmp.Or(r.want.RescueImage, r.have.Image)
	image = c.index.Images[address]
	if image == nil {
		return nil, fmt.Sprintf("%s is not in the spec", address)
	}
	if _, taken := c.st.Snapshots.Get(string(address)); address.Kind() == "snapshot" && !taken {
		return nil, fmt.Sprintf("there is no %s yet", address)
	}
	return image, placement.Unsupported(c.fleet.Hosts[r.host.ordinal], image)
}

// lacksSpace says why the pool of an instance can't take more beside its disks, "" when it can.
func (c *computation) lacksSpace(r *record, need state.Size) string {
	h := c.fleet.Hosts[r.host.ordinal]
	p := h.Pool(r.have.Pool)
	if lack := h.Limits.FitsPool(need, r.have.Pool, p.Room, p.Used()); lack != nil && need.TotalDiskMiB() > 0 {
		return lack.Error()
	}
	return ""
}

// planRescue adds the operation and its line.
func (c *computation) planRescue(r *record, image spec.Address, need state.Size) *job {
	j := c.act(r, state.Rescue, ActRescue, wanted(spec.Rescued))
	j.change.Details = []string{"boots " + string(image) + ", its own root disk is the second one"}
	build := *r.have
	build.Rescue, build.Size.RescueMiB = image, need.RescueMiB
	op := &j.op
	op.Build, op.Size = &build, need
	return j
}

// rescueAgain has an evacuated instance boot from a rescue disk, unless the one that it had is still there.
func (c *computation) rescueAgain(r *record) {
	if r.have.Rescued() && r.have.Pool.Shared || c.refuseLocked(r, r.want.Locked, "rescue") {
		return
	}
	if image, why := c.rescueImage(r); why == "" {
		c.planRescue(r, image.Address, state.Size{RescueMiB: int64(image.MinDisk)})
	}
}

// keepsRescueDisk says that a rescue disk isn't exchanged for one from another image.
func (c *computation) keepsRescueDisk(r *record) {
	if image := r.want.RescueImage; image != "" && !c.sameImages(r.have.Rescue, image) {
		c.warn(Message{Code: CodeRescued, Address: r.address(), Source: r.source(),
			Summary: fmt.Sprintf("%s is rescued with %s, and stays so: %s counts the next time",
				r.address(), r.have.Rescue, image),
			Detail: []string{`Apply state = "running", then state = "rescued" again.`}})
	}
}

// endRescue has an instance boot from its own root disk again. Nothing else can be made of one that is rescued.
func (c *computation) endRescue(r *record) {
	if r.want.State != spec.Running && r.want.State != "" {
		c.impossible(r, string(r.want.State), "running")
		return
	}
	if c.refuseLocked(r, r.want.Locked, "the end of its rescue") {
		return
	}
	if r.domain.Power == PowerSaved { // its memory is one with its rescue disk
		c.act(r, state.StartUp, ActResume,
			state.Reason{Code: ReasonFoundSaved, Message: "its memory was found saved on the host"})
	}
	interrupts := r.domain.Power.active()
	c.planUnrescue(r).change.Interrupts = interrupts
}

func (c *computation) planUnrescue(r *record) *job {
	j := c.act(r, state.Unrescue, ActUnrescue, wanted(spec.Running))
	j.change.Details = []string{
		"boots its own root disk; the rescue disk goes to the trash for " + shortDuration(r.have.TrashRetention),
	}
	j.op.Build = r.have.OnItsOwn()
	return j
}

// inRescue refuses what isn't done to an instance that is rescued, or is about to be.
func (c *computation) inRescue(r *record, what string) bool {
	is := "rescued"
	switch {
	case r.have.Rescued():
	case r.want.State == spec.Rescued:
		is = "to be rescued"
	default:
		return false
	}
	c.fail(Message{Code: CodeTransition, Address: r.address(), Source: r.source(),
		Summary: fmt.Sprintf("%s can't %s: it is %s", r.address(), what, is),
		Detail:  []string{`It must run from its own root disk for that. Apply state = "running" first.`}})
	return true
}

// staysRescued says why a rescued instance doesn't leave its host; the zero Reason when nothing speaks against it.
func (c *computation) staysRescued(r *record) state.Reason {
	if !r.have.Rescued() && r.want.State != spec.Rescued {
		return state.Reason{}
	}
	return state.Reason{Code: CodeRescued,
		Message: fmt.Sprintf("is rescued, and stays on %s meanwhile: apply state = \"running\" first", r.host.name())}
}
