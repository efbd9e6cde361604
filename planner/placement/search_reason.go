package placement

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/novaplan/novaplan/internal/phrase"
)

// Conflict says why requests don't fit together.
type Conflict struct {
	Requests []int    // the positions of some that don't, even without the others
	Why      string   // follows their names: "need 8 GiB of memory, and the hosts that accept them have 6 GiB free"
	Filters  []string // the filters that stand in the way, unless Why has figures
}

// FindConflict explains an Impossible of Search, by a shortfall or else by as few requests as the budget allows it to
// single out.
func (x *Index) FindConflict(rs []*Request, budget *Budget) Conflict {
	s := newSearch(x, rs, budget)
	if budget.IsSpent() {
		return s.describeConflict()
	}
	if d := s.findDeficit(); d != nil {
		return s.describeDeficit(d)
	}
	for _, c := range slices.Backward(s.kinds) {
		for dropped := c.left; dropped > 0 && !budget.IsSpent(); dropped = min(dropped, c.left) {
			c.left -= dropped
			s.budget = budget.Part(SearchWork / 8)
			if s.run() != Impossible {
				c.left, dropped = c.left+dropped, dropped/2
			}
		}
	}
	s.budget = NewBudget(SearchWork / 8)
	clear(s.rejecting)
	s.run()
	return s.describeConflict()
}

// describeConflict names the requests that are left, and the filters that have rejected them or reject them anyway.
func (s *search) describeConflict() Conflict {
	conflict := Conflict{Why: "don't fit together in any way"}
	for _, c := range s.kinds {
		conflict.Requests = append(conflict.Requests, c.members[:c.left]...)
		for i, h := range s.fleet.Hosts {
			if c.left == 0 || !h.IsOpen() || s.budget.IsSpent() {
				continue
			}
			rejects := func(x Filter) bool { return !x.Passes(s.fleet, c.request, i) }
			if at := slices.IndexFunc(s.index.static, rejects); at >= 0 {
				s.rejecting[s.index.static[at].Name] = true
			} else {
				s.passes(c, i)
			}
		}
	}
	slices.Sort(conflict.Requests)
	conflict.Filters = slices.Sorted(maps.Keys(s.rejecting))
	return conflict
}

func (s *search) describeDeficit(d *deficit) (conflict Conflict) {
	for _, u := range d.uses {
		conflict.Requests = append(conflict.Requests, u.kind.members...)
	}
	slices.Sort(conflict.Requests)
	r, free := d.uses[0].resource, s.freeFor(d.uses)
	conflict.Why = fmt.Sprintf("need %s %s, and the hosts that accept them have %s free",
		r.format(d.demand), r.name, r.format(free))
	if free >= d.demand {
		conflict.Why += ", of which they can fill only " + r.format(d.usable)
	}
	return conflict
}

func (r *resource) format(amount int64) string {
	if r.isSize {
		return phrase.Size(amount)
	}
	return strconv.FormatInt(amount, 10)
}
