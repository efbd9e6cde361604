package planner

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// giveUp leaves out the blocked jobs and everything that depends on them, and says why: those that only lack room have
// no legal order of steps, the others depend on one that has none.
func (o *ordering) giveUp(blocked []*job) {
	given := o.withDependents(blocked)
	told := map[spec.Address]bool{}
	for _, j := range blocked {
		if !j.existing && o.moves(j) && o.ready(j) {
			o.tellUnplaced(j, told, "nothing can make the first step", Message{
				Summary: fmt.Sprintf("%s can't go to %s: every order of steps would overcommit a host",
					j.op.Instance, o.hosts[j.to].name()),
				Detail: []string{"A swap of full hosts needs room on a third one. Add a host, or free some room."}})
		}
	}
	for _, j := range given {
		if j.existing {
			continue
		}
		j.dropped = true
		if o.moves(j) && o.homes[j] == nil { // the other half of a hop says where it goes
			o.tellUnplaced(j, told, "it hangs on something that has no legal order of steps", Message{
				Summary: fmt.Sprintf("%s doesn't go to %s yet: it goes with, or comes after, "+
					"something that has no legal order of steps",
					j.op.Instance, o.hosts[j.to].name()),
				Detail: []string{"It is planned again once that is done."}})
		}
	}
	for _, j := range given {
		if !j.existing && j.op.Instance != "" && !told[j.op.Instance] {
			told[j.op.Instance] = true
			o.fail(Message{
				Code: CodeNoOrder, Address: j.op.Instance, Source: o.sourceOf(j), Blocks: j.op.Kind == state.Undelete,
				Summary: fmt.Sprintf("%s: no %s yet, for it comes after something that has no legal order of steps",
					j.op.Instance, j.op.Action),
				Detail: []string{"It is planned again once that is done."},
			})
		}
	}
}

// moves: the job brings an instance to a host.
func (o *ordering) moves(j *job) bool {
	return j.op.Action == state.Migrate || j.op.Action == state.Create
}

// tellUnplaced reports, once, an instance that doesn't get to where it would fit in the end: why is a clause for the
// list of what isn't placed, m the error.
func (o *ordering) tellUnplaced(j *job, told map[spec.Address]bool, why string, m Message) {
	if j.change == nil || told[j.op.Instance] {
		return
	}
	told[j.op.Instance] = true
	m.Code, m.Address, m.Source = CodeNoOrder, j.op.Instance, o.sourceOf(j)
	m.Blocks = j.op.Kind == state.Undelete // or a new instance takes its place
	o.plan.Unplaced = append(o.plan.Unplaced, Unplaced{Address: j.op.Instance, Source: m.Source,
		Reason: state.Reason{
			Code: CodeNoOrder, Message: "would fit on " + o.hosts[j.to].name() + " in the end, but " + why,
		}})
	o.fail(m)
}

func (o *ordering) sourceOf(j *job) spec.Source {
	if in := o.index.Instances[j.op.Instance]; in != nil {
		return in.Source
	}
	return spec.Source{}
}

// withDependents adds to the blocked jobs what can't be done without them, though carryOut found room for it: the other
// moves of a group that goes as a whole, the first half of a hop that never gets home, and everything that comes after
// one of these.
func (o *ordering) withDependents(blocked []*job) []*job {
	all := slices.Clone(blocked)
	given, units := map[*job]bool{}, map[spec.Address]bool{}
	for next := 0; ; {
		for ; next < len(all); next++ {
			j := all[next]
			given[j] = true
			if !j.existing && j.op.Unit != "" {
				units[j.op.Unit] = true
			}
		}
		for _, j := range o.jobs {
			goes := units[j.op.Unit] || given[o.homes[j]] ||
				slices.ContainsFunc(j.after, func(before *job) bool { return given[before] })
			if goes && !given[j] && !j.existing {
				all = append(all, j)
			}
		}
		if next == len(all) {
			return all
		}
	}
}
