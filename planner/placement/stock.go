package placement

import (
	"cmp"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// stock is the hardware of one host, and who has it. What the record has assigned is fixed. What the plan adds stays
// open until Fleet.Assign, and is packed anew for each question, so that no answer depends on the order of arrival.
type stock struct {
	offer   *hardware.Offer
	ratios  hardware.Ratios
	holders []*holder

	known   *packed // the fits so far; valid while the same hardware is fixed
	knownAt int     // the value of fits when known was begun
	unfixed counts  // what fixed hardware leaves; valid with known
	fits    int     // counts work
}

// holder is an instance with hardware on the host.
type holder struct {
	instance spec.Address
	count    int // how often it was put there, less its removals; one that is lifted gets back what is fixed
	fixed    *hardware.Assignment
	open     *Demand
	resizes  bool  // open stays while the instance is lifted
	got      Grant // for open, by the last packing that worked
}

// SetHardware gives a host its offer and what is held of it. Limits must be set.
func (h *Host) SetHardware(offer *hardware.Offer, held []state.Holding) {
	h.stock = &stock{offer: offer, ratios: hardware.Ratios{CPU: h.Limits.Ratios.CPU, RAM: h.Limits.Ratios.RAM}}
	for _, one := range held {
		h.stock.holders = append(h.stock.holders, &holder{instance: one.Instance, count: 1, fixed: one.Assignment})
	}
}

// Offer returns the hardware that the host has for guests, or nil if its topology is unknown.
func (h *Host) Offer() *hardware.Offer {
	if h.stock == nil {
		return nil
	}
	return h.stock.offer
}

// FreeDedicatedCPUs returns how many dedicated CPUs no instance has.
func (h *Host) FreeDedicatedCPUs() int64 { return h.stock.free(dedicatedCPUs) }

// FreeHugeMiB returns the memory in huge pages that no instance has.
func (h *Host) FreeHugeMiB() int64 { return h.stock.free(hugeMiB) }

// find returns the holder for an instance, or nil. s may be nil.
func (s *stock) find(a spec.Address) *holder {
	for k := 0; s != nil && k < len(s.holders); k++ {
		if s.holders[k].instance == a {
			return s.holders[k]
		}
	}
	return nil
}

func (s *stock) findOrAdd(a spec.Address, count int) *holder {
	h := s.find(a)
	if h == nil {
		h = &holder{instance: a, count: count}
		s.holders = append(s.holders, h)
	}
	return h
}

func (s *stock) drop(h *holder) {
	s.holders = slices.DeleteFunc(s.holders, func(other *holder) bool { return other == h })
}

// account follows Fleet.account.
func (s *stock) account(o Occupant, sign int) {
	h := s.find(o.Instance)
	if h == nil {
		if o.Demand == nil || sign < 0 {
			return
		}
		h = s.findOrAdd(o.Instance, 0)
		h.open = o.Demand
	}
	h.count += sign
	if h.fixed != nil {
		s.known = nil
	} else if h.count == 0 && !h.resizes {
		s.drop(h)
	}
	if sign > 0 {
		s.repack()
	}
}

// fixedBeside returns the fixed hardware of all instances but one.
func (s *stock) fixedBeside(a spec.Address) (taken []*hardware.Assignment) {
	for _, h := range s.holders {
		if h.count > 0 && h.fixed != nil && h.instance != a {
			taken = append(taken, h.fixed)
		}
	}
	return taken
}

// taken returns the hardware of all instances, as it was last packed.
func (s *stock) taken() (all []*hardware.Assignment) {
	for _, h := range s.holders {
		if held := hardware.Union(h.fixed, h.got.held()); h.count > 0 && held != nil {
			all = append(all, held)
		}
	}
	return all
}

// Fix notes hardware that was assigned to an instance on host i. It counts whenever the instance is there.
func (f *Fleet) Fix(i int, instance spec.Address, a *hardware.Assignment) {
	s, count := f.Hosts[i].stock, 0
	if s == nil || a == nil {
		return
	}
	if f.On(instance, i) {
		count = 1
	}
	h := s.findOrAdd(instance, count)
	h.fixed, s.known = hardware.Union(h.fixed, a), nil
	f.changes = append(f.changes, int32(i))
}

// Unfix forgets the hardware of an instance that has left host i, so that it gets other hardware if it returns.
func (f *Fleet) Unfix(i int, instance spec.Address) (undo func()) {
	s := f.Hosts[i].stock
	h := s.find(instance)
	if h == nil {
		return func() {}
	}
	s.drop(h)
	return func() { s.holders = append(s.holders, h) }
}

const unknownTopology = "the host reports no NUMA topology"

// Conflict returns why an operation can't have its hardware beside what is fixed on the host, or "".
func (h *Host) Conflict(op *state.Operation) string {
	switch {
	case op.Assignment == nil && op.KeptAssignment == nil:
		return ""
	case h.stock == nil:
		return unknownTopology
	}
	return op.Conflict(h.stock.offer, h.stock.fixedBeside(op.Instance))
}

// resized returns the holder for an instance of the host that needs other hardware too.
func (s *stock) resized(instance spec.Address, needs *hardware.Needs) *holder {
	next, was := &holder{instance: instance, count: 1, resizes: true}, &Demand{}
	if h := s.find(instance); h != nil {
		next.fixed, was = h.fixed, cmp.Or(h.open, was)
	}
	next.open = NewDemand(was.needs, was.live, needs)
	return next
}

// ResizeLack returns why an instance on the host can't get the hardware of its new flavor, or "".
func (h *Host) ResizeLack(instance spec.Address, needs *hardware.Needs) string {
	if needs == nil {
		return ""
	}
	return h.stock.lack(h.stock.resized(instance, needs))
}

// Reserve keeps hardware for the resize of an instance on host i, for which ResizeLack must have found no lack.
func (f *Fleet) Reserve(i int, instance spec.Address, needs *hardware.Needs) {
	if s := f.Hosts[i].stock; needs != nil {
		next := s.resized(instance, needs)
		*s.findOrAdd(instance, 1) = *next
		s.repack()
		f.changes = append(f.changes, int32(i))
	}
}

// Assign fixes and returns the hardware for the demand of an instance on host i, and reports whether it is met. If it
// can, it keeps off the hardware of the instances that leave the host, above all of the last ones.
func (f *Fleet) Assign(i int, instance spec.Address, leaving []spec.Address) (Grant, bool) {
	s := f.Hosts[i].stock
	h := s.find(instance)
	if h == nil {
		return Grant{}, true
	}
	demand, had, taken := h.open, h.fixed, s.fixedBeside(instance)
	if demand == nil {
		return h.got, true
	}
	f.changes = append(f.changes, int32(i))
	fix := func(g Grant) { h.open, h.got, h.fixed, s.known = nil, g, hardware.Union(had, g.held()), nil }
	last := h.got
	for avoided := s.fixedOf(leaving); len(avoided) > 0; avoided = avoided[1:] {
		if g, why := demand.fit(s, slices.Concat(taken, avoided)); why == "" {
			if fix(g); s.repack() {
				return g, true
			}
		}
	}
	fix(last)
	return last, last != Grant{} &&
		hardware.Conflict(s.offer, taken, last.Own) == "" && hardware.Conflict(s.offer, taken, last.Other) == ""
}

// fixedOf returns the hardware that those of the instances had which have left.
func (s *stock) fixedOf(instances []spec.Address) (all []*hardware.Assignment) {
	for _, a := range instances {
		if h := s.find(a); h != nil && h.count <= 0 && h.fixed != nil {
			all = append(all, h.fixed)
		}
	}
	return all
}

// HardwareInUse returns how many instances with a demand the hardware of the host's guests amounts to.
func (h *Host) HardwareInUse(d *Demand) (n int) {
	if d == nil || h.stock == nil {
		return 0
	}
	empty := &stock{offer: h.stock.offer}
	for k, each := range d.least {
		if each > 0 {
			n = max(n, int((empty.free(k)-h.stock.free(k)+each-1)/each))
		}
	}
	return n
}

// HardwareRoom returns how many more instances with a demand the host has the hardware for, up to most.
func (h *Host) HardwareRoom(d *Demand, most int) (n int) {
	if d == nil {
		return most
	}
	if h.stock == nil {
		return 0
	}
	for taken := h.stock.taken(); n < most; n++ {
		g, why := d.fit(h.stock, taken)
		if why != "" {
			break
		}
		taken = append(taken, g.held())
	}
	return n
}
