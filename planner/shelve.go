package planner

import (
	"cmp"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// shelve takes an instance from its host: what is on its disks becomes images, from which it comes back anywhere.
func (c *computation) shelve(r *record) {
	if r.domain == nil || r.domain.Migrating || r.domain.Power == PowerIncoming {
		return // it is restored first, or arrives
	}
	if c.inRescue(r, "be shelved") {
		return
	}
	if p := r.domain.Power; p != PowerRunning && p != PowerOff && p != PowerCrashed {
		c.impossible(r, string(spec.Shelved), "running or stopped")
		return
	}
	if c.refuseLocked(r, r.want.Locked, "shelve") || c.unconfirmed(r, "be shelved") {
		return
	}
	total, image := r.have.Size.TotalDiskMiB(), (c.obs.Images[r.have.Image].Bytes+mib-1)/mib
	copies := min(total, c.written(r.have)+image) // as far as that was seen
	pool, ok := c.shelf(r, copies)
	if !ok {
		return
	}
	j := c.act(r, state.Shelve, ActShelve, wanted(spec.Shelved))
	j.change.Interrupts = r.domain.Power == PowerRunning
	j.change.Details = []string{
		fmt.Sprintf("all its disks hold becomes images in %s, at most %s; the disks go to the trash for %s",
			c.poolOn(pool, r.host), binarySize(total<<20), shortDuration(r.have.TrashRetention)),
	}
	j.op.Pool, j.from = pool, r.host.ordinal
	for _, d := range r.have.AttachedVolumes() {
		if v := c.volumes[d.Volume.Address]; v != nil && v.have != nil {
			v.wait = append(v.wait, j)
			v.free()
		}
	}
	if len(r.have.AttachedVolumes()) > 0 {
		j.change.Details = append(j.change.Details, "its volumes stay as they are, and are attached again when it comes back")
	}
	c.fleet.Terminate(j.from, j.occupant)
	c.fleet.Discard(j.from, pool, copies)
}

// shelf finds the pool that the images of an instance go to, which take so many MiB: one that all hosts share when
// there is one with room, so that its host holds nothing of it; else the instance's own.
func (c *computation) shelf(r *record, copies int64) (pool state.Pool, ok bool) {
	at := c.fleet.Hosts[r.host.ordinal]
	var pools []state.Pool
	for i := range c.spec.Pools {
		if p := &c.spec.Pools[i]; p.Shared && !r.have.Pool.Shared {
			pools = append(pools, state.Pool{Path: p.Path, Shared: true})
		}
	}
	lacks := ""
	for _, p := range append(pools, r.have.Pool) {
		room := at.Pool(p)
		lack := at.Limits.FitsPool(state.Size{DiskMiB: copies}, p, room.Room, room.Used())
		if lack == nil {
			return state.Pool{Path: p.Dir(), Shared: p.Shared}, true
		}
		lacks = cmp.Or(lacks, lack.Error())
	}
	c.fail(Message{Code: CodeNoValidHost, Address: r.address(), Source: r.source(),
		Summary: fmt.Sprintf("%s can't be shelved: there is no room for images of its disks: %s", r.address(), lacks),
		Detail:  []string{"It stays as it is. Free space there, or add a shared pool to the spec."}})
	return state.Pool{}, false
}

// poolOn says where a pool is.
func (c *computation) poolOn(p state.Pool, h *host) string {
	if p.Shared {
		return p.Dir()
	}
	return fmt.Sprintf("%s of %s", p.Dir(), h.name())
}

// onShelf decides what becomes of a shelved instance that is in the spec.
func (c *computation) onShelf(in *spec.Instance, s *state.Shelved) {
	if ask := c.askFor(in.Address); ask != nil {
		c.fail(Message{Code: CodeTransition, Address: in.Address, Source: in.Source, Blocks: true,
			Summary: fmt.Sprintf("%s can't %s: it is shelved", in.Address, ask.Action),
			Detail:  []string{`Write state = "running" and apply that first.`}})
		return
	}
	if in.State == spec.Rescued {
		c.fail(Message{Code: CodeTransition, Address: in.Address, Source: in.Source,
			Summary: fmt.Sprintf("%s is shelved and can't become rescued from there", in.Address),
			Detail:  []string{`Apply state = "running" first.`}})
		return
	}
	if in.State == spec.Shelved || c.holds(in.Address) || !c.creatable(in) || c.inTheWay(in) || c.mayBeElsewhere(in) {
		return
	}
	r := &record{have: &s.Instance, want: in, shelved: s}
	if c.refuseLocked(r, in.Locked, "unshelve") {
		return
	}
	if h := c.hostAt[s.Host]; !s.Pool.Shared && (h == nil || !h.reachable) {
		c.fail(Message{Code: CodeHostUnreachable, Address: in.Address, Source: in.Source,
			Summary: fmt.Sprintf("%s can't come back: its images are on %s, which can't be looked at",
				in.Address, c.hostName(s.Host))})
		return
	}
	c.returns = append(c.returns, r)
}

// unshelve places an instance afresh whose disks are images.
func (c *computation) unshelve(r *record) {
	in, s := r.want, r.shelved
	q := c.moveRequest(r)
	q.Tried = c.failed(in.Address, state.Create).tried
	at := c.choose(q)
	if at < 0 {
		c.unplaced(in.Address, in.Source, CodeNoValidHost, q)
		return
	}
	h, b := c.hosts[at], s.Instance
	volumes, after, ok := c.beginWith(in, h)
	if !ok || !c.nameFree(in.Address, in.Source, b.Domain, h) {
		return
	}
	b.Host, b.Disks, b.Stopped = h.address(), volumes, in.State == spec.Stopped
	b.TrashRetention, b.ShutdownTimeout = in.TrashRetention, in.ShutdownTimeout
	c.securedAgain(in, &b)
	c.fleet.Put(at, q.Occupant())
	j := c.create(in, &b, h, after, nil)
	j.op.Kind, j.op.Reason = state.Unshelve, wanted(in.State)
	j.change.Kind, j.change.Reason = j.op.Kind, j.op.Reason
	how := []string{"from its images", "shelved " + moment(s.At)}
	if !s.InReach(h.address()) {
		how = append(how, "copied from "+c.poolOn(s.Pool, c.hostAt[s.Host]))
	}
	j.change.Details = append(how, j.change.Details...)
	if len(c.imageChange(r)) > 0 || b.Flavor != in.Flavor {
		j.change.Details = append(j.change.Details,
			"as it was: what changed in its block meanwhile is for the next apply")
	}
}

// discardShelved ends a shelved instance that left the spec.
func (c *computation) discardShelved(r *record) {
	a := r.have.Address
	if _, returning := c.st.Instances.Get(string(a)); returning || len(c.work[a]) > 0 || c.holds(a) {
		return // what it is by then, the next plan ends
	}
	if keep := c.removedBlock(a); keep != nil && !keep.Destroy {
		c.fail(Message{Code: CodeTransition, Address: a, Source: keep.Source, Blocks: true,
			Summary: fmt.Sprintf("%s can't be forgotten: it is shelved, so there is no guest to leave alone", a),
			Detail:  []string{"Put its block back and apply state = \"running\" first, or write destroy = true."}})
		return
	}
	if c.protected(r) {
		return
	}
	kept := "it is shelved: its images are kept in the trash for " + shortDuration(r.have.TrashRetention)
	if !r.shelved.InReach(r.shelved.Host) {
		kept += ", and can't be undeleted from there"
	}
	c.plan.Discard = append(c.plan.Discard, a)
	c.changes = append(c.changes, &Change{
		Address: a, Name: a.Short(), Action: ActTerminate, From: r.shelved.Host, Interrupts: true,
		Reason:  state.Reason{Code: ReasonRemoved, Message: "it is no longer in the spec"},
		Details: []string{kept},
	})
}
