package maintain

import (
	"slices"
	"sort"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/relocate"
	"github.com/novaplan/novaplan/planner/internal/schedule"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
)

// board is the future fleet with moves that can be taken back.
type board struct {
	given  *input.Given
	hosts  *fleet.Hosts
	picker *schedule.Picker
	future *placement.Fleet
	mover  *relocate.Mover
	draft  *draft.Draft
	budget *placement.Budget // for the searches that a plan needs
	extra  *placement.Budget // for searches that only improve it

	guests [][]*guest // by host, in order of address
	moves  []move
}

// guest is a resident about which the plan may decide.
type guest struct {
	*fleet.Instance
	request *placement.Request
	host    int  // after the moves so far
	isFree  bool // see relocate.Mover.IsFree
}

type move struct {
	guest    *guest
	from, to int
	reason   state.Reason
	refix    func()             // see placement.Fleet.Unfix
	request  *placement.Request // the guest's before the move
}

// Run plans the rebalance or the roll that the options ask for.
func Run(
	given *input.Given, hosts *fleet.Hosts, picker *schedule.Picker, future *placement.Fleet, mover *relocate.Mover,
	out *draft.Draft,
) {
	b := &board{
		given: given, hosts: hosts, picker: picker, future: future, mover: mover, draft: out,
		budget: placement.NewBudget(32 * placement.SearchWork), extra: placement.NewBudget(2 * placement.SearchWork),
		guests: make([][]*guest, len(hosts.All)),
	}
	for _, inst := range mover.Residents() {
		if at := inst.Host.Ordinal; inst.Decidable && len(out.JobsOf(inst.Address())) == 0 {
			b.guests[at] = append(b.guests[at], &guest{inst, mover.Request(inst), at, mover.IsFree(inst)})
		}
	}
	switch o, rolling := given.Options, given.State.Roll != nil; {
	case o.Roll != nil && o.Roll.Continue && rolling:
		b.continueRoll()
	case rolling && (o.Roll != nil || !given.State.Roll.IsFinished()):
		b.refuse(plan.CodeRolling, "a roll is in progress",
			"`novaplan roll` continues it, and `novaplan roll -abort` ends it.")
	case o.Roll != nil && o.Roll.Continue:
		b.refuse(plan.CodeRolling, "no roll is in progress")
	case o.Roll != nil:
		b.planRoll()
	default:
		b.rebalance()
	}
}

func (b *board) refuse(code, summary string, detail ...string) {
	b.draft.Fail(plan.Message{Code: code, Summary: summary, Detail: detail, Blocks: true})
}

// move tries a move.
func (b *board) move(g *guest, to int, reason state.Reason) {
	from := g.host
	b.future.Discard(g.host, g.Have.Pool, b.leftBehindMiB(g, to))
	b.shift(g, to)
	b.moves = append(b.moves, move{g, from, to, reason, b.future.Unfix(from, g.Address()), g.request})
	if c := g.request.Replica; c != nil {
		g.request = new(*g.request)
		g.request.Replica = c.After(to)
	}
}

// missesReplica reports whether a move copies all disks of a guest that could have gone onto its replica.
func (m move) missesReplica() bool { return m.request.Replica != nil && !m.request.Replica.IsOn(m.to) }

// undo takes back all moves but the first n.
func (b *board) undo(n int) {
	for _, m := range slices.Backward(b.moves[n:]) {
		m.refix()
		m.guest.request = m.request
		b.shift(m.guest, m.from)
		b.future.Discard(m.from, m.guest.Have.Pool, -b.leftBehindMiB(m.guest, m.to))
	}
	b.moves = b.moves[:n]
}

// leftBehindMiB returns the size of the disks that a guest's move leaves in the trash of its source.
func (b *board) leftBehindMiB(g *guest, to int) int64 {
	if g.Have.Found == nil || g.Have.Pool.Shared || g.request.Replica.IsOn(to) {
		return 0
	}
	return b.given.WrittenMiB(g.Have)
}

func (b *board) shift(g *guest, to int) {
	b.future.Remove(g.host, g.request.Footprint())
	b.future.Put(to, g.request.Footprint())
	b.guests[g.host] = slices.DeleteFunc(slices.Clone(b.guests[g.host]), func(other *guest) bool { return other == g })
	at := sort.Search(len(b.guests[to]), func(k int) bool { return b.guests[to][k].Row > g.Row })
	b.guests[to], g.host = slices.Insert(slices.Clip(b.guests[to]), at, g), to
}

// commit turns the moves into jobs. No guest may have moved twice.
func (b *board) commit() {
	moves := slices.Clone(b.moves)
	b.undo(0)
	for _, m := range moves {
		b.mover.Move(m.guest.Instance, m.to, m.reason)
	}
}

// lift takes guests out of the future fleet until lower is called, and returns their requests.
func (b *board) lift(guests ...*guest) (rs []*placement.Request, lower func()) {
	rs, hosts := make([]*placement.Request, len(guests)), make([]int, len(guests))
	for k, g := range guests {
		rs[k], hosts[k] = g.request, g.host
	}
	b.future.RemoveAll(rs, hosts)
	return rs, func() { b.future.PutAll(rs, hosts) }
}

// patience bounds the trials in which one more host fails to join a set. Each counts with the size of the set, because
// a larger one costs more to try, and gains less by a host.
const patience = 96

// largestSet returns up to most of the candidates, early ones first, that can be emptied together. It adds them in runs
// that double for as long as they fit, so a set of hundreds needs few trials. gaveUp is set if its patience ran
// out before the candidates did.
func largestSet(candidates []int, most int, canEmpty func([]int) bool) (set []int, gaveUp bool) {
	const firstRun = 16
	failed := 0 // the next so many candidates are known not to join together
	for run, missed := firstRun, 0; len(candidates) > 0 && len(set) < most && missed < patience; {
		if run = min(run, len(candidates), most-len(set)); failed > 0 {
			run = (failed + 1) / 2
		}
		switch more := slices.Concat(set, candidates[:run]); {
		case run != failed && canEmpty(more):
			set, candidates, failed, run = more, candidates[run:], max(0, failed-run), 2*run
		case run > 1:
			failed = run
		default:
			if len(set) > 0 && canEmpty(candidates[:1]) { // Otherwise it says nothing about the room that is left.
				missed += max(4, len(set))
			}
			candidates, failed = candidates[1:], 0
		}
	}
	return set, len(candidates) > 0 && len(set) < most
}
