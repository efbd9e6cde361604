package snapshot

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

const isThere = "it is there already"

// mover plans the moves of snapshots. No other job waits for one, so a snapshot never holds up its guest.
type mover struct {
	given  *input.Given
	hosts  *fleet.Hosts
	future *placement.Fleet
	out    *draft.Draft

	after   state.State                   // has the guests and volumes where the plan's jobs leave them
	moves   map[spec.Address][]*draft.Job // those jobs, by guest and volume
	last    map[spec.Address]*draft.Job   // the move of each one's latest snapshot so far
	counted map[string]bool               // the bases that move, or whose data is counted already
	planned map[string]int64              // the bytes that arrive, by the key of their pool
}

// Move has snapshots follow the disks that the draft's jobs move, and plans the moves that commands ask for. The jobs
// must be in order.
func Move(given *input.Given, hosts *fleet.Hosts, future *placement.Fleet, out *draft.Draft) {
	if given.State.Snapshots.Len() == 0 && len(given.Options.Asks) == 0 {
		return
	}
	m := &mover{
		given: given, hosts: hosts, future: future, out: out, after: given.State,
		moves: map[spec.Address][]*draft.Job{}, last: map[spec.Address]*draft.Job{}, planned: map[string]int64{},
		counted: map[string]bool{},
	}
	for _, j := range out.Jobs {
		m.noteJob(j)
	}
	asks := m.findAsked()
	var all []*state.DiskSnapshot
	if len(m.moves)+len(asks) > 0 {
		for _, s := range given.State.Snapshots.All() {
			if asks[s.Address] != nil || m.follows(s) {
				all = append(all, s)
				for _, p := range s.Parts {
					m.counted[p.Disk.Path] = true
				}
			}
		}
	}
	// A later base stands on an earlier one, which has to be there first.
	slices.SortStableFunc(all, func(a, b *state.DiskSnapshot) int { return a.At.Compare(b.At) })
	left := map[[2]string][]spec.Address{} // by the guest or volume, and the reason
	for _, s := range all {
		switch why := m.plan(s, asks[s.Address]); {
		case why == isThere:
			out.Warn(plan.Message{Code: plan.CodeStaysBehind, Address: s.Address, Summary: string(s.Address) + " is there already"})
		case why != "" && asks[s.Address] != nil:
			out.Fail(plan.Message{Code: plan.CodeStaysBehind, Address: s.Address, Blocks: true,
				Summary: fmt.Sprintf("%s can't be moved: %s", s.Address, why)})
		case why != "":
			key := [2]string{string(s.Of()), why}
			left[key] = append(left[key], s.Address)
		}
	}
	for _, key := range slices.SortedFunc(maps.Keys(left), func(a, b [2]string) int { return slices.Compare(a[:], b[:]) }) {
		warnLeft(out, spec.Address(key[0]), left[key], key[1])
	}
}

func warnLeft(out *draft.Draft, of spec.Address, left []spec.Address, why string) {
	out.Warn(plan.Message{Code: plan.CodeStaysBehind, Address: of,
		Summary: fmt.Sprintf("%s of %s %s behind: %s", phrase.List(left, 8), of, phrase.Plural(len(left), "stays", "stay"), why),
		Detail: []string{"Going back to such a snapshot copies it. " + advise.Command("snapshot move %s", left[0]) +
			" brings it to its disks later."}})
}

// noteJob notes where a job leaves the disks that it moves.
func (m *mover) noteJob(j *draft.Job) {
	op := &j.Op
	if j.Dropped || op.Action != state.Migrate && op.Action != state.MoveDisks {
		return
	}
	note := func(a spec.Address) {
		if !j.Approved {
			m.moves[a] = append(m.moves[a], j)
		}
	}
	if op.Volume != nil {
		v := *op.Volume
		v.Host, v.Pool = cmp.Or(op.To, v.Host), op.Pool
		m.after.Volumes = m.after.Volumes.With(string(v.Address), &v)
		note(v.Address)
	}
	was, ok := m.after.Instances.Get(string(op.Instance))
	if !ok {
		return
	}
	in := *was
	in.Disks = slices.Clone(was.Disks)
	for i := range in.Disks {
		switch d := &in.Disks[i]; {
		case op.Action == state.Migrate && d.IsVolume():
			note(d.Volume.Address)
		case op.Action == state.Migrate:
		case op.Volume != nil && d.Volume.UUID == op.Volume.UUID:
			d.Volume.Pool = op.Pool
		case op.Volume == nil && !d.IsVolume():
			in.Pool, d.Pool = op.Pool, state.Pool{}
		}
	}
	if op.Action == state.Migrate {
		in.Host = op.To
	}
	m.after.Instances = m.after.Instances.With(string(in.Address), &in)
	note(in.Address)
}

// findAsked returns the commands that ask for moves, by their snapshots.
func (m *mover) findAsked() map[spec.Address]*plan.Ask {
	asks := map[spec.Address]*plan.Ask{}
	for i := range m.given.Options.Asks {
		ask := &m.given.Options.Asks[i]
		if ask.Action != plan.AskMoveSnapshot {
			continue
		}
		if s, ok := m.given.State.Snapshots.Get(string(ask.Instance)); ok && !s.Temporary {
			asks[s.Address] = ask
		} else {
			refuseMissing(m.out, ask.Instance)
		}
	}
	return asks
}

// follows reports whether a snapshot is with disks that the plan moves, or on its way to them.
func (m *mover) follows(s *state.DiskSnapshot) bool {
	st := m.given.State
	return m.moves[s.Of()] != nil && !s.Temporary && m.after.IsLeftBehind(s) && !slices.Contains(m.out.Discard, s.Address) &&
		(!st.IsLeftBehind(s) || m.out.JobsOf(s.Address) != nil)
}

// plan adds the move of a snapshot, or returns why it stays. ask is nil if it follows its disks.
func (m *mover) plan(s *state.DiskSnapshot, ask *plan.Ask) (why string) {
	op := state.Operation{Action: state.MoveSnapshot, From: s.Host, Reason: state.Reason{
		Code: plan.ReasonFollows, Message: "it follows " + string(s.Of()),
	}}
	op.To, op.Move = m.after.HomeOf(s)
	if ask != nil {
		op.Reason.Code, op.Reason.Message = plan.ReasonRequested, "its move was asked for"
		if why := m.chooseHost(&op, ask.Host); why != "" {
			return why
		}
	}
	bytes, why := m.check(&op)
	if why != "" {
		return why
	}
	j := &draft.Job{Op: op, From: -1, To: -1}
	for _, before := range slices.Concat(m.moves[s.Of()], m.out.JobsOf(s.Address), []*draft.Job{m.last[s.Of()]}) {
		if before != nil {
			j.WaitFor(before)
		}
	}
	if claim := m.out.Claims[m.hosts.Get(op.To)]; claim != nil && !claim.Dropped {
		j.WaitFor(claim)
	}
	change := &plan.Change{
		Address: s.Address, Name: s.Address.Short(), Action: plan.ActMoveSnapshot, From: s.Host, To: op.To, Reason: op.Reason,
		Details: []string{"a copy of about " + phrase.RoughBytes(bytes)},
	}
	if op.To == s.Host {
		change.To = ""
		change.Details[0] += " to " + op.Move.Pools[op.Move.Moving(op.To)[0]].Dir()
	}
	m.last[s.Of()] = m.out.Add(j, change)
	return ""
}

// chooseHost gives a requested move the host that is named, if any. It returns why the move makes no sense, or "".
func (m *mover) chooseHost(op *state.Operation, named spec.Address) (why string) {
	s := op.Move.Snapshot
	at := slices.IndexFunc(m.hosts.All, func(h *fleet.Host) bool { return h.Address() == named || h.Name() == string(named) })
	switch {
	case named == "" && op.To == "":
		return fmt.Sprintf("%s is gone or shelved, so name a host with -to", s.Of())
	case named == "":
	case m.given.IsTenant():
		return "only the fleet's operators can name a host"
	case at < 0:
		return fmt.Sprintf("there is no host %.64q", named)
	default:
		op.To, op.Move, op.Named = m.hosts.All[at].Address(), s.AsItIs(), true
	}
	if len(op.Move.Moving(op.To)) == 0 {
		return isThere
	}
	return ""
}

// check returns the bytes that a move copies, and holds their room. It returns why the move can't be made, or "".
func (m *mover) check(op *state.Operation) (bytes int64, why string) {
	s := op.Move.Snapshot
	if why := m.whyStays(op); why != "" {
		return 0, why
	}
	to, planned := m.hosts.Get(op.To), maps.Clone(m.planned)
	for _, n := range op.Move.Moving(op.To) {
		p, pool, host := s.AllParts()[n], op.Move.Pools[n], m.future.Hosts[to.Ordinal]
		if from := m.hosts.Get(s.Host); !p.Pool.Shared && (from == nil || from.IsOutOfReach()) {
			return 0, "its host is fenced, or doesn't answer"
		}
		needed, key, room := cmp.Or(p.UsedBytes(), p.Of.Bytes), state.PoolKey(op.To, pool), host.Pool(pool)
		if !pool.Traits().Thin {
			needed = p.Disk.Bytes
		} else if p.IsBase() {
			needed += m.measureBelow(state.HostedDisk{Host: s.Host, Pool: p.Pool, Disk: p.Disk}, needed, pool)
		}
		switch left := room.UnwrittenMiB()<<20 - planned[key]; {
		case room.Room.SizeMiB == 0 || host.Barred[pool.Dir()] != "":
			return 0, fmt.Sprintf("%s can't use %s", to.Name(), pool.Dir())
		case needed > left:
			return 0, fmt.Sprintf("%s on %s lacks the room", pool.Dir(), to.Name())
		}
		planned[key] += needed
		bytes += needed
	}
	m.planned = planned
	return bytes, ""
}

// measureBelow returns the bytes that the copy of a base gets from other bases, besides its own. If it stays an overlay,
// only those count that don't move, and only once.
func (m *mover) measureBelow(base state.HostedDisk, own int64, into state.Pool) (bytes int64) {
	if !into.Traits().Overlays {
		return max(0, m.given.HeldMiB(base)<<20-own)
	}
	for _, below := range m.given.BasesOf(base) {
		if !m.counted[below.Disk.Path] {
			m.counted[below.Disk.Path] = true
			bytes += below.Used
		}
	}
	return bytes
}

func (m *mover) whyStays(op *state.Operation) string {
	s, st := op.Move.Snapshot, m.given.State
	for _, j := range m.moves[s.Of()] {
		switch {
		case j.Op.Kind.FromDead():
			return "its host is fenced"
		case j.Op.OntoReplica:
			return "a move onto a replica sends only the latest changes"
		case j.Op.KeepsSource:
			return "the move can still be reverted"
		case j.Op.Reason.Code == plan.ReasonRoll:
			return "its host is only being serviced"
		}
	}
	switch to := m.hosts.Get(op.To); {
	case !st.KeepsBases():
		return "not all servers have been upgraded"
	case s.IsImage() && st.IsOfClient(s):
		return "it is the image of a cloud client"
	case to == nil || to.IsOutOfReach():
		return "its destination is fenced, or doesn't answer"
	case op.Named && to.Refusal != "":
		return to.Name() + " takes nothing new"
	}
	return ""
}
