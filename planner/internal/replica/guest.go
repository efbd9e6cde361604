package replica

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/spec"
)

// guest is an instance that has or wants a replica, as it will be when the plan's jobs are done.
type guest struct {
	want    *spec.Instance
	will    *state.Instance
	request *placement.Request // for a start on another host
	isOpen  bool               // the plan may decide about its replica

	// These are the ordinals of the hosts of the guest, of its replica, and of the replica's last complete copy, or -1.
	home, at, copyAt int

	held, room *placement.Data // what the replica takes on its host now, and what it will need
	outgrows   bool            // its disks grow beyond the room on the replica's host
	leaves     state.Reason    // why the replica needs a new host, if it does
}

// listGuests returns the instances that have or want a replica, and will have a host, in spec order.
func (p *placer) listGuests() (all []*guest) {
	st := p.given.State
	for i := range p.given.Spec.Instances {
		want := &p.given.Spec.Instances[i]
		if want.Replica == nil && st.Replicas.Len() == 0 {
			continue
		}
		have, _ := st.Instances.Get(string(want.Address))
		if want.Replica == nil && (have == nil || st.ReplicaOf(have) == nil) {
			continue
		}
		if g := p.foresee(want, have); g != nil {
			all = append(all, g)
		}
	}
	return all
}

func (p *placer) jobsOf(a spec.Address) []*draft.Job {
	if p.jobs == nil {
		p.jobs = map[spec.Address][]*draft.Job{}
		for _, j := range p.draft.Jobs {
			p.jobs[j.Op.Instance] = append(p.jobs[j.Op.Instance], j)
		}
	}
	return p.jobs[a]
}

// foresee returns a guest as its jobs leave it, or nil if it will have no host. have is nil for a new one.
func (p *placer) foresee(want *spec.Instance, have *state.Instance) *guest {
	g := &guest{want: want, will: have, home: -1, at: -1, copyAt: -1}
	if have != nil {
		g.home = p.hosts.Ordinal(have.Host)
		if r := p.given.State.ReplicaOf(have); r != nil && r.Host != have.Host {
			g.at, g.held = p.hosts.Ordinal(r.Host), fleet.ReplicaRoom(have)
			if r.Copy != nil {
				g.copyAt = p.hosts.Ordinal(r.Copy.Host)
			}
		}
	}
	for _, j := range p.jobsOf(want.Address) {
		if j.Vacates() {
			return nil
		}
		p.follow(g, j)
	}
	if g.will == nil || g.home < 0 {
		return nil
	}
	g.room, g.isOpen = fleet.ReplicaRoom(g.will), p.mayDecide(g)
	g.request = p.picker.MoveRequest(&fleet.Instance{Have: g.will, Want: want})
	// A pin would leave no host, and only a plan that moves the guest asks which hosts refuse it.
	g.request.Host, g.request.Barred = "", nil
	g.request.Reliances = nil // A replica has no traffic, and must not leave its host because of a setting.
	return g
}

// follow applies a job to a guest's host, its replica's host and its disks.
func (p *placer) follow(g *guest, j *draft.Job) {
	op := &j.Op
	switch to := p.hosts.Ordinal(op.To); {
	case op.Build != nil && (g.will == nil || op.Action == state.Create):
		g.will, g.home = fleet.WithOwnDisks(op.Build), to
	case g.will == nil:
	case op.Action == state.PlaceReplica:
		g.at = to
	case op.Action == state.Migrate && op.OntoReplica && !op.Kind.FromDead():
		g.home, g.at, g.copyAt = to, g.home, g.home
	case op.Action == state.Migrate:
		g.home = to
		if to == g.at || op.OntoReplica {
			g.at, g.held = -1, nil
		}
		if g.at < 0 || to == g.copyAt || op.Kind.FromDead() { // The record gives that copy up.
			g.copyAt = -1
		}
	default:
		g.will = withDisksAfter(g.will, op)
	}
}

// withDisksAfter returns an instance with the sizes and pools that an operation gives its disks.
func withDisksAfter(in *state.Instance, op *state.Operation) *state.Instance {
	next := *in
	switch {
	case op.Action == state.Resize:
		next.Size, next.Disks = op.Size, slices.Clone(in.Disks)
		sizes := map[string]int64{"root": op.Size.DiskMiB, "ephemeral": op.Size.EphemeralMiB}
		for i, d := range in.Disks {
			next.Disks[i].Bytes = max(d.Bytes, sizes[d.Role]<<20)
		}
	case op.Action == state.MoveDisks && op.Volume == nil:
		next.Pool, next.Disks = op.Pool, slices.Clone(in.Disks)
		for _, i := range in.DisksOutside(op.Pool) {
			next.Disks[i].Pool, next.Disks[i].Format = state.Pool{}, op.Pool.Traits().Format
		}
	case op.Action == state.Attach, op.Action == state.Detach, op.Action == state.GrowVolume,
		op.Action == state.MoveDisks:
		next.Disks = slices.DeleteFunc(slices.Clone(in.Disks), func(d state.Disk) bool {
			return d.Volume.Address == op.Volume.Address
		})
		d := op.Volume.DiskFor(next.Disks)
		if op.Action == state.MoveDisks {
			d.Volume.Pool, d.Format = op.Pool, op.Pool.Traits().Format
		}
		if op.Action != state.Detach {
			next.Disks = append(next.Disks, d)
		}
	default:
		return in
	}
	return &next
}

// mayDecide reports whether the plan may change a guest's replica. While the guest's host is out of reach, the replica
// may be all that is left of its data.
func (p *placer) mayDecide(g *guest) bool {
	a, home := g.want.Address, p.hosts.All[g.home]
	if !p.given.Owns(a) || p.holds.Has(a) || p.holds.Has(home.Address()) || home.Spec == nil || home.IsOutOfReach() ||
		g.will.Phase == state.Frozen {
		return false
	}
	// The drift controller approves all changes of a guest or none, so a placement must not hold up a repair.
	isUnasked := p.given.Options.Unasked && p.given.Desired.Base == nil
	if isUnasked && p.given.State.Busy(a) != nil {
		return false
	}
	return !slices.ContainsFunc(p.jobsOf(a), func(j *draft.Job) bool {
		return j.Approved || isUnasked && j.Op.Action != state.Create && j.Op.Action != state.Migrate
	})
}
