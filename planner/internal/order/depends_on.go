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
	if all := expandDependencies(given); len(all) > 0 {
		ups, stops := jobsByInstance(out, (*draft.Job).StartsGuest), jobsByInstance(out, stopsGuest)
		for _, d := range withoutCycles(out, all) {
			var awaited []*draft.Job
			for _, on := range d.On {
				if awaited = append(awaited, ups[on]...); checks[on] != nil {
					awaited = append(awaited, checks[on])
				}
			}
			linkAll(given, out, jobsOfDependents(ups, d), awaited)
			linkAll(given, out, jobsOf(stops, d.On), jobsOfDependents(stops, d))
		}
	}
	downs := jobsByInstance(out, func(j *draft.Job) bool { return j.Op.Action == state.Terminate })
	if len(downs) > 0 { // Terminated instances are described only by the base spec.
		for _, d := range given.Base().Spec.Dependencies() {
			linkAll(given, out, jobsOf(downs, d.On), jobsOfDependents(downs, d))
		}
	}
}

// restartAfterDependencies lets a guest restart only once those of its dependencies that have a ready block are ready.
// It comes after the ordering by room, which prevails.
func restartAfterDependencies(given *input.Given, out *draft.Draft, checks checks) {
	if len(checks) == 0 {
		return
	}
	restarts := jobsByInstance(out, func(j *draft.Job) bool { return j.TakesGuestAway() && j.Op.WatchesGuest() })
	for _, d := range expandDependencies(given) {
		later := jobsOfDependents(restarts, d)
		if len(later) == 0 {
			continue
		}
		var awaited []*draft.Job
		earlier := map[*draft.Job]bool{}
		for _, on := range d.On {
			if check := checks[on]; check != nil && given.Index.Instances[on].Ready != nil {
				awaited = append(awaited, check)
				markWithDependencies(check, earlier)
			}
		}
		linkAll(given, out, slices.DeleteFunc(later, func(j *draft.Job) bool { return earlier[j] }), awaited)
	}
}

func jobsOf(jobs map[spec.Address][]*draft.Job, instances []spec.Address) (found []*draft.Job) {
	for _, a := range instances {
		found = append(found, jobs[a]...)
	}
	return found
}

func jobsOfDependents(jobs map[spec.Address][]*draft.Job, d *spec.Dependency) (found []*draft.Job) {
	for _, in := range d.By {
		found = append(found, jobs[in.Address]...)
	}
	return found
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

// expandDependencies returns the dependencies of the spec, with the instances of a block in place of its address.
func expandDependencies(given *input.Given) []*spec.Dependency {
	all := given.Spec.Dependencies()
	if len(all) == 0 {
		return nil
	}
	blocks := instancesByBlock(given)
	for _, d := range all {
		names := d.On
		d.On = make([]spec.Address, 0, len(names))
		for _, a := range names {
			if given.Index.Instances[a] != nil {
				d.On = append(d.On, a)
			} else {
				d.On = append(d.On, blocks[a]...)
			}
		}
	}
	return all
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

// withoutCycles reports the dependencies that close a cycle, and leaves them out. Only then does it look at each
// instance by itself, so that the others of its block keep theirs.
func withoutCycles(out *draft.Draft, all []*spec.Dependency) []*spec.Dependency {
	hasCycle := false
	findCycles(all, func(*spec.Dependency, spec.Address) { hasCycle = true })
	if !hasCycle {
		return all
	}
	var single []*spec.Dependency
	for _, d := range all {
		for i := range d.By {
			single = append(single, &spec.Dependency{On: d.On, By: d.By[i : i+1]})
		}
	}
	findCycles(single, func(d *spec.Dependency, on spec.Address) {
		in := d.By[0]
		d.On = slices.DeleteFunc(slices.Clone(d.On), func(a spec.Address) bool { return a == on })
		out.Fail(plan.Message{Code: plan.CodeCircular, Address: in.Address, Source: in.Source,
			Summary: fmt.Sprintf("%s depends on %s, which depends on it", in.Address, on),
			Detail:  []string{"This one dependency is left out. Remove one of them."}})
	})
	return single
}

// findCycles searches depth first, and calls found for each address that leads back.
func findCycles(all []*spec.Dependency, found func(d *spec.Dependency, on spec.Address)) {
	of := spec.ByDependent(all)
	isOpen := map[*spec.Dependency]bool{} // It has all that were visited.
	var visit func(d *spec.Dependency)
	visit = func(d *spec.Dependency) {
		if _, isVisited := isOpen[d]; isVisited || d == nil {
			return
		}
		isOpen[d] = true
		for _, on := range d.On {
			if isOpen[of[on]] {
				found(d, on)
			}
			visit(of[on])
		}
		isOpen[d] = false
	}
	for _, d := range all {
		visit(d)
	}
}
