package planner

import (
	"fmt"
	"path"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/spec"
)

// volume is a volume of the spec or the record, with what was decided about it so far.
type volume struct {
	want  *spec.Volume  // nil: it left the spec
	have  *state.Volume // as it will be when wait is done; nil: not made yet
	wait  []*job        // what comes before anything else that is done to it
	stuck bool          // something is done to it that nothing may follow now
	back  bool          // it comes back from the trash
}

// lookAtVolumes pairs the volumes of the spec with the record, and takes up what is under way about them.
func (c *computation) lookAtVolumes() {
	c.volumes = map[spec.Address]*volume{}
	for i := range c.spec.Volumes {
		c.volumes[c.spec.Volumes[i].Address] = &volume{want: &c.spec.Volumes[i]}
	}
	for _, have := range c.st.Volumes.All() {
		v := c.volumes[have.Address]
		if v == nil {
			v = &volume{}
			c.volumes[have.Address] = v
		}
		v.have = have
	}
	for _, j := range c.jobs {
		if !j.existing || j.op.Volume == nil {
			continue
		}
		v := c.volumes[j.op.Volume.Address]
		if v == nil {
			continue
		}
		v.wait = append(v.wait, j)
		switch j.op.Action {
		case state.CreateVolume:
			v.have = j.op.Volume
		case state.DeleteVolume, state.Attach, state.Detach:
			v.stuck = true
		}
	}
}

// misfit says why a volume can't become what the spec says, and reports whether that is so.
func (c *computation) misfit(v *volume) bool {
	if v.want == nil || v.have == nil {
		return false
	}
	size, is := int64(v.want.Size)<<20, v.have.Bytes
	pool := c.poolOf(v)
	switch {
	case size < is:
		c.fail(Message{
			Code: CodeVolume, Address: v.want.Address, Source: v.want.Source, Blocks: len(c.options.Asks) > 0,
			Summary: fmt.Sprintf("%s has %d MiB and can't be made smaller, to %d MiB",
				v.want.Address, is>>20, v.want.Size),
			Detail: []string{"Take the change back, or add a smaller volume and copy what is on this one."},
		})
	case pool.Dir() != v.have.Pool.Dir():
		c.fail(Message{
			Code: CodeVolume, Address: v.want.Address, Source: v.want.Source, Blocks: len(c.options.Asks) > 0,
			Summary: fmt.Sprintf("%s is in pool %s and can't move to %s",
				v.want.Address, v.have.Pool.Dir(), pool.Dir()),
			Detail: append([]string{"Take the change back, or add a volume there and copy what is on this one."},
				c.toStay(v.have.Pool)...),
		})
	default:
		return false
	}
	return true
}

func (c *computation) volumePool(v *spec.Volume) state.Pool {
	return c.pool(&spec.Instance{Pool: v.Pool})
}

// poolOf is the pool that a volume of the spec is to be in.
func (c *computation) poolOf(v *volume) state.Pool {
	pool := c.volumePool(v.want)
	if v.have != nil && (pool.Path == "" || c.keepsPool(v.want.Pool, v.have.Pool)) {
		return v.have.Pool
	}
	return pool
}

// volumeNeeds is what the volumes of an instance ask of its host.
func (c *computation) volumeNeeds(in *spec.Instance) []placement.Volume {
	var needs []placement.Volume
	for _, at := range in.Attach {
		v := c.volumes[at.Volume]
		switch {
		case v == nil || v.want == nil:
		case v.have == nil:
			needs = append(needs, placement.Volume{
				Address: at.Volume, Pool: c.volumePool(v.want), MiB: int64(v.want.Size),
			})
		case !v.have.Pool.Shared:
			needs = append(needs, placement.Volume{Address: at.Volume, Pool: v.have.Pool, Host: v.have.Host})
		}
	}
	return needs
}

// volumeJob adds an operation on a volume after what was decided about it, and its line.
func (c *computation) volumeJob(v *volume, op state.Operation, shown ChangeAction, detail string) *job {
	ch := &Change{
		Address: op.Volume.Address, Name: op.Volume.Address.Short(), Action: shown, From: op.From, To: op.To,
		Reason: op.Reason,
	}
	if op.Instance != "" {
		ch.Address, ch.Name = op.Instance, op.Instance.Short()
	}
	if detail != "" {
		ch.Details = []string{detail}
	}
	j := c.add(&job{op: op, from: -1, to: -1, after: append([]*job(nil), v.wait...)}, ch)
	if op.Instance != "" {
		c.work[op.Instance] = append(c.work[op.Instance], j)
		if in, ok := c.st.Instances.Get(string(op.Instance)); ok {
			j.occupant = c.occupant(in)
		}
	}
	v.wait = []*job{j}
	return j
}

// ensureVolume makes a volume that isn't there on host h, or has one that nobody uses grow.
func (c *computation) ensureVolume(v *volume, h *host) {
	if v.have == nil {
		c.makeVolume(v, h)
		return
	}
	if c.grows(v) {
		c.grow(v, "", c.reaching(v.have))
	}
}

func (c *computation) makeVolume(v *volume, h *host) {
	address := v.want.Address
	lives, _ := c.st.Lives.Get(string(address))
	id := state.InstanceUUID(c.cluster(), address, lives+1)
	pool := c.volumePool(v.want)
	v.have = &state.Volume{
		Address: address, Stack: c.spec.Stack, UUID: id, Incarnation: lives + 1,
		Serial: state.VolumeSerial(v.want.Name, id),
		Host:   h.address(), Pool: pool, Path: path.Join(pool.Dir(), "np-"+id+"-volume.qcow2"), Format: "qcow2",
		Bytes: int64(v.want.Size) << 20, TrashRetention: v.want.TrashRetention,
	}
	if h.claim != nil {
		v.wait = append(v.wait, h.claim)
	}
	reason := state.Reason{Code: ReasonNew, Message: "new in the spec" + at(v.want.Source)}
	detail := fmt.Sprintf("%d MiB in %s", v.want.Size, pool.Dir())
	if last := c.deleted(v); last != nil && !last.Succeeded {
		reason.Code = ReasonSuccessor
		detail += ", empty: novaplan undelete would bring back the one that is in the trash until " +
			moment(last.Expires)
	}
	c.volumeJob(v, state.Operation{Action: state.CreateVolume, To: h.address(), Reason: reason, Volume: v.have},
		ActCreateVolume, detail)
	c.fleet.Hold(h.ordinal, pool, int64(v.want.Size))
}

// grows reports whether a volume is wanted larger than it is.
func (c *computation) grows(v *volume) bool {
	return v.want != nil && v.have != nil && !v.stuck && int64(v.want.Size)<<20 > v.have.Bytes
}

// reaching returns the host through which something is done to the file of a volume that no instance has, nil when none
// answers that sees it. One that leaves the spec is only taken when there is no other.
func (c *computation) reaching(have *state.Volume) *host {
	if !have.Pool.Shared {
		if h := c.hostAt[have.Host]; h != nil && h.reachable {
			return h
		}
		return nil // said once for the host
	}
	if c.through == nil {
		c.through = map[string]*host{}
	}
	h, known := c.through[have.Pool.Dir()]
	if !known {
		h = c.seesPool(have.Pool)
		c.through[have.Pool.Dir()] = h
	}
	// the pool's block went with the volume's
	if last := c.hostAt[have.Host]; h == nil && last != nil && last.reachable {
		return last
	}
	return h
}

// seesPool returns the first host that has a shared pool, nil when none answers.
func (c *computation) seesPool(pool state.Pool) *host {
	var leaving *host
	for _, h := range c.hosts {
		switch {
		case !h.reachable || c.fleet.Hosts[h.ordinal].Pool(pool).Room.SizeMiB == 0:
		case h.spec != nil:
			return h
		case leaving == nil:
			leaving = h
		}
	}
	return leaving
}

// grow makes a volume as large as it is wanted, through h; instance is the one that has it, "" for none.
func (c *computation) grow(v *volume, instance spec.Address, h *host) {
	if h == nil || !h.reachable {
		return
	}
	next := *v.have
	next.Bytes = int64(v.want.Size) << 20
	c.volumeJob(v, state.Operation{Action: state.GrowVolume, Instance: instance, From: h.address(), Volume: &next,
		Reason: state.Reason{Code: ReasonVolume, Message: "size changed" + at(v.want.Source)}}, ActGrowVolume,
		fmt.Sprintf("%s: %d -> %d MiB", next.Address, v.have.Bytes>>20, v.want.Size))
	c.fleet.Hold(h.ordinal, next.Pool, next.MiB()-v.have.MiB())
	v.have = &next
}

// beginWith returns the volumes that a new instance on h has from its first boot, and what must be done before. It
// reports false, and says why, when one can't be had.
func (c *computation) beginWith(in *spec.Instance, h *host) (disks []state.Disk, after []*job, ok bool) {
	for _, at := range in.Attach {
		if !c.available(in, c.volumes[at.Volume], h) {
			return nil, nil, false
		}
	}
	for _, at := range in.Attach {
		v := c.volumes[at.Volume]
		c.ensureVolume(v, h)
		disks = append(disks, v.have.DiskFor(disks))
		after = append(after, v.wait...)
		v.stuck = true
	}
	return disks, after, true
}

// available reports whether an instance on h can have a volume now, and says why not.
func (c *computation) available(in *spec.Instance, v *volume, h *host) bool {
	if v == nil || v.want == nil || c.misfit(v) {
		return false
	}
	why := ""
	switch {
	case v.have == nil && c.holds(v.want.Address):
		why = "that has to be made first"
	case v.have == nil:
		return true
	case v.stuck:
		why = "something is still being done to it"
	case v.have.Instance != "" && v.have.Instance != in.Address:
		why = "it is still attached to " + string(v.have.Instance)
	case !v.have.Pool.Shared && v.have.Host != h.address():
		why = fmt.Sprintf("it is in a local pool of %s, and the instance is on %s", c.hostName(v.have.Host), h.name())
	default:
		return true
	}
	c.fail(Message{Code: CodeVolume, Address: in.Address, Source: in.Source,
		Summary: fmt.Sprintf("%s can't have %s now: %s", in.Address, v.want.Address, why)})
	return false
}

// detach takes volumes away that an instance is no longer to have.
func (c *computation) detach(r *record) {
	for _, d := range r.have.AttachedVolumes() {
		v := c.volumes[d.Volume.Address]
		if r.want.Attaches(d.Volume.Address) || r.want.Ignores("attach") || v == nil || v.have == nil || v.stuck ||
			c.holds(d.Volume.Address) {
			continue
		}
		if c.refuseLocked(r, r.want.Locked, "detach") || !c.pluggable(r, "lose", v.have.Address) {
			v.stuck = true
			continue
		}
		c.volumeJob(v, state.Operation{Action: state.Detach, Instance: r.address(), From: r.have.Host, Volume: v.have,
			Reason: state.Reason{Code: ReasonVolume, Message: "no longer attached in the spec"}}, ActDetach,
			string(v.have.Address))
		v.free()
	}
}

// free: nothing has the volume once wait is done.
func (v *volume) free() {
	next := *v.have
	next.Instance = ""
	v.have = &next
}

// pluggable: a guest whose memory is saved has the disks that it had then, and a paused one can't let go of any.
func (c *computation) pluggable(r *record, what string, address spec.Address) bool {
	if r.domain == nil {
		return false // it is restored first
	}
	if c.inRescue(r, what+" "+string(address)) {
		return false
	}
	if p := r.domain.Power; p != PowerSaved && (p != PowerPaused || what != "lose") && !r.domain.Migrating &&
		p != PowerIncoming {
		return true
	}
	c.fail(Message{Code: CodeTransition, Address: r.address(), Source: r.source(),
		Summary: fmt.Sprintf("%s is %s and can't %s %s", r.address(), plain(r.domain.Power), what, address),
		Detail:  []string{`It must be running or stopped for that.`}})
	return false
}

// attach gives existing instances the volumes that they are to have, and does to the others what is left to do.
func (c *computation) attach() {
	if len(c.options.Asks) > 0 {
		return
	}
	for _, r := range c.kept {
		for _, at := range r.want.Attach {
			c.attachOne(r, c.volumes[at.Volume])
		}
	}
	for i := range c.spec.Volumes {
		c.idle(c.volumes[c.spec.Volumes[i].Address])
	}
	for _, have := range c.st.Volumes.All() {
		if v := c.volumes[have.Address]; v.want == nil {
			c.deleteVolume(v)
		}
	}
}

func (c *computation) attachOne(r *record, v *volume) {
	if v == nil || v.want == nil || r.want.Ignores("attach") || c.holds(v.want.Address) {
		return
	}
	if v.have != nil && v.have.Instance == r.have.Address {
		if !c.misfit(v) && c.grows(v) && !c.holds(r.address()) &&
			!c.refuseLocked(r, r.want.Locked, "to grow "+string(v.want.Address)) {
			c.grow(v, r.address(), r.host)
		}
		return
	}
	if c.refuseLocked(r, r.want.Locked, "attach") || !c.pluggable(r, "get", v.want.Address) ||
		!c.available(r.want, v, r.host) {
		return
	}
	if !c.poolOf(v).Shared && c.leavesHost(r) {
		c.warn(Message{Code: CodeVolume, Address: r.address(), Source: r.source(),
			Summary: fmt.Sprintf("%s gets %s once it has moved: apply again then", r.address(), v.want.Address)})
		return
	}
	c.ensureVolume(v, r.host)
	c.volumeJob(v, state.Operation{Action: state.Attach, Instance: r.address(), From: r.have.Host, Volume: v.have,
		Reason: state.Reason{Code: ReasonVolume, Message: "attached" + at(r.source())}}, ActAttach,
		string(v.have.Address))
	v.stuck = true
}

func (c *computation) leavesHost(r *record) bool {
	for _, j := range c.work[r.address()] {
		if j.op.Action == state.Migrate {
			return true
		}
	}
	return false
}

// idle makes a volume that no instance has: in a shared pool at once, in a local one when it is known on which host it
// is wanted.
func (c *computation) idle(v *volume) {
	if v.stuck || v.have != nil && v.have.Instance != "" || c.misfit(v) || c.holds(v.want.Address) {
		return
	}
	if v.have != nil {
		c.ensureVolume(v, nil)
		return
	}
	pool := c.volumePool(v.want)
	if h := c.hostFor(pool, int64(v.want.Size), newFile); pool.Shared && h != nil {
		c.ensureVolume(v, h)
		return
	}
	why := "its pool is local to each host, and no instance has it yet"
	if pool.Shared {
		why = fmt.Sprintf("no host has %d MiB left for it in pool %s", v.want.Size, pool.Dir())
	}
	c.warn(Message{Code: CodeVolume, Address: v.want.Address, Source: v.want.Source,
		Summary: fmt.Sprintf("%s isn't made: %s", v.want.Address, why)})
}

// hostFor returns the first host through which a pool takes so much more, nil when there is none. What returns is there
// already.
func (c *computation) hostFor(pool state.Pool, mib int64, origin fileOrigin) *host {
	for _, h := range c.hosts {
		if h.spec != nil && h.refusal == "" && c.hasRoom(h, pool, mib, origin) {
			return h
		}
	}
	return nil
}

func (c *computation) hasRoom(h *host, pool state.Pool, mib int64, origin fileOrigin) bool {
	at := c.fleet.Hosts[h.ordinal]
	p := at.Pool(pool)
	most := p.AllowedMiB
	if origin == fromTrash {
		most = p.Room.Returning().AllowedMiB(at.Limits.Ratios.Disk)
	}
	return p.Used()+mib <= most
}

// fileOrigin is where the file of a volume comes from.
type fileOrigin int

const (
	newFile   fileOrigin = iota
	fromTrash            // The file takes space in the pool already.
)

// deleteVolume puts the file of a volume that left the spec into the trash, once no instance has it.
func (c *computation) deleteVolume(v *volume) {
	if v.stuck || v.have.Instance != "" || c.holds(v.have.Address) {
		return
	}
	was := c.base().Index.Volumes[v.have.Address]
	if was != nil && was.Lifecycle.PreventDestroy {
		c.fail(Message{Code: CodePreventDestroy, Address: v.have.Address, Source: was.Source, Blocks: true,
			Summary: fmt.Sprintf("%s has prevent_destroy: it is not deleted", v.have.Address),
			Detail:  []string{"Set lifecycle.prevent_destroy = false and apply that first, or put the block back."}})
		return
	}
	if r := c.removedBlock(v.have.Address); r != nil && !r.Destroy {
		c.fail(Message{Code: CodeVolume, Address: v.have.Address, Source: r.Source, Blocks: true,
			Summary: fmt.Sprintf("%s can't be forgotten: without its block nobody would know whose its file is",
				v.have.Address),
			Detail: []string{"Put its block back, or write destroy = true: its data goes to the trash then."}})
		return
	}
	if !c.options.Destroy && c.spared(v.have.Address, "deleted") {
		return
	}
	h := c.reaching(v.have)
	if h == nil {
		return
	}
	c.volumeJob(v, state.Operation{Action: state.DeleteVolume, From: h.address(), Volume: v.have,
		Reason: state.Reason{Code: ReasonRemoved, Message: "it is no longer in the spec"}}, ActDeleteVolume,
		"kept in the trash for "+shortDuration(v.have.TrashRetention))
	v.stuck = true
}

// wrongVolume reports whether a pending operation on a volume no longer serves what is wanted.
func (c *computation) wrongVolume(op *state.Operation) bool {
	want, in := c.index.Volumes[op.Volume.Address], c.index.Instances[op.Instance]
	if op.Kind == state.Undelete { // it has the size that it had
		return want == nil
	}
	switch op.Action {
	case state.DeleteVolume:
		return want != nil
	case state.Attach:
		return want == nil || in == nil || !in.Attaches(op.Volume.Address)
	case state.Detach:
		return in == nil || in.Attaches(op.Volume.Address)
	}
	return want == nil || int64(want.Size)<<20 != op.Volume.Bytes
}
