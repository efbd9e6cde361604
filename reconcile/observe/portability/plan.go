package portability

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Connect returns a connection to a host.
type Connect func(context.Context, *spec.Host) (hypervisor.Host, error)

const (
	maxRounds  = 32               // limits how often a plan is computed; nearly all need one round
	parallel   = 32               // hosts that are asked at once
	askTimeout = 30 * time.Second // for one guest on one host
	// measureTimeout is short, because only an estimate waits for the answer.
	measureTimeout = 5 * time.Second
)

// Plan computes a plan, judges the moves in it, and computes it again with the verdicts until none is refused. Only
// guests that are to move are inspected. A host that doesn't answer refuses nothing, because the operation asks again.
// A plan that gives out IP addresses is computed again too if guests are seen to use some.
func Plan(
	ctx context.Context, connect Connect, st state.State, seen *observed.Fleet,
	compute func(*observed.Fleet) *plan.Plan,
) *plan.Plan {
	plan := compute(seen)
	if sightings := sightAddresses(ctx, connect, st, seen, plan); len(sightings) > 0 {
		seen = new(*seen)
		seen.Sightings = sightings
		plan = compute(seen)
	}
	if len(movesOf(plan)) == 0 {
		return plan
	}
	j := newJudge(connect, st, seen)
	for round := 1; round < maxRounds && j.refusesAny(ctx, movesOf(plan)); round++ {
		plan = compute(j.observation())
	}
	measured := j.observation()
	measured.ResidentMiB = j.measureMemory(ctx, plan)
	planner.Reestimate(j.st, measured, plan)
	return plan
}

// measureMemory returns the resident memory of the guests on the sources of live migrations, by UUID.
func (j *judge) measureMemory(ctx context.Context, plan *plan.Plan) map[string]int64 {
	sources, resident := map[spec.Address]bool{}, map[string]int64{}
	for i := range plan.Operations {
		if op := &plan.Operations[i]; op.Kind == state.Live {
			sources[op.From] = true
		}
	}
	measure := func(ctx context.Context, on *Destination) error {
		ctx, cancel := context.WithTimeout(ctx, measureTimeout)
		defer cancel()
		all, err := on.Host.GuestUse(ctx)
		j.mu.Lock()
		defer j.mu.Unlock()
		for id, use := range all {
			if use.IsResident {
				resident[id] = use.MemoryMiB
			}
		}
		return err
	}
	byHost(slices.Collect(maps.Keys(sources)), func(a spec.Address) spec.Address { return a },
		func(a spec.Address) { j.onHost(ctx, a, measure) })
	return resident
}

// Explain returns an observation that has the verdict on one instance for every host.
func Explain(
	ctx context.Context, connect Connect, st state.State, seen *observed.Fleet, address spec.Address,
) *observed.Fleet {
	j := newJudge(connect, st, seen)
	op := &state.Operation{Instance: address, Kind: state.Live}
	j.inspect(ctx, op)
	if c := j.cases[address]; c != nil {
		j.askAll(ctx, c, op.Kind)
	}
	return j.observation()
}

func movesOf(plan *plan.Plan) (moves []*state.Operation) {
	for i := range plan.Foreseen {
		moves = append(moves, &plan.Foreseen[i])
	}
	for i := range plan.Operations {
		switch op := &plan.Operations[i]; {
		case op.Instance == "", op.Kind == state.RebuildElsewhere:
		case op.Action == state.Migrate, op.Action == state.MoveDisks, op.Action == state.Shelve:
			moves = append(moves, op)
		}
	}
	return moves
}

// judge gathers the verdicts for one plan.
type judge struct {
	connect Connect
	st      state.State
	seen    *observed.Fleet

	mu           sync.Mutex
	cases        map[spec.Address]*guestCase // nil for a guest that couldn't be read
	destinations map[spec.Address]*Destination
	silent       map[spec.Address]bool
	news         bool // a verdict has got an obstacle that the last plan didn't know
}

// guestCase holds one guest's record and its verdict so far.
type guestCase struct {
	*Guest
	in      *state.Instance
	verdict observed.Verdict
	asked   map[spec.Address]bool
}

func newJudge(connect Connect, st state.State, seen *observed.Fleet) *judge {
	for _, refresh := range planner.Refreshes(st, seen) {
		st, _ = st.Refreshed(&refresh)
	}
	return &judge{
		connect: connect, st: st, seen: seen, cases: map[spec.Address]*guestCase{},
		destinations: map[spec.Address]*Destination{}, silent: map[spec.Address]bool{},
	}
}

func (j *judge) observation() *observed.Fleet {
	with := *j.seen
	with.Verdicts = map[string]*observed.Verdict{}
	for _, c := range j.cases {
		if c != nil {
			with.Verdicts[c.in.UUID] = &c.verdict
		}
	}
	return &with
}

// refusesAny judges moves, and reports whether it has learnt of an obstacle.
func (j *judge) refusesAny(ctx context.Context, moves []*state.Operation) bool {
	j.news = false
	byHost(moves, func(op *state.Operation) spec.Address { return op.From },
		func(op *state.Operation) { j.inspect(ctx, op) })
	moves = slices.DeleteFunc(moves, func(op *state.Operation) bool {
		c := j.cases[op.Instance]
		return op.Action != state.Migrate || c == nil || !c.Adopted
	})
	byHost(moves, func(op *state.Operation) spec.Address { return op.To },
		func(op *state.Operation) { j.ask(ctx, j.cases[op.Instance], op.To, op.Kind) })
	for _, op := range moves { // Otherwise each round would find only one more host that refuses.
		if c := j.cases[op.Instance]; c.verdict.Barred[op.To] != "" {
			j.askAll(ctx, c, op.Kind)
		}
	}
	if !j.news {
		j.separateNamesakes(moves)
	}
	return j.news
}

// byHost calls do for all items: concurrently across hosts, and sequentially within a host.
func byHost[T any](items []T, hostOf func(T) spec.Address, do func(T)) {
	groups := map[spec.Address][]T{}
	for _, item := range items {
		groups[hostOf(item)] = append(groups[hostOf(item)], item)
	}
	hosts := slices.Collect(maps.Keys(groups))
	loop.Parallel(len(hosts), parallel, func(i int) {
		for _, item := range groups[hosts[i]] {
			do(item)
		}
	})
}

// onHost calls f with a host that has answered so far, and reports whether that succeeded.
func (j *judge) onHost(ctx context.Context, a spec.Address, f func(context.Context, *Destination) error) bool {
	block, seen := j.st.Wanted().Index.Hosts[a], j.seen.Hosts[a]
	if block == nil || seen == nil || !seen.Reachable {
		return false
	}
	h, err := j.connect(ctx, block)
	j.mu.Lock()
	if j.destinations[a] == nil && err == nil {
		j.destinations[a] = &Destination{
			Host: h, Knows: KnownFiles(func() state.State { return j.st }, a, nil),
			Block: block, Networks: j.st.Wanted().Index.Networks,
		}
	}
	to, silent := j.destinations[a], j.silent[a]
	j.mu.Unlock()
	if err != nil || silent {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, hypervisor.Allow(h, askTimeout))
	defer cancel()
	if err = f(ctx, to); hypervisor.IsUnanswered(err) {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.silent[a] = true
	}
	return err == nil
}

// inspect opens the case of an operation's guest, unless that was tried before.
func (j *judge) inspect(ctx context.Context, op *state.Operation) {
	in, recorded := j.st.Instances.Get(string(op.Instance))
	j.mu.Lock()
	_, tried := j.cases[op.Instance]
	if !tried {
		j.cases[op.Instance] = nil
	}
	j.mu.Unlock()
	if tried || !recorded {
		return
	}
	c := &guestCase{in: in, asked: map[spec.Address]bool{in.Host: true}}
	if op.Kind.FromDead() {
		c.Guest = Lost(in)
	} else if !j.onHost(ctx, in.Host, func(ctx context.Context, on *Destination) (err error) {
		c.Guest, err = Inspect(ctx, on.Host, in)
		return err
	}) {
		return
	}
	c.verdict = c.Verdict()
	j.mu.Lock()
	defer j.mu.Unlock()
	j.cases[op.Instance] = c
	j.news = j.news || len(c.verdict.Obstacles)+len(c.verdict.Volumes) > 0 ||
		op.Kind == state.Cold && len(c.verdict.MTUs) > 0
}

// Verdict returns the guest's obstacles and sizes in the planner's form.
func (g *Guest) Verdict() observed.Verdict {
	v := observed.Verdict{
		Obstacles: ToRecord(g.Obstacles()), Volumes: map[string]state.Obstacles{}, Barred: map[spec.Address]string{},
		Allocated: map[string][]int64{}, MTUs: g.Found.MTUs,
	}
	for _, d := range g.Found.Disks {
		v.Allocated[d.Path] = d.Allocated
		if d.Preallocated {
			v.Preallocated = append(v.Preallocated, d.Path)
		}
	}
	for _, file := range g.Volumes {
		if obstacles := g.VolumeObstacles(file); len(obstacles) > 0 {
			v.Volumes[file] = ToRecord(obstacles)
		}
	}
	return v
}

func (j *judge) askAll(ctx context.Context, c *guestCase, way state.Kind) {
	if c.Adopted {
		byHost(slices.Collect(maps.Keys(j.seen.Hosts)), func(a spec.Address) spec.Address { return a },
			func(a spec.Address) { j.ask(ctx, c, a, way) })
	}
}

// ask finds out once whether a host takes a guest.
func (j *judge) ask(ctx context.Context, c *guestCase, host spec.Address, way state.Kind) {
	j.mu.Lock()
	asked := c.asked[host]
	c.asked[host] = true
	j.mu.Unlock()
	if asked {
		return
	}
	j.onHost(ctx, host, func(ctx context.Context, to *Destination) error {
		obstacles, err := c.ObstaclesAt(ctx, to, way)
		if len(obstacles) > 0 {
			j.bar(c, host, Describe(obstacles))
		}
		return err
	})
}

func (j *judge) bar(c *guestCase, host spec.Address, why string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.news = j.news || c.verdict.Barred[host] == ""
	c.verdict.Barred[host] = why
}

// separateNamesakes keeps two guests from one host if both would bring a domain or a file of the same name.
func (j *judge) separateNamesakes(moves []*state.Operation) {
	type name struct {
		host spec.Address
		what string
	}
	type bringer struct {
		instance spec.Address
		content  string // equal for files that the guests can have in common
	}
	taken := map[name]bringer{}
	for _, op := range moves {
		c := j.cases[op.Instance]
		bring := func(what, content string) {
			if first, ok := taken[name{op.To, what}]; !ok {
				taken[name{op.To, what}] = bringer{op.Instance, content}
			} else if first.content != content && first.instance != op.Instance && c.verdict.Barred[op.To] == "" {
				j.bar(c, op.To, "gets "+what+" with "+string(first.instance)+" (rename one of the two)")
			}
		}
		bring("a domain named "+c.Domain.Name, c.in.UUID)
		for _, d := range c.Found.Disks {
			if travels := d.Path != "" && !c.IsShared(d.Path); travels && (isOwn(d) || d.Block) {
				bring("a file "+d.Path, c.in.UUID)
			} else if travels {
				bring("a file "+d.Path, d.Sample)
			}
		}
	}
}
