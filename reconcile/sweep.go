package reconcile

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// sweep deals with what calls that arrived late brought about. Definitions of a life that is over, or
// of a generation below the record's on a host where the instance isn't, are removed: they are off, and
// one that runs is never touched here. A guest that a migration of ours moved after it was given up is
// recorded where it is.
func (c *Controller) sweep(ctx context.Context) error {
	seen, err := c.Observe(ctx, nil)
	if err != nil {
		return err
	}
	st := c.rec.State()
	if hosts, epoch := planner.Behind(st, seen); len(hosts) > 0 {
		return fmt.Errorf("%w: epoch %d has worked on %d hosts since", ErrOldCopy, epoch, len(hosts))
	}
	s := newSweeping(st, seen)
	var errs []error
	for _, address := range slices.Sorted(maps.Keys(seen.Hosts)) {
		h := seen.Hosts[address]
		if !h.Reachable || !h.Claimed {
			continue
		}
		for i := range h.Domains {
			switch d := &h.Domains[i]; {
			case s.leftover(address, d):
				errs = append(errs, c.undefineLeftover(ctx, st, address, d, s.address(d)))
			case s.movedLate(address, d):
				errs = append(errs, c.adopt(ctx, st, address, d, s.recorded[d.UUID]))
			}
		}
	}
	return errors.Join(errs...)
}

// cleanFirst removes the leftovers that were seen where a plan brings something, before it is approved: a host that
// comes back is cleaned before it is used. What can't be removed now is off and stays so; housekeeping tries again.
func (c *Controller) cleanFirst(ctx context.Context, st state.State, plan *planner.Plan, seen *planner.Observed) {
	if !slices.ContainsFunc(plan.Warnings, func(m planner.Message) bool { return m.Code == planner.CodeStaleCopy }) {
		return
	}
	s := newSweeping(st, seen)
	for _, address := range slices.Sorted(maps.Keys(seen.Hosts)) {
		h := seen.Hosts[address]
		arrives := slices.ContainsFunc(plan.Operations, func(op state.Operation) bool { return op.To == address })
		for i := range h.Domains {
			if d := &h.Domains[i]; arrives && h.Reachable && h.Claimed && s.leftover(address, d) {
				if err := c.undefineLeftover(ctx, st, address, d, s.address(d)); err != nil {
					c.log.Warn("an old definition can't be removed yet", "host", string(address), "error", err)
				}
			}
		}
	}
}

func newSweeping(st state.State, seen *planner.Observed) sweeping {
	s := sweeping{
		st: st, seen: seen, recorded: map[string]*state.Instance{}, left: map[string]uint64{},
		ended: sync.OnceValue(st.EndedLives),
	}
	for _, in := range st.Instances.All() {
		s.recorded[in.UUID] = in
	}
	for _, trash := range st.Trash.All() {
		if trash.Doubted && trash.Was != nil && trash.ID == trash.UUID {
			s.left[trash.UUID] = trash.Was.Generation
		}
	}
	if !surveyed(st) {
		for _, shelved := range st.Shelved.All() {
			s.left[shelved.Instance.UUID] = shelved.Instance.Generation
		}
	}
	return s
}

// sweeping is what domains are judged by. A domain is known by its UUID: the record may have given its instance
// another address since it was stamped.
type sweeping struct {
	st       state.State
	seen     *planner.Observed
	recorded map[string]*state.Instance // by UUID
	// with a record from an archive, the generation of what has ended by it and may have come back since, by UUID
	left  map[string]uint64
	ended func() map[string]bool // see state.EndedLives
}

// address is the one under which work on a domain is done.
func (s *sweeping) address(d *planner.Domain) spec.Address {
	if inst := s.recorded[d.UUID]; inst != nil {
		return inst.Address
	}
	return d.Address
}

// leftover reports whether a domain on a host is known to be stale.
func (s *sweeping) leftover(host spec.Address, d *planner.Domain) bool {
	if d.Cluster != s.st.ClusterID || d.Power != planner.PowerOff || s.st.Busy(s.address(d)) != nil {
		return false
	}
	if inst := s.recorded[d.UUID]; inst != nil {
		// One of the same generation was left by a migration that was given up before the one that brought it where it
		// is.
		given := d.Generation == inst.Generation || planner.GivenUp(s.st, inst, host, d.Generation)
		stale := d.Generation < inst.Generation || given && sees(s.seen, inst.Host, inst.UUID)
		return stale && inst.Host != host && inst.Phase == state.Active
	}
	if generation, ok := s.left[d.UUID]; ok {
		return d.Generation <= generation // it came back since the archive was saved that the record is from
	}
	_, over := s.st.Trash.Get(d.UUID)
	return over || s.ended()[d.UUID]
}

// undefineLeftover looks again at the host itself before it removes the definition: it must be the one that was seen,
// and nothing may have begun with its instance since.
func (c *Controller) undefineLeftover(
	ctx context.Context, st state.State, address spec.Address, seen *planner.Domain, instance spec.Address,
) error {
	h, err := c.ours(ctx, st, address)
	if err != nil {
		return err
	}
	d, err := h.GetDomain(ctx, seen.UUID)
	if errors.Is(err, hypervisor.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	if d.Power != hypervisor.PowerOff || d.Stamp == nil || d.Stamp.Cluster != st.ClusterID ||
		d.Stamp.Generation != seen.Generation ||
		c.rec.State().Busy(instance) != nil {
		return nil
	}
	if err := h.UndefineDomain(ctx, seen.UUID); err != nil && !errors.Is(err, hypervisor.ErrNotFound) {
		return fmt.Errorf("stale definition %s on %s: %w", d.Name, c.hostName(st, address), err)
	}
	c.log.Info("removed a stale definition", "domain", d.Name, "host", string(address),
		"generation", d.Stamp.Generation)
	return nil
}

// movedLate reports whether a domain is where a migration that the record gave up has brought it: it runs at a host
// to which one went, with the generation that this one gave, its source is seen, and no host that is seen has it too.
// When the record's generation was raised since, the domain's says less: then every host must have been read.
func (s *sweeping) movedLate(host spec.Address, d *planner.Domain) bool {
	inst := s.recorded[d.UUID]
	if inst == nil || d.Cluster != s.st.ClusterID || inst.Host == host || s.st.Busy(inst.Address) != nil ||
		d.Power != planner.PowerRunning {
		return false
	}
	for other := range s.seen.Hosts {
		if other != host && sees(s.seen, other, d.UUID) {
			return false
		}
	}
	source := s.seen.Hosts[inst.Host]
	return source != nil && source.Reachable && planner.BroughtLate(s.st, inst, host, d.Generation) &&
		(d.Generation > inst.Generation || allRead(s.st, s.seen))
}

// allRead reports whether every host of the fleet was read that isn't written off, those that left the spec too.
func allRead(st state.State, seen *planner.Observed) bool {
	read := func(a spec.Address) bool {
		h := seen.Hosts[a]
		return h != nil && h.Reachable || planner.WrittenOff(st, a)
	}
	for a := range st.Hosts.All() {
		if !read(spec.Address(a)) {
			return false
		}
	}
	return st.Desired == nil || !slices.ContainsFunc(st.Desired.Spec.Hosts, func(h spec.Host) bool {
		return !read(h.Address)
	})
}

// sees reports whether a domain was seen on a host.
func sees(seen *planner.Observed, host spec.Address, uuid string) bool {
	h := seen.Hosts[host]
	return h != nil && slices.ContainsFunc(h.Domains, func(d planner.Domain) bool { return d.UUID == uuid })
}

// adopt records an instance on the host to which a migration moved it late, with the disks that it has there: its
// stamp names them.
func (c *Controller) adopt(
	ctx context.Context, st state.State, address spec.Address, d *planner.Domain, inst *state.Instance,
) error {
	h, err := c.ours(ctx, st, address)
	if err != nil {
		return err
	}
	there, err := h.GetDomain(ctx, d.UUID)
	if err != nil {
		return err
	}
	if there.Stamp == nil || there.Stamp.Generation != d.Generation || there.Stamp.Cluster != st.ClusterID {
		return nil // it changed since it was seen
	}
	stamped, err := operation.Unstamp(*there.Stamp)
	if err != nil {
		return err
	}
	moved := *inst
	moved.Host, moved.Generation, moved.Phase, moved.Why = address, max(inst.Generation, d.Generation), state.Active, ""
	moved.Disks = stamped.Disks
	c.log.Warn("a migration that was given up has moved the guest", "instance", string(inst.Address),
		"host", string(address))
	return c.relocate(ctx, moved)
}
