package simulation

import (
	"cmp"
	"context"
	"maps"
	"path"
	"regexp"
	"slices"
	"time"

	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// replicaMethods lists the calls of rounds, and of moves onto replicas.
var replicaMethods = []string{
	"BackUpDisks", "CopyDisk", "SendVolume", "MergeLayer", "MergeLayer", "MarkFile", "AddLayers", "CommitLayer",
	"ListMarks", "DropMarks", "EndCopy", "CreateVolume", "DeleteVolume", "StatFiles", "CopyRange", "SumRange",
	"CopyStride", "MarkRanges",
}

// These are the points of a round, or of a move onto a replica, at which a leader may stall.
const (
	afterReading = "the reading"
	beforeNote   = "the time before a note"
	afterNote    = "the note"
	beforeMerge  = "the time before a merge"
	afterMerge   = "a merge"
	afterLayers  = "the adding of layers"
	afterMark    = "the mark"
	beforeCommit = "the time before a commit"
	afterCommit  = "a commit"
)

var (
	roundPoints = []string{afterReading, beforeNote, afterNote, beforeMerge, afterMerge}
	layerPoints = []string{afterLayers, afterMark, beforeCommit, afterCommit}
)

// roundTrap is a fault that waits for a point in the work on a replica. The leader stalls there, the guest writes on,
// and then something happens to the leader, the guest or one of the two hosts.
type roundTrap struct {
	point  string
	laid   time.Time
	member *member // that has stalled; nil until then
	guest  string  // a UUID; "" waits for any
	sprung chan struct{}
}

// injectReplicaFault springs a trap, and sometimes lays one or breaks a call.
func (s *simulation) injectReplicaFault() {
	s.springRoundTrap()
	host := pick(s, []string{"*", hostName(s.random.IntN(hostCount))})
	switch n := s.random.IntN(100); {
	case n < 12:
		s.layRoundTrap("", roundPoints)
	case n < 16:
		s.inject(sim.Fault{Kind: sim.Break, Host: host, Method: pick(s, []string{"MergeLayer", "CommitLayer"}), Times: 1})
	case n < 26:
		s.inject(sim.Fault{
			Kind: pick(s, []sim.FaultKind{sim.Fail, sim.Drop, sim.Lose, sim.Late, sim.Late}), Host: host, Times: 1,
			Method: pick(s, replicaMethods),
			After:  s.randomDuration(time.Second, pick(s, []time.Duration{time.Minute, maxLateDelay})),
		})
	}
}

// layRoundTrap replaces a trap that nothing has run into. One for any guest waits until that is two minutes old.
func (s *simulation) layRoundTrap(guest string, points []string) {
	r := s.replicas.Load()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.trap == nil || r.trap.member == nil && (guest != "" || time.Since(r.trap.laid) > 2*time.Minute) {
		r.trap = &roundTrap{point: pick(s, points), guest: guest, laid: time.Now(), sprung: make(chan struct{})}
	}
}

// stallInRound is called at each of roundPoints and layerPoints.
func (s *simulation) stallInRound(ctx context.Context, m *member, guest, point string) {
	r := s.replicas.Load()
	if r == nil {
		return
	}
	_, isReplicated := m.lastNode.Load().State().Replicas.Get(guest)
	r.mu.Lock()
	t := r.trap
	caught := isReplicated && t != nil && t.member == nil && t.point == point && cmp.Or(t.guest, guest) == guest
	if caught {
		t.member, t.guest = m, guest
	}
	r.mu.Unlock()
	if caught {
		s.log("%s stalls at %s for %s", m.id, point, guest)
		select {
		case <-ctx.Done():
		case <-t.sprung:
		case <-time.After(maxTrapStall):
		}
	}
}

// takeRoundTrap removes the trap and returns it, if a leader has stalled in it or if always is set.
func (r *replicas) takeRoundTrap(always bool) (t *roundTrap) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.trap != nil && (always || r.trap.member != nil) {
		t, r.trap = r.trap, nil
	}
	return t
}

func (s *simulation) springRoundTrap() {
	t := s.replicas.Load().takeRoundTrap(false)
	if t == nil {
		return
	}
	defer close(t.sprung)
	st := s.newestRecord()
	r, _ := st.Replicas.Get(t.guest)
	if r == nil {
		return
	}
	in, ok := st.Instances.Get(string(r.Instance))
	if !ok {
		return
	}
	s.world.LetGuestsWrite()
	lasts := s.randomDuration(5*time.Second, 3*time.Minute)
	move := plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Host: r.Host}
	deeds := map[string]func(){
		"its leader is killed":      func() { s.killMember(t.member) },
		"its leader is paused":      func() { s.pause(t.member) },
		"its leader is cut off":     func() { s.isolate(t.member) },
		"its host dies":             func() { s.startOutage(in.Host.Short(), sim.Down, lasts) },
		"its replica's host dies":   func() { s.startOutage(r.Host.Short(), sim.Down, lasts) },
		"its replica's host hangs":  func() { s.startOutage(r.Host.Short(), sim.Hung, lasts) },
		"it moves onto its replica": func() { s.ask(move) },
		"it is rebuilt":             func() { s.ask(plan.Ask{Action: plan.AskRebuild, Instance: in.Address}) },
	}
	name := pick(s, append(slices.Sorted(maps.Keys(deeds)), "its leader is killed", "its leader is killed"))
	s.log("at %s for %s: %s", t.point, in.Address, name)
	s.count(trappedRound)
	deeds[name]()
}

// These are counted with the events of fencing.
const (
	trappedRound = "fault in mid-round"
	caughtUp     = "replica caught up"
)

func (h gatedHost) BackUpDisks(
	ctx context.Context, of hypervisor.Owner, disks []hypervisor.DiskCopy, mark string,
	progress func(hypervisor.JobProgress),
) (hypervisor.Copied, error) {
	defer h.gate.reach(ctx, of.UUID, afterReading)
	return h.Host.BackUpDisks(ctx, of, disks, mark, progress)
}

var anyUUID = regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f-]{27}`)

func (h gatedHost) MergeLayer(
	ctx context.Context, uuid string, l hypervisor.Layer, progress func(hypervisor.JobProgress),
) error {
	guest := anyUUID.FindString(path.Base(l.Top)) // uuid is a copier's.
	h.gate.reach(ctx, guest, beforeMerge)
	defer h.gate.reach(ctx, guest, afterMerge)
	return h.do(ctx, "MergeLayer", func(ctx context.Context) error { return h.Host.MergeLayer(ctx, uuid, l, progress) })
}

func (h gatedHost) MarkFile(ctx context.Context, uuid, path, mark string) error {
	defer h.gate.reach(ctx, uuid, afterMark)
	return h.do(ctx, "MarkFile", func(ctx context.Context) error { return h.Host.MarkFile(ctx, uuid, path, mark) })
}

func (h gatedHost) AddLayers(ctx context.Context, uuid string, layers []hypervisor.Layer) error {
	defer h.gate.reach(ctx, uuid, afterLayers)
	return h.doTo(ctx, uuid, "AddLayers", func(ctx context.Context) error { return h.Host.AddLayers(ctx, uuid, layers) })
}

func (h gatedHost) CommitLayer(
	ctx context.Context, uuid string, l hypervisor.Layer, progress func(hypervisor.JobProgress),
) error {
	h.gate.reach(ctx, uuid, beforeCommit)
	defer h.gate.reach(ctx, uuid, afterCommit)
	return h.doTo(ctx, uuid, "CommitLayer", func(ctx context.Context) error {
		return h.Host.CommitLayer(ctx, uuid, l, progress)
	})
}

func (h gatedHost) FillBase(
	ctx context.Context, uuid string, l hypervisor.Layer, above string, progress func(hypervisor.JobProgress),
) error {
	return h.do(ctx, "FillBase", func(ctx context.Context) error { return h.Host.FillBase(ctx, uuid, l, above, progress) })
}
