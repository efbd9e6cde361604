package maintain

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/relocate"
	"github.com/novaplan/novaplan/planner/internal/schedule"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// roller empties the hosts of a roll. Planning and continuing a roll both use emptyWave, so on an unchanged fleet the
// moves are those that were proven.
type roller struct {
	*board
	makesRoom bool
	waiting   []int             // the hosts whose wave has not ended
	unmovable map[*guest]string // with the reason
}

// bundlesOn returns the guests that have to leave a host, in sets that must stay together. A guest that is off only
// comes along with one that runs.
func (r *roller) bundlesOn(host int) (all [][]*guest) {
	guests := r.guests[host]
	rs := make([]*placement.Request, len(guests))
	for k, g := range guests {
		rs[k] = g.request
	}
	for _, positions := range r.future.Bundles(rs) {
		var bundle []*guest
		for _, k := range positions {
			bundle = append(bundle, guests[k])
		}
		if slices.ContainsFunc(bundle, (*guest).isActive) &&
			!slices.ContainsFunc(bundle, func(g *guest) bool { return r.unmovable[g] != "" }) {
			all = append(all, bundle)
		}
	}
	return all
}

func (g *guest) isActive() bool { return g.Domain.Power.Active() }

func (r *roller) leaving(hosts []int) (all []*guest) {
	for _, i := range slices.Sorted(slices.Values(hosts)) {
		all = append(all, slices.Concat(r.bundlesOn(i)...)...)
	}
	slices.SortStableFunc(all, func(a, b *guest) int {
		return relocate.CompareByReplica(a.request.Replica, b.request.Replica)
	})
	return all
}

// emptyWave moves the guests off some hosts, and reports whether all found a place. If not, none has moved.
func (r *roller) emptyWave(hosts []int, budget *placement.Budget) bool {
	defer r.future.Close(hosts...)()
	leaving := r.leaving(hosts)
	rs, lower := r.lift(leaving...)
	found := r.search(rs, budget)
	var free []*guest
	var bystanders []placement.Bystander
	if found.Outcome != placement.Found && r.makesRoom {
		free, bystanders = r.bystanders()
		found = r.picker.Index.MakeRoom(rs, bystanders, budget)
	}
	lower()
	for _, a := range found.Aside {
		r.move(free[a.Bystander], a.To, relocate.RoomReason(r.future, rs, bystanders, found, a))
	}
	for k, to := range found.Hosts {
		r.move(leaving[k], to, r.reasonOf(leaving[k].host))
	}
	return found.Outcome == placement.Found
}

func (r *roller) reasonOf(host int) state.Reason {
	return state.Reason{Code: plan.ReasonRoll, Message: fmt.Sprintf("a roll services %s", r.future.Hosts[host].Name)}
}

// search prefers the hosts that no later wave empties, so that most guests move only once. A guest with a replica goes
// there all the same, because a second short move costs less than one copy of its disks.
func (r *roller) search(rs []*placement.Request, budget *placement.Budget) placement.Solution {
	if !r.future.HasRoomInTotal(rs) {
		return placement.Solution{Outcome: placement.Impossible}
	}
	n := 0 // leaving has put those with a replica first.
	for n < len(rs) && rs[n].Replica != nil {
		n++
	}
	hosts := r.picker.Index.PickEach(rs[:n])
	r.future.PutAll(rs[:n], hosts)
	reopen := r.future.Close(r.waiting...)
	hosts = append(hosts, r.picker.Index.PickEach(rs[n:])...)
	reopen()
	r.future.PutAll(rs[n:], hosts[n:])
	for k, q := range rs {
		if hosts[k] < 0 {
			hosts[k] = r.picker.Index.Pick(q)
			r.future.PutAll(rs[k:k+1], hosts[k:k+1])
		}
	}
	if r.future.RemoveAll(rs, hosts); slices.Contains(hosts, -1) {
		return r.picker.Index.Search(rs, budget)
	}
	return placement.Solution{Outcome: placement.Found, Hosts: hosts}
}

func (r *roller) bystanders() (free []*guest, all []placement.Bystander) {
	for _, g := range slices.Concat(r.guests...) {
		if g.isFree && r.unmovable[g] == "" && r.future.Hosts[g.host].IsOpen() {
			free, all = append(free, g), append(all, placement.Bystander{Request: g.request, Host: g.host})
		}
	}
	return free, all
}

// stopsOn returns the guests that have to be stopped for a wave.
func (r *roller) stopsOn(hosts []int) (all []*guest) {
	for _, i := range hosts {
		for _, g := range r.guests[i] {
			if r.unmovable[g] != "" && g.isActive() {
				all = append(all, g)
			}
		}
	}
	return all
}

// stopsTooMany reports whether a wave would stop guests of one group or block on several hosts, beyond its update
// limit.
func (r *roller) stopsTooMany(hosts []int) bool {
	down := map[spec.Address][]*guest{}
	for _, g := range r.stopsOn(hosts) {
		for _, scope := range slices.Compact([]spec.Address{r.given.State.UpdateScope(g.Want), g.Want.Group}) {
			down[scope] = append(down[scope], g)
			if scope != "" && down[scope][0].host != g.host && len(down[scope]) > r.given.State.UpdateLimit(scope) {
				return true
			}
		}
	}
	return false
}

// whyStuck says why some guests find no places while hosts are closed, or returns no message if they do.
func (r *roller) whyStuck(hosts []int, guests []*guest) (why plan.Message) {
	defer r.future.Close(hosts...)()
	rs, lower := r.lift(guests...)
	defer lower()
	found := r.picker.Index.Search(rs, r.budget.Part(placement.SearchWork))
	if found.Outcome == placement.Found {
		return why
	}
	why = r.picker.DescribeFailure(rs, found)
	_, bystanders := r.bystanders()
	if found = r.picker.Index.MakeRoom(rs, bystanders, r.picker.Budget()); found.Outcome == placement.Found {
		why.Detail = []string{relocate.AdviseRoom(found)}
		if r.makesRoom {
			return plan.Message{}
		}
	} else if found.CutShort {
		why.Detail = []string{schedule.RoomGaveUp}
	}
	return why
}

// refuseWave reports hosts that emptyWave has failed to empty.
func (r *roller) refuseWave(hosts []int, advice string) {
	why := r.whyStuck(hosts, r.leaving(hosts))
	r.refuse(plan.CodeDrainRefused, "no way to empty "+r.hosts.Names(hosts)+" was found",
		slices.DeleteFunc(slices.Concat([]string{why.Summary}, why.Detail, []string{advice}),
			func(line string) bool { return line == "" })...)
}
