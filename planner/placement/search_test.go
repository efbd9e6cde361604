package placement

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// puzzle is a small fleet in plain numbers, with rules of its own that share no code with the filters.
type puzzle struct {
	hosts  []puzzleHost
	guests []puzzleGuest
}

type puzzleHost struct{ ram, vcpus, disk, zone int }

type puzzleGuest struct {
	ram, vcpus, disk int
	zone, pin, group int // from 1; 0 for none
	same, different  []int
	host             int // -1 if it is to be placed
}

// puzzleGroup gives the groups from 1 their policies: affinity, two to a host, and otherwise one to a host.
func puzzleGroup(n int) *spec.ServerGroup {
	g := &spec.ServerGroup{Address: spec.Address(fmt.Sprint("server_group.g", n)), Policy: spec.AntiAffinity}
	if n == 1 {
		g.Policy = spec.Affinity
	} else if n == 2 {
		g.MaxServerPerHost = 2
	}
	return g
}

// allows reports whether the guests may be on these hosts. It ignores those on -1.
func (p *puzzle) allows(at []int) bool {
	for k, g := range p.guests {
		if at[k] < 0 {
			continue
		}
		h, together := p.hosts[at[k]], 0
		for j, other := range p.guests {
			switch isMate := g.group != 0 && other.group == g.group; {
			case at[j] == at[k]:
				h.ram, h.vcpus, h.disk = h.ram-other.ram, h.vcpus-other.vcpus, h.disk-other.disk
				if isMate {
					together++
				}
			case isMate && g.group == 1 && at[j] >= 0:
				return false
			}
		}
		if min(h.ram, h.vcpus, h.disk) < 0 || g.group == 2 && together > 2 || g.group > 2 && together > 1 ||
			g.zone != 0 && g.zone != h.zone || g.pin != 0 && g.pin != at[k]+1 ||
			slices.ContainsFunc(g.different, func(j int) bool { return at[j] == at[k] }) ||
			len(g.same) > 0 && !slices.ContainsFunc(g.same, func(j int) bool { return at[j] == at[k] || at[j] < 0 }) {
			return false
		}
	}
	return true
}

func (p *puzzle) start() (at, open []int) {
	for k, g := range p.guests {
		if at = append(at, g.host); g.host < 0 {
			open = append(open, k)
		}
	}
	return at, open
}

// isSolvable tries every host for each of the open guests.
func (p *puzzle) isSolvable(at, open []int) bool {
	if allowed := p.allows(at); !allowed || len(open) == 0 {
		return allowed
	}
	defer func() { at[open[0]] = -1 }()
	for at[open[0]] = range p.hosts {
		if p.isSolvable(at, open[1:]) {
			return true
		}
	}
	return false
}

// isSolvableAfter tries every sequence of that many moves, in which no guest moves twice.
func (p *puzzle) isSolvableAfter(moves int, at, open []int) bool {
	if moves == 0 {
		return p.isSolvable(at, open)
	}
	for k, g := range p.guests {
		for to := range p.hosts {
			if next := slices.Clone(at); g.host >= 0 && at[k] == g.host && to != g.host {
				next[k] = to
				if p.allows(next) && p.isSolvableAfter(moves-1, next, open) {
					return true
				}
			}
		}
	}
	return false
}

// build returns the puzzle in the terms of the package. The guests that have a host must come first.
func (p *puzzle) build() (x *Index, rs []*Request, residents []Bystander) {
	var hosts []*Host
	for i, h := range p.hosts {
		disk := int64(h.disk) << 10
		hosts = append(hosts, &Host{
			Address: spec.Address(fmt.Sprint("host.h", i+1)), Name: fmt.Sprint("h", i+1), Zone: fmt.Sprint(h.zone),
			Pools: []Pool{{Path: state.DefaultPool, AllowedMiB: disk, Room: state.Room{TotalMiB: disk, SizeMiB: disk}}},
			Limits: state.Effective{
				VCPUs: h.vcpus, MemoryMiB: int64(h.ram) << 10, Ratios: spec.Ratios{CPU: 1, RAM: 1, Disk: 1},
				MaxIOOps: 8, MaxInstances: 50,
			},
		})
	}
	f, groups := NewFleet(hosts, make([]state.Usage, len(hosts))), map[int]*spec.ServerGroup{0: nil}
	addresses := func(guests ...int) (all []spec.Address) {
		for _, k := range guests {
			all = append(all, spec.Address(fmt.Sprint("instance.g", k)))
		}
		return all
	}
	var blocks []spec.Instance
	for k, g := range p.guests {
		if _, ok := groups[g.group]; !ok {
			groups[g.group] = puzzleGroup(g.group)
		}
		r := &Request{
			Instance: addresses(k)[0], Group: groups[g.group], SameHost: addresses(g.same...),
			DifferentHost: addresses(g.different...),
			Size:          state.Size{VCPUs: g.vcpus, MemoryMiB: int64(g.ram) << 10, DiskMiB: int64(g.disk) << 10},
		}
		if g.zone != 0 {
			r.Zone = fmt.Sprint(g.zone)
		}
		if g.pin != 0 {
			r.Host = hosts[g.pin-1].Address
		}
		blocks = append(blocks, spec.Instance{Address: r.Instance, SameHost: r.SameHost, DifferentHost: r.DifferentHost})
		if g.host < 0 {
			rs = append(rs, r)
		} else {
			f.Put(g.host, r.Occupant())
			residents = append(residents, Bystander{r, g.host})
		}
	}
	f.Heed(blocks)
	return NewIndex(New(spec.Scheduler{}), f), rs, residents
}

// verify checks a solution, after each of its moves and at its end.
func (p *puzzle) verify(t testing.TB, s Solution) {
	t.Helper()
	at, open := p.start()
	for _, a := range s.Aside {
		at[a.Bystander] = a.To
		if !p.allows(at) {
			t.Fatalf("%+v: move %v of %+v breaks a rule", p, a, s)
		}
	}
	for k, guest := range open {
		at[guest] = s.Hosts[k]
	}
	if slices.Contains(at, -1) || !p.allows(at) {
		t.Fatalf("%+v: %+v breaks a rule", p, s)
	}
}

func randomPuzzle(r *rand.Rand, residents, open int) *puzzle {
	p := &puzzle{}
	sometimes := func(oneIn, n int) int {
		if r.IntN(oneIn) > 0 {
			return 0
		}
		return 1 + r.IntN(n)
	}
	for range 2 + r.IntN(3) {
		p.hosts = append(p.hosts, puzzleHost{6 + sometimes(2, 4), 6 - sometimes(3, 3), 8 - sometimes(3, 4), 1 + r.IntN(2)})
	}
	guest := func() puzzleGuest {
		return puzzleGuest{ram: 1 + r.IntN(4), vcpus: 1 + sometimes(4, 2), disk: 1 + sometimes(4, 2), host: -1}
	}
	for range residents {
		g := guest()
		g.host, g.group = r.IntN(len(p.hosts)), 3*sometimes(4, 1)
		p.guests = append(p.guests, g)
		if at, _ := p.start(); !p.allows(at) {
			p.guests = p.guests[:len(p.guests)-1]
		}
	}
	first, rarely := len(p.guests), []int{6, 12, 1000}[r.IntN(3)]
	for k := range open {
		g := guest()
		g.zone, g.pin, g.group = sometimes(rarely, 2), sometimes(rarely, len(p.hosts)), sometimes(rarely/3, 4)
		for range min(open-1, sometimes(rarely, 2)) {
			g.same = append(g.same, first+(k+1+r.IntN(open-1))%open)
		}
		if other := sometimes(rarely/2, first+open) - 1; other >= 0 && other != first+k {
			g.different = []int{other}
		}
		p.guests = append(p.guests, g)
	}
	return p
}

func TestSearchAnswersAsExhaustiveSearchDoes(t *testing.T) {
	searched, impossible := 0, 0
	for seed := range uint64(10_000) {
		r := rand.New(rand.NewPCG(seed, 1))
		p := randomPuzzle(r, r.IntN(3), 2+r.IntN(7))
		x, rs, _ := p.build()
		before := x.PickEach(rs)
		at, open := p.start()
		switch s, want := x.Search(rs, NewBudget(SearchWork)), p.isSolvable(at, open); {
		case s.Outcome == Found && want:
			p.verify(t, s)
			searched += min(1, s.Steps)
		case s.Outcome == Impossible && !want:
			impossible++
			conflict := x.FindConflict(rs, NewBudget(SearchWork))
			for k := range conflict.Requests {
				conflict.Requests[k] += open[0]
			}
			if p.isSolvable(at, conflict.Requests) {
				t.Fatalf("seed %d: %+v is no conflict in %+v", seed, conflict, p)
			}
		default:
			t.Fatalf("seed %d: %+v, but solvable is %t: %+v", seed, s, want, p)
		}
		if !slices.Equal(before, x.PickEach(rs)) {
			t.Fatalf("seed %d: the search changed the fleet", seed)
		}
	}
	if searched < 500 || impossible < 500 {
		t.Errorf("only %d needed the search, and %d were impossible", searched, impossible)
	}
}

func TestMakeRoomMovesTheFewest(t *testing.T) {
	counts := map[int]int{}
	for seed := range uint64(4000) {
		r := rand.New(rand.NewPCG(seed, 2))
		p := randomPuzzle(r, 4+r.IntN(5), 1+r.IntN(3))
		at, open := p.start()
		if p.isSolvable(at, open) {
			continue
		}
		x, rs, residents := p.build()
		s, moves := x.MakeRoom(rs, residents, NewBudget(SearchWork)), 4
		if s.Outcome == Found {
			p.verify(t, s)
			moves = len(s.Aside)
			if hasty := x.MakeRoom(rs, residents, NewBudget(1)); hasty.Outcome != Found && !hasty.CutShort {
				t.Errorf("seed %d: the search has missed a solution, and doesn't say that it gave up", seed)
			}
		}
		for fewer := 1; fewer < min(moves, 4); fewer++ {
			if p.isSolvableAfter(fewer, at, open) {
				t.Errorf("seed %d: %+v, but %d moves are enough: %+v", seed, s, fewer, p)
			}
		}
		counts[moves]++
	}
	if counts[1] < 100 || counts[2] < 20 {
		t.Errorf("too few cases, by moves: %v", counts)
	}
}

// tightPuzzle is made around a solution that leaves a percentage of the memory free. In shape 1 vCPUs are as
// tight, and in shape 2 half of the guests have mates in anti-affinity groups on other hosts.
func tightPuzzle(r *rand.Rand, hosts, spare, shape int) *puzzle {
	p, sizes := &puzzle{}, []int{2, 4, 4, 6, 8, 8, 12, 16, 16, 24, 32, 48}
	var open []puzzleGuest
	for i := range hosts {
		h := puzzleHost{disk: 1000}
		for range 1 + r.IntN(4) {
			g := puzzleGuest{ram: sizes[r.IntN(len(sizes))], vcpus: 1, host: -1}
			if shape == 1 {
				g.vcpus = 1 << r.IntN(4)
			}
			if shape == 2 && r.IntN(2) == 0 {
				g.group = 3 + len(open)
				for _, other := range r.Perm(hosts - 1)[:1+r.IntN(hosts-1)] {
					p.guests = append(p.guests, puzzleGuest{group: g.group, host: (i + 1 + other) % hosts})
				}
			}
			h.ram, h.vcpus, open = h.ram+g.ram, h.vcpus+g.vcpus, append(open, g)
		}
		h.ram, h.vcpus = h.ram+h.ram*spare/100, h.vcpus+h.vcpus*spare/100
		if shape != 1 {
			h.vcpus = 64
		}
		p.hosts = append(p.hosts, h)
	}
	r.Shuffle(len(open), func(a, b int) { open[a], open[b] = open[b], open[a] })
	p.guests = append(p.guests, open...)
	return p
}

func TestSearchFindsHiddenSolutions(t *testing.T) {
	for seed := range uint64(3000) {
		r := rand.New(rand.NewPCG(seed, 3))
		p := tightPuzzle(r, 3+r.IntN(5), r.IntN(11), int(seed%3))
		x, rs, _ := p.build()
		s := x.Search(rs, NewBudget(SearchWork))
		if s.Outcome != Found {
			t.Fatalf("seed %d: %+v", seed, s)
		}
		p.verify(t, s)
	}
}

func TestSearchThatRunsOutProvesNothing(t *testing.T) {
	x, rs, _ := tightPuzzle(rand.New(rand.NewPCG(1, 4)), 7, 0, 1).build()
	seen := map[Outcome]bool{}
	for work := 1; work < SearchWork; work *= 2 {
		seen[x.Search(rs, NewBudget(work)).Outcome] = true
	}
	if seen[Impossible] || !seen[GaveUp] || !seen[Found] {
		t.Errorf("outcomes: %v", seen)
	}
}

// BenchmarkSearch also reports the share of hidden solutions that are found.
func BenchmarkSearch(b *testing.B) {
	for shape, name := range []string{"memory", "memory+vcpus", "groups"} {
		for _, hosts := range []int{7, 15, 40} {
			b.Run(fmt.Sprint(name, "/", hosts), func(b *testing.B) {
				r, found := rand.New(rand.NewPCG(1, 5)), 0
				for b.Loop() {
					x, rs, _ := tightPuzzle(r, hosts, r.IntN(11), shape).build()
					if x.Search(rs, NewBudget(SearchWork)).Outcome == Found {
						found++
					}
				}
				b.ReportMetric(100*float64(found)/float64(b.N), "%found")
			})
		}
	}
}
