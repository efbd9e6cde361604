package planner

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/placement"
)

// hop breaks a circle: one of the blocked moves goes to a third host first, which makes room for the
// others, and from there to where it belongs. It reports whether it found one.
func (o *ordering) hop(blocked []*job) bool {
	for _, j := range blocked {
		if j.op.Action != state.Migrate || j.op.Kind.FromDead() || j.existing || j.op.Unit != "" ||
			j.op.Reason.Code == ReasonHop || !o.ready(j) {
			continue
		}
		via := o.via(j)
		if via < 0 {
			continue
		}
		o.split(j, via)
		return true
	}
	return false
}

// ready: nothing but room is missing.
func (o *ordering) ready(j *job) bool {
	for _, before := range j.after {
		if !o.done[before] {
			return false
		}
	}
	return true
}

// via picks the third host, as things are now. Where the instance is pinned or zoned to is where it
// goes in the end, not on the way.
func (o *ordering) via(j *job) int {
	in, ok := o.st.Instances.Get(string(j.op.Instance))
	want := o.index.Instances[j.op.Instance]
	if !ok || want == nil {
		return -1
	}
	q := o.moveRequest(&record{have: in, want: want})
	q.Host, q.Zone = "", ""
	q.Tried = append(q.Tried, j.op.From, j.op.To)
	o.now.Remove(j.from, j.occupant)
	p := o.policy.Rank(o.now, q, false)
	o.now.Put(j.from, j.occupant)
	return o.ordinalOf(p)
}

func (o *ordering) ordinalOf(p *placement.Placement) int {
	if p.Host == "" {
		return -1
	}
	return o.ordinal(p.Host)
}

// tighten makes order matter on a host that a guest only passes through: placement didn't reckon with it there, so it
// may have to wait for departures, and others for its own.
func (o *ordering) tighten(at int) {
	if o.tight[at] != nil {
		return
	}
	t := &tightHost{}
	for _, d := range o.departed {
		if d.from == at {
			t.left = append(t.left, d)
		}
	}
	o.tight[at] = t
}

// split replaces a move by two: to the host via, and from there to where it belongs.
func (o *ordering) split(j *job, via int) {
	first := &job{
		op: state.Operation{
			Action: state.Migrate, Instance: j.op.Instance, From: j.op.From, To: o.hosts[via].address(),
			Kind: j.op.Kind, Size: j.op.Size,
			Phase: state.Pending, Reason: state.Reason{
				Code: ReasonHop, Message: fmt.Sprintf("makes room on %s, on the way to %s",
					o.hosts[j.from].name(), o.hosts[j.to].name()),
			},
		},
		from: j.from, to: via, occupant: j.occupant, after: j.after, change: j.change,
	}
	o.tighten(via)
	if claim := o.hosts[via].claim; claim != nil {
		first.after = append(first.after, claim)
	}
	j.op.From, j.from, j.after = first.op.To, via, []*job{first}
	j.op.Reason.Code = ReasonHop
	o.jobs = append(o.jobs, first)
	o.homes[first] = j
	o.step(first)
	if j.change != nil {
		j.change.Details = append(j.change.Details, "over "+o.hosts[via].name()+", which makes room for a swap")
		j.change.Bytes *= 2
	}
}
