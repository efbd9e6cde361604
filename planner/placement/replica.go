package placement

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Replica is the copy of a moving instance's disks on another host. If the instance goes there, the copy becomes its
// disks and its disks become the copy, so they take no further room. An Index prefers that host to any other.
//
// Both hosts keep the room of Disks while the instance has no host. From gets it back once the instance is on a third.
type Replica struct {
	From, To int   // the ordinals of the instance's host and of the replica's
	Disks    *Data // the room that the replica takes
}

// IsOn reports whether host i has the replica. c may be nil.
func (c *Replica) IsOn(i int) bool { return c != nil && c.To == i }

// After returns the replica as it is once its instance has moved to host i. c may be nil.
func (c *Replica) After(i int) *Replica {
	switch {
	case c == nil:
		return nil
	case i == c.To:
		return &Replica{From: i, To: c.From, Disks: c.Disks}
	}
	return &Replica{From: i, To: c.To, Disks: c.Disks}
}

// IsKeptOn reports whether host i has the room for the disks already. c may be nil.
func (c *Replica) IsKeptOn(i int) bool { return c != nil && (c.To == i || c.From == i) }

// KeptMiB returns the room that host i has for the disks in a pool already. c may be nil.
func (c *Replica) KeptMiB(i int, pool state.Pool) int64 {
	if !c.IsKeptOn(i) {
		return 0
	}
	return c.Disks.in(pool)
}

// key is equal for replicas that give equal answers.
func (c *Replica) key() (key string) {
	if c != nil {
		key = fmt.Sprint(c.From, c.To, c.Disks.all())
	}
	return key
}

// accountReplica corrects what account has added for o on host i by the room that is kept for its disks.
func (f *Fleet) accountReplica(i int, o Occupant, sign int64) {
	if !o.Replica.IsKeptOn(i) {
		i = o.Replica.From
		f.changes = append(f.changes, int32(i))
	}
	for _, part := range o.Replica.Disks.all() {
		*f.Hosts[i].Pool(part.pool).used -= sign * part.mib
	}
	for _, part := range o.Data.all() {
		f.Hosts[i].Pool(part.pool).copied -= sign * part.mib
	}
}

// dataFor returns the data that a move of the instance to host i copies.
func (r *Request) dataFor(i int) *Data {
	if r.Replica.IsKeptOn(i) {
		return nil
	}
	return r.Data
}

// HoldAll reserves room in the pools of host i. With a sign of -1, it frees the room.
func (f *Fleet) HoldAll(i int, room *Data, sign int64) {
	for _, part := range room.all() {
		f.Hold(i, part.pool, sign*part.mib)
	}
}

// Add returns the sum of d and more.
func (d *Data) Add(more *Data) *Data {
	for _, part := range more.all() {
		d = d.Plus(part.pool, part.mib)
	}
	return d
}

// in returns the MiB in a pool.
func (d *Data) in(pool state.Pool) int64 {
	if at := slices.IndexFunc(d.all(), func(p poolData) bool { return p.pool.Dir() == pool.Dir() }); at >= 0 {
		return d.parts[at].mib
	}
	return 0
}

// MiB returns the sum over all pools.
func (d *Data) MiB() (sum int64) {
	for _, part := range d.all() {
		sum += part.mib
	}
	return sum
}

// Lack describes the first pool of a host that can't allocate its part of d and spare MiB more, or returns "".
func (d *Data) Lack(h *Host, spare int64) string {
	for _, part := range d.all() {
		p := h.Pool(part.pool)
		if left := p.AllowedMiB - p.Used(); part.mib+spare > left {
			return fmt.Sprintf("disk: wants %d MiB, %d of %d left in pool %s%s",
				part.mib, max(0, left), p.AllowedMiB, p.Path, p.Room.Advice())
		}
	}
	return ""
}

// ShareLeft returns the least share of a host's pools that stays unallocated beside d. It is the same between
// observations, as long as the allocations are.
func (d *Data) ShareLeft(h *Host) float64 {
	least := 1.0
	for _, part := range d.all() {
		p := h.Pool(part.pool)
		allowed := max(1, float64(p.Room.SizeMiB)*h.Limits.Ratios.Disk)
		least = min(least, 1-float64(*p.used+part.mib)/allowed)
	}
	return least
}

// Rejection describes the first filter that keeps r off host i, or returns "".
func (s *Scheduler) Rejection(f *Fleet, r *Request, i int) string {
	return s.firstObjection(f, r, i, func(int) bool { return true })
}

// LastingRejection is Rejection by the filters that don't depend on the host's load: the static ones, different_host,
// and those of the spec that read no usage. It never asks an external scheduler.
func (s *Scheduler) LastingRejection(f *Fleet, r *Request, i int) string {
	return s.firstObjection(f, r, i, func(k int) bool {
		x := &s.filters[k]
		return x.Static || x.Name == "different_host" ||
			s.own != nil && k >= s.own.first && x.Name != spec.ExternalName && !s.own.readsUsage(x.Name)
	})
}

func (s *Scheduler) firstObjection(f *Fleet, r *Request, i int, counts func(filter int) bool) string {
	s.own.classOf(r)
	for k := range s.filters {
		if x := &s.filters[k]; counts(k) && !x.Passes(f, r, i) {
			return x.message(f, r, i)
		}
	}
	return ""
}
