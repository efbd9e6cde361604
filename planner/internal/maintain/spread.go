package maintain

import (
	"cmp"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

const (
	// tolerance is the difference between two hosts, as a part of the mean share, up to which they count as even.
	tolerance = 0.1
	// loadNoise is the least such difference between measured shares.
	loadNoise = 0.02
	// pairsPerMove limits the pairs of hosts that are compared for one move. Up to 45 hosts, those are all.
	pairsPerMove = 2048
)

// option is a move with its gain.
type option struct {
	guest *guest
	to    int
	gain  float64
}

// spread makes the move that gains most, again and again, until the imbalance is down to the goal or no move is
// worthwhile.
func (r *balancer) spread(goal float64) {
	for before := -1; len(r.moves) > before; {
		before = len(r.moves)
		for sources := slices.Clone(r.open); len(sources) > 0 && len(r.moves) < r.MaxMoves && r.imbalance() > goal; {
			slices.SortStableFunc(sources, func(a, b int) int { return cmp.Compare(r.excess(b), r.excess(a)) })
			fullest := sources[:min(len(sources), 1+pairsPerMove/len(r.open))]
			if best := r.bestMove(fullest); best.guest != nil {
				r.move(best.guest, best.to, "evens out the hosts")
			} else {
				sources = sources[len(fullest):]
			}
		}
	}
}

// excess returns the most by which a share of host i is above the mean.
func (r *balancer) excess(i int) float64 {
	most := -1.0
	for k, mean := range r.mean {
		if mean > 0 {
			most = max(most, r.share(i, k)-mean)
		}
	}
	return most
}

// tolerances returns the differences of shares up to which two hosts count as even.
func (r *balancer) tolerances() amounts {
	if r.Gain != 0 {
		return amounts{}
	}
	even := tolerance * max(r.mean[memory], r.mean[cpus])
	if r.By == spec.ByLoad {
		even = max(even, loadNoise)
	}
	return amounts{even, even, tolerance * r.mean[hugePages], tolerance * r.mean[dedicatedCPUs]}
}

func (r *balancer) isFuller(from, to int, even amounts) bool {
	for k := range even {
		if r.capacity[to][k] > 0 && r.share(from, k)-r.share(to, k) > even[k] {
			return true
		}
	}
	return false
}

func (r *balancer) bestMove(sources []int) (best option) {
	even := r.tolerances()
	var emptier []int
	for _, from := range sources {
		emptier = slices.DeleteFunc(append(emptier[:0], r.open...), func(to int) bool {
			return !r.isFuller(from, to, even)
		})
		for _, g := range r.guests[from] {
			if !g.isFree {
				continue
			}
			size := r.sizeOf(g)
			for _, to := range emptier {
				gain, isWorthwhile := r.gainOf(size, from, to)
				isBetter := gain > best.gain ||
					gain == best.gain && best.guest != nil && !g.copiesDisks(to) && best.guest.copiesDisks(best.to)
				if isWorthwhile && isBetter && r.softGain(g, to) >= 0 && r.accepts(g, to) {
					best = option{g, to, gain}
				}
			}
		}
	}
	return best
}

// copiesDisks reports whether a move of the guest to a host copies all of its disks.
func (g *guest) copiesDisks(to int) bool { return !g.Have.Pool.Shared && !g.request.Replica.IsOn(to) }

// gainOf returns by how much a move lowers the variances. It isn't worthwhile if it does little more than exchange the
// shares of the two hosts.
func (r *balancer) gainOf(size amounts, from, to int) (gain float64, isWorthwhile bool) {
	var slope, overshoot float64
	for k, a := range size {
		if a == 0 || r.capacity[from][k] == 0 || r.capacity[to][k] == 0 {
			continue
		}
		slope += 2 * a * (r.share(from, k) - r.share(to, k)) / r.total[k]
		overshoot += a * (a/r.capacity[from][k] + a/r.capacity[to][k]) / r.total[k]
	}
	return slope - overshoot, slope > (1+tolerance)*overshoot
}
