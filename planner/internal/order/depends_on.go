package order

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// applyDependsOn creates and starts instances after their depends_on dependencies, and stops and terminates them in
// the opposite order. A dependency with a readiness check must have passed it. Instances without a job in this plan are
// not waited for.
func applyDependsOn(given *input.Given, out *draft.Draft, checks checks) {
	if !anyDependsOn(given) {
		return
	}
	blocks := instancesByBlock(given)
	ups, downs := jobsByInstance(out, (*draft.Job).StartsGuest), jobsByInstance(out, func(j *draft.Job) bool {
		return j.Op.Action == state.Terminate
	})
	stops := jobsByInstance(out, stopsGuest)
	graph := &dependencies{after: map[spec.Address][]spec.Address{}}
	for i := range given.Spec.Instances {
		in := &given.Spec.Instances[i]
		var awaited []*draft.Job
		for _, name := range in.DependsOn {
			for _, on := range expandAddress(given, name, blocks) {
				if !graph.add(in.Address, on) {
					reportCircularDependency(out, in, on)
					continue
				}
				if awaited = append(awaited, ups[on]...); checks[on] != nil {
					awaited = append(awaited, checks[on])
				}
				link(stops[on], stops[in.Address])
			}
		}
		link(ups[in.Address], awaited)
	}
	// Terminated instances are described only by the base spec.
	base := given.Base().Spec.Instances
	for i := range base {
		for _, on := range base[i].DependsOn {
			link(downs[on], downs[base[i].Address])
		}
	}
}

// restartAfterDependencies lets a guest restart only once those of its dependencies that have a ready block are ready.
// It comes after the ordering by room, which prevails.
func restartAfterDependencies(given *input.Given, out *draft.Draft, checks checks) {
	if len(checks) == 0 || !anyDependsOn(given) {
		return
	}
	blocks := instancesByBlock(given)
	var names []spec.Address // Neighbours mostly have the same dependencies.
	var awaited []*draft.Job
	var earlier map[*draft.Job]bool
	for _, j := range out.Jobs {
		in := given.Index.Instances[j.Op.Instance]
		if j.Approved || in == nil || !j.TakesGuestAway() || !j.Op.WatchesGuest() {
			continue
		}
		if !slices.Equal(names, in.DependsOn) {
			names, awaited, earlier = in.DependsOn, nil, map[*draft.Job]bool{}
			for _, name := range names {
				for _, on := range expandAddress(given, name, blocks) {
					if check := checks[on]; check != nil && given.Index.Instances[on].Ready != nil {
						awaited = append(awaited, check)
						markWithDependencies(check, earlier)
					}
				}
			}
		}
		if !earlier[j] {
			link([]*draft.Job{j}, awaited)
		}
	}
}

func anyDependsOn(given *input.Given) bool {
	has := func(in spec.Instance) bool { return len(in.DependsOn) > 0 }
	return slices.ContainsFunc(given.Spec.Instances, has) || slices.ContainsFunc(given.Base().Spec.Instances, has)
}

// jobsByInstance returns the new jobs of a kind, by instance.
func jobsByInstance(out *draft.Draft, kind func(*draft.Job) bool) map[spec.Address][]*draft.Job {
	found := map[spec.Address][]*draft.Job{}
	for _, j := range out.Jobs {
		if !j.Approved && kind(j) {
			found[j.Op.Instance] = append(found[j.Op.Instance], j)
		}
	}
	return found
}

// expandAddress returns the instance with an address, or all instances of the block with it.
func expandAddress(given *input.Given, a spec.Address, blocks map[spec.Address][]spec.Address) []spec.Address {
	if given.Index.Instances[a] != nil {
		return []spec.Address{a}
	}
	return blocks[a]
}

// instancesByBlock returns the instances of each block.
func instancesByBlock(given *input.Given) map[spec.Address][]spec.Address {
	all := map[spec.Address][]spec.Address{}
	for i := range given.Spec.Instances {
		a := given.Spec.Instances[i].Address
		all[a.Block()] = append(all[a.Block()], a)
	}
	return all
}

func link(later, earlier []*draft.Job) {
	for _, j := range later {
		if len(earlier) == 1 {
			j.WaitFor(earlier[0])
			continue
		}
		has := make(map[*draft.Job]bool, len(j.After)+len(earlier))
		for _, before := range j.After {
			has[before] = true
		}
		for _, before := range earlier {
			if !has[before] {
				has[before], j.After = true, append(j.After, before)
			}
		}
	}
}

func reportCircularDependency(out *draft.Draft, in *spec.Instance, on spec.Address) {
	out.Fail(plan.Message{Code: plan.CodeCircular, Address: in.Address, Source: in.Source,
		Summary: fmt.Sprintf("%s depends on %s, which depends on it", in.Address, on),
		Detail:  []string{"This one dependency is left out. Remove one of them."}})
}

// dependencies is the graph of depends_on, kept free of cycles.
type dependencies struct {
	after map[spec.Address][]spec.Address
}

// add notes that a depends on b, unless b already depends on a.
func (d *dependencies) add(a, b spec.Address) bool {
	if a == b || d.reaches(b, a, map[spec.Address]bool{}) {
		return false
	}
	d.after[a] = append(d.after[a], b)
	return true
}

func (d *dependencies) reaches(from, to spec.Address, seen map[spec.Address]bool) bool {
	for _, next := range d.after[from] {
		if next == to {
			return true
		}
		if !seen[next] {
			seen[next] = true
			if d.reaches(next, to, seen) {
				return true
			}
		}
	}
	return false
}
