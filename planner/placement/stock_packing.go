package placement

import (
	"cmp"
	"slices"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// packed is the result of fitting one demand after those on the path to it. Most packings begin like an earlier one.
type packed struct {
	grant Grant
	why   string
	next  map[packingKey]*packed
}

// packingKey is the same for holders that can change places. One that may reuse hardware of its own is like no other.
type packingKey struct {
	demand string
	reuser spec.Address
}

func (h *holder) key() packingKey {
	if h.fixed != nil {
		return packingKey{h.open.key, h.instance}
	}
	return packingKey{demand: h.open.key}
}

const (
	maxKnownFits = 256 // for each host
	maxDetours   = 24  // the other orders that a packing tries
)

// packing is one attempt to meet all open demands on a host. It fits the largest first, and then tries other orders.
type packing struct {
	*stock
	order   []*holder
	grants  []Grant // for the start of order
	detours int
	why     string // of the first failure
}

// refresh makes known and unfixed valid.
func (s *stock) refresh() {
	if s.known != nil && s.fits-s.knownAt < maxKnownFits {
		return
	}
	taken, cpus, pages := s.fixedBeside(""), s.offer.Dedicated, s.offer.HugeMiB
	for _, a := range taken {
		cpus, pages = cpus.Without(a.HeldCPUs()), pages-a.HugeMiB()
	}
	s.known, s.knownAt = &packed{}, s.fits
	s.unfixed = counts{int64(hardware.FreeDevices(s.offer, taken)), int64(len(cpus)), pages}
}

// free returns how much of one of the counts is left at most. s may be nil.
func (s *stock) free(k int) int64 {
	if s == nil {
		return 0
	}
	s.refresh()
	left := s.unfixed[k]
	for _, h := range s.holders {
		if h.count > 0 && h.fixed == nil && h.open != nil {
			left -= h.open.least[k]
		}
	}
	return max(0, left)
}

// isShort reports whether the sums show that a further demand can't be met.
func (s *stock) isShort(d *Demand) bool {
	for k, n := range d.least {
		if n > 0 && n > s.free(k) {
			return true
		}
	}
	return false
}

// newPacking lists the open demands. with, unless it is nil, is added or replaces the holder of its instance.
func (s *stock) newPacking(with *holder) *packing {
	p := &packing{stock: s, detours: maxDetours}
	for _, h := range s.holders {
		if h.count > 0 && h.open != nil && (with == nil || h.instance != with.instance) {
			p.order = append(p.order, h)
		}
	}
	if with != nil {
		p.order = append(p.order, with)
	}
	slices.SortStableFunc(p.order, func(a, b *holder) int {
		return cmp.Or(slices.Compare(b.open.least[:], a.open.least[:]), cmp.Compare(a.open.key, b.open.key),
			cmp.Compare(a.key().reuser, b.key().reuser))
	})
	if len(p.order) > 0 {
		s.refresh()
	}
	return p
}

// repack reports whether all open demands can be met, and if so notes how.
func (s *stock) repack() bool {
	p := s.newPacking(nil)
	if !p.extend(s.known) {
		return false
	}
	for k, h := range p.order {
		h.got = p.grants[k]
	}
	return true
}

// lack returns why the open demands can't be met together with one more, or "". s may be nil.
func (s *stock) lack(with *holder) string {
	if s == nil {
		return unknownTopology
	}
	p := s.newPacking(with)
	if why := p.fit(s.known, with).why; why != "" {
		return why
	}
	if p.extend(s.known) {
		return ""
	}
	return p.why
}

// extend meets the demands that have no grant yet, and reports whether it could.
func (p *packing) extend(at *packed) bool {
	done := len(p.grants)
	rest := p.order[done:]
	for k, h := range rest {
		if k > 0 {
			if h.key() == rest[k-1].key() {
				continue
			}
			p.detours--
			if p.detours < 0 {
				return false
			}
		}
		next := p.fit(at, h)
		if next.why != "" { // It wouldn't fit later either.
			p.why = cmp.Or(p.why, next.why)
			return false
		}
		copy(rest[1:], rest[:k])
		rest[0], p.grants = h, append(p.grants, next.grant)
		if p.extend(next) {
			return true
		}
		copy(rest, rest[1:k+1])
		rest[k], p.grants = h, p.grants[:done]
	}
	return len(rest) == 0
}

// fit meets one demand beside the fixed hardware and the grants so far, which lead to at.
func (p *packing) fit(at *packed, h *holder) *packed {
	if next := at.next[h.key()]; next != nil {
		return next
	}
	taken := p.fixedBeside(h.key().reuser)
	for k, g := range p.grants {
		if own := slices.Index(taken, p.order[k].fixed); own >= 0 {
			taken[own] = hardware.Union(taken[own], g.held())
		} else {
			taken = append(taken, g.held())
		}
	}
	next := &packed{}
	next.grant, next.why = h.open.fit(p.stock, taken)
	if at.next == nil {
		at.next = map[packingKey]*packed{}
	}
	at.next[h.key()] = next
	return next
}

// mayFitOtherwise reports whether a demand that no packing meets might be met by one that wasn't tried. s may be nil.
func (s *stock) mayFitOtherwise(d *Demand) bool {
	if s == nil || s.isShort(d) {
		return false
	}
	p := s.newPacking(&holder{open: d})
	return p.fit(s.known, &holder{open: d}).why == ""
}

// fitWork is the cost of one fit in the units of a Budget.
const fitWork = 24 * filterWork

// work returns the cost of all fits so far. s may be nil.
func (s *stock) work() int {
	if s == nil {
		return 0
	}
	return s.fits * fitWork
}
