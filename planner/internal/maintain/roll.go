package maintain

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/relocate"
	"github.com/novaplan/novaplan/planner/internal/replica"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// planRoll finds the waves of a new roll, and proves each on the fleet as the earlier ones leave it.
func (b *board) planRoll() {
	o := b.given.Options.Roll
	r := &roller{board: b, makesRoom: b.given.MakesRoom(), unmovable: map[*guest]string{}}
	hosts, mistakes := fleet.Select(b.given.Spec, o.Hosts)
	b.draft.Errors = append(b.draft.Errors, mistakes...)
	for _, h := range b.hosts.All {
		if len(o.Hosts) == 0 && h.Spec != nil && h.Mode() != spec.ModeFenced {
			hosts = append(hosts, h.Ordinal)
		}
	}
	r.checkHosts(hosts, o.AllowForeign)
	if slices.ContainsFunc(b.draft.Jobs, func(j *draft.Job) bool { return !j.Op.Background() }) {
		b.refuse(plan.CodeTransition, "approved operations are not finished",
			"Wait for them, or run `novaplan apply`. The waves are proven on a fleet at rest.")
	}
	r.findObstacles(hosts)
	waves := r.fewestWaves(hosts, cmp.Or(o.Max, len(hosts)))
	r.waiting = hosts
	replicas := map[int][]spec.Address{}
	for _, wave := range waves {
		r.checkMajority(wave)
		r.showWave(wave)
		r.listReplicas(wave, replicas)
	}
	replica.NoteAway(r.draft, r.hosts, "serviced", replicas)
	b.undo(0)
	r.reportUnmovable(hosts, o.StopUnmovable)
	r.checkComebacks(hosts)
}

// checkHosts refuses hosts that can't be read, or have running guests about which the plan can't decide.
func (r *roller) checkHosts(hosts []int, allowForeign bool) {
	for _, i := range hosts {
		h := r.hosts.All[i]
		if h.IsOutOfReach() {
			r.refuse(plan.CodeHostUnreachable, fmt.Sprintf("%s can't be serviced: it %s", h.Name(), h.Refusal),
				"Bring it back, or name the hosts that are to be serviced.")
			continue
		}
		running := *h.Observed
		running.Domains = slices.DeleteFunc(slices.Clone(running.Domains),
			func(d observed.Domain) bool { return !d.Power.Active() })
		names := fleet.ForeignDomains(r.given.State, &running)
		summary := fmt.Sprintf("%s runs guests that aren't novaplan's, and would go down with it: %s",
			h.Name(), phrase.List(names, phrase.MaxNames))
		if len(names) > 0 && allowForeign {
			r.draft.Warn(plan.Message{Code: plan.CodeForeignGuests, Address: h.Address(), Summary: summary})
		} else if len(names) > 0 {
			r.refuse(plan.CodeForeignGuests, summary, "Adopt, move or stop them, or accept that with -allow-foreign.")
		}
	}
	for _, inst := range r.mover.Residents() {
		isOff := inst.Have.Phase == state.Active && (inst.Domain == nil || !inst.Domain.Power.Active())
		if !inst.Decidable && !isOff && len(r.draft.JobsOf(inst.Address())) == 0 &&
			slices.Contains(hosts, inst.Host.Ordinal) {
			r.refuse(plan.CodeTransition,
				fmt.Sprintf("%s on %s can be neither moved nor stopped now", inst.Address(), inst.Host.Name()),
				"It is frozen, busy, or not as the record has it. `novaplan plan` says more.")
		}
	}
}

// findObstacles marks the guests of some hosts that can't move whatever room there is, and reports whether it has.
func (r *roller) findObstacles(hosts []int) bool {
	return r.markUnmovable(hosts, func(bundle []*guest) string {
		for _, g := range bundle {
			if why := r.mover.Obstacle(g.Instance); why != "" && len(bundle) > 1 {
				return fmt.Sprintf("%s: %s", g.Address(), why)
			} else if why != "" {
				return why
			}
		}
		return ""
	})
}

// findHomeless is findObstacles for the guests that no other host takes now.
func (r *roller) findHomeless(hosts []int) bool {
	return r.markUnmovable(hosts, func(bundle []*guest) string {
		why := r.whyStuck([]int{bundle[0].host}, bundle)
		if why.Code != plan.CodeNotTogether {
			return ""
		}
		return strings.Join(append([]string{strings.TrimPrefix(why.Summary, string(bundle[0].Address())+" ")},
			why.Detail...), ". ")
	})
}

func (r *roller) markUnmovable(hosts []int, reasonOf func(bundle []*guest) string) (marked bool) {
	for _, i := range hosts {
		for _, bundle := range r.bundlesOn(i) {
			if why := reasonOf(bundle); why != "" {
				for _, g := range bundle {
					r.unmovable[g], marked = why, true
				}
			}
		}
	}
	return marked
}

// fewestWaves returns the best waves that it finds. If hosts are left that it can't empty, it tries with those first,
// and then without their homeless guests. Failing that, it reports one and returns nil.
func (r *roller) fewestWaves(hosts []int, most int) [][]int {
	for len(hosts) > 0 {
		orders := r.orders(hosts)
		waves, stuck := r.bestOf(orders, most)
		for try := 0; waves == nil && try < maxReorders; try++ {
			orders = [][]int{slices.Concat(stuck, slices.DeleteFunc(orders[0], func(i int) bool {
				return slices.Contains(stuck, i)
			}))}
			waves, stuck = r.bestOf(orders, most)
		}
		if waves != nil {
			return waves
		}
		if !r.findHomeless(stuck) {
			r.fillWaves(orders[0], most)
			r.refuseWave(stuck[:1], "Add room, stop some guests, or name only the other hosts.")
			r.undo(0)
			break
		}
	}
	return nil
}

// maxReorders is how often the hosts that were left are put first.
const maxReorders = 2

// manyHosts is the size beyond which the first order that works is taken. Large waves differ little by order.
const manyHosts = 100

// bestOf returns the fewest waves of several orders, of equal size if that takes no more. If no order empties all
// hosts, it returns the hosts that the last order could not empty.
func (r *roller) bestOf(orders [][]int, most int) (best [][]int, stuck []int) {
	defer r.undo(0)
	var bestOrder []int
	for _, order := range orders {
		waves := r.fillWaves(order, most)
		if len(r.waiting) == 0 && (best == nil || len(waves) < len(best)) {
			best, bestOrder = waves, order
		}
		if r.undo(0); best != nil && (len(best) <= max(2, (len(order)+most-1)/most) || len(order) > manyHosts) {
			break
		}
	}
	if best == nil {
		return nil, r.waiting
	}
	if size := (len(bestOrder) + len(best) - 1) / len(best); size < len(best[0]) {
		if even := r.fillWaves(bestOrder, size); len(r.waiting) == 0 && len(even) <= len(best) {
			best = even
		}
	}
	return best, nil
}

// orders returns the hosts with the zones taking turns, and within these the largest first, the emptiest first, and
// the largest and smallest in turn.
func (r *roller) orders(hosts []int) (all [][]int) {
	by := func(key func(*placement.Host) int64) []int {
		return slices.SortedStableFunc(slices.Values(hosts), func(a, b int) int {
			return cmp.Compare(key(r.future.Hosts[a]), key(r.future.Hosts[b]))
		})
	}
	largest := by(func(h *placement.Host) int64 { return -h.Limits.AllowedMemoryMiB() })
	mixed := make([]int, len(hosts))
	for k := range mixed {
		mixed[k] = largest[[]int{k / 2, len(hosts) - 1 - k/2}[k%2]]
	}
	for _, order := range [][]int{largest, by(func(h *placement.Host) int64 { return h.Used().MemoryMiB }), mixed} {
		turn, seen := map[int]int{}, map[string]int{}
		for _, i := range order {
			seen[r.future.Hosts[i].Zone]++
			turn[i] = seen[r.future.Hosts[i].Zone]
		}
		slices.SortStableFunc(order, func(a, b int) int { return turn[a] - turn[b] })
		all = append(all, order)
	}
	return all
}

// fillWaves makes each wave as large as it can, and leaves their moves on the board. The hosts that it couldn't empty
// are left waiting.
func (r *roller) fillWaves(order []int, most int) (waves [][]int) {
	for r.waiting = slices.Clone(order); len(r.waiting) > 0; {
		wave, _ := largestSet(r.waiting, most, func(hosts []int) bool {
			before := len(r.moves)
			defer r.undo(before)
			budget := r.extra
			if len(hosts) == 1 {
				budget = r.budget
			}
			if r.stopsTooMany(hosts) || r.costsMajority(hosts) || !r.emptyWave(hosts, budget.Part(waveWork(hosts))) {
				return false
			}
			// One more wave takes less time than a copy of all disks of a guest.
			return len(hosts) == 1 || !slices.ContainsFunc(r.moves[before:], move.missesReplica)
		})
		if len(wave) == 0 || !r.passWave(wave) {
			break
		}
		slices.Sort(wave)
		waves = append(waves, wave)
	}
	return waves
}

// waveWork is the budget for emptying hosts. A wave can do without one more host, but not without its first.
func waveWork(hosts []int) int {
	if len(hosts) > 1 {
		return placement.SearchWork / 16
	}
	return placement.SearchWork
}

// passWave empties the hosts of a wave, which then wait no longer.
func (r *roller) passWave(wave []int) bool {
	if !r.emptyWave(wave, placement.NewBudget(waveWork(wave))) {
		return false
	}
	r.waiting = slices.DeleteFunc(slices.Clone(r.waiting), func(i int) bool { return slices.Contains(wave, i) })
	return true
}

// showWave passes a wave that was found before, and adds it to the plan.
func (r *roller) showWave(hosts []int) {
	before := len(r.moves)
	r.passWave(hosts)
	wave := plan.Wave{Moves: len(r.moves) - before}
	for _, g := range r.stopsOn(hosts) {
		wave.Stops = append(wave.Stops, g.Address())
	}
	for _, i := range hosts {
		wave.Hosts, wave.Stay = append(wave.Hosts, r.future.Hosts[i].Address), wave.Stay+len(r.guests[i])
	}
	wave.Stay -= len(wave.Stops)
	for _, m := range r.moves[before:] {
		op := state.Operation{Action: state.Migrate, Kind: state.Cold, Instance: m.guest.Address(),
			From: r.future.Hosts[m.from].Address, To: r.future.Hosts[m.to].Address,
			OntoReplica: m.request.Replica.IsOn(m.to)}
		if m.missesReplica() {
			partner := r.future.Hosts[m.request.Replica.To].Name
			relocate.WarnOfFullCopy(r.draft, m.guest.Instance, partner+", which has its replica then, can't take it")
		} else if _, why := r.picker.ReplicaFor(m.guest.Instance); why != "" {
			relocate.WarnOfFullCopy(r.draft, m.guest.Instance, why)
		}
		if m.guest.isActive() {
			op.Kind = state.Live
		}
		r.draft.Foreseen = append(r.draft.Foreseen, op)
	}
	r.draft.Waves = append(r.draft.Waves, wave)
}

// listReplicas adds the guests whose replicas are on the hosts of a wave, once those are empty.
func (r *roller) listReplicas(hosts []int, byHost map[int][]spec.Address) {
	if r.given.State.Replicas.Len() == 0 {
		return
	}
	for _, residents := range r.guests {
		for _, g := range residents {
			at := -1
			if usable := g.request.Replica; usable != nil { // It follows the moves so far.
				at = usable.To
			} else if recorded := r.given.State.ReplicaOf(g.Have); recorded != nil {
				at = r.hosts.Ordinal(recorded.Host)
			}
			if slices.Contains(hosts, at) {
				byHost[at] = append(byHost[at], g.Address())
			}
		}
	}
}

// reportUnmovable names the running guests that stay on their hosts.
func (r *roller) reportUnmovable(hosts []int, mayStop bool) {
	m := plan.Message{Code: plan.CodeUnmovable, Blocks: !mayStop}
	for _, g := range r.stopsOn(hosts) {
		m.Detail = append(m.Detail, fmt.Sprintf("%s on %s: %s", g.Address(), g.Host.Name(), r.unmovable[g]))
		r.checkStoppable(g)
	}
	m.Summary = phrase.Count(len(m.Detail), "running guest", "running guests") + " can't move"
	switch {
	case len(m.Detail) == 0:
	case mayStop:
		m.Summary += ", and will be stopped and started again"
		r.draft.Warn(m)
	default:
		m.Detail = append(m.Detail, "With -stop-unmovable, each is shut down for its host's wave and started afterwards.")
		r.draft.Fail(m)
	}
}

// checkStoppable refuses a guest that a stop and a start would not bring back as it is.
func (r *roller) checkStoppable(g *guest) {
	is := g.StateName()
	if g.Want.Locked != "" {
		is = "locked"
	}
	if is != string(spec.Running) {
		r.refuse(plan.CodeUnmovable, fmt.Sprintf("%s can't move, and isn't stopped because it is %s", g.Address(), is),
			fmt.Sprintf("Change that in its block, or leave %s out.", g.Host.Name()))
	}
}

// checkComebacks refuses the guests that stay on their hosts, running or not, and may not start after a reboot.
func (r *roller) checkComebacks(hosts []int) {
	for _, i := range hosts {
		for _, g := range r.guests[i] {
			found := slices.DeleteFunc(r.given.State.RecordedStartObstacles(g.Have), func(o state.Obstacle) bool {
				// A guest that is off loses only what the reboot takes from it.
				return o.IsIgnoredBy(g.Want) || !g.isActive() && o.Prevents == state.CanStartAgain
			})
			if len(found) == 0 || g.isActive() && r.unmovable[g] == "" {
				continue
			}
			m := plan.Message{Code: plan.CodeAdopted, Address: g.Address(), Source: g.Source(),
				Summary: fmt.Sprintf("%s stays on %s, and %s", g.Address(), g.Host.Name(), found[0].Lack()),
				Detail:  found.Explain(g.Address()), Blocks: len(found.Heeded(g.Want)) > 0}
			if m.Blocks {
				r.draft.Fail(m)
			} else {
				r.draft.Warn(m)
			}
		}
	}
}
