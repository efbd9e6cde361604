// Package sweep removes stale definitions of domains from the hosts. Begin at [Sweeper.Domains].
package sweep

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/firmware"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/internal/reach"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// Sweeper cleans the hosts of domains that the record has left behind.
type Sweeper struct {
	*reach.Fleet
	// Relocate records an instance on another host.
	Relocate func(context.Context, state.Instance, ...state.Command) error
	// Salvage keeps the firmware state that a guest has left on a host that died.
	Salvage func(ctx context.Context, h firmware.Reader, host, instance spec.Address, uuid string) error

	turns loop.Locks[spec.Address] // by host, held while a definition is removed there
}

// Domains cleans up after calls that took effect late. It removes the definitions of terminated instances, and
// outdated definitions on hosts where the instance is not, but never an active domain. If an abandoned migration has
// moved a guest, it records the new host.
func (w *Sweeper) Domains(ctx context.Context, st state.State, seen *observed.Fleet) error {
	s := newDomainSweep(st, seen)
	var errs []error
	for _, address := range slices.Sorted(maps.Keys(seen.Hosts)) {
		h := seen.Hosts[address]
		if !h.Reachable || !h.Claimed {
			continue
		}
		for i := range h.Domains {
			switch d := &h.Domains[i]; {
			case s.isStale(address, d):
				errs = append(errs, w.undefineStale(ctx, st, address, d, s.address(d)))
			case s.wasMovedLate(address, d):
				errs = append(errs, w.recordLateMove(ctx, st, address, d, s.recorded[d.UUID]))
			}
		}
	}
	return errors.Join(errs...)
}

// Destinations removes stale definitions from the plan's destination hosts before the plan is approved, so that a
// host that comes back is cleaned before it is used. A definition that can't be removed now stays off, and housekeeping
// retries.
func (w *Sweeper) Destinations(
	ctx context.Context, st state.State, p *plan.Plan, seen *observed.Fleet,
) {
	if !slices.ContainsFunc(p.Warnings, func(m plan.Message) bool { return m.Code == plan.CodeStaleCopy }) {
		return
	}
	hosts := slices.DeleteFunc(slices.Sorted(maps.Keys(seen.Hosts)), func(address spec.Address) bool {
		return !slices.ContainsFunc(p.Operations, func(op state.Operation) bool { return op.To == address })
	})
	if err := w.Definitions(ctx, st, seen, hosts); err != nil {
		w.Log.Warn("an old definition can't be removed yet", "error", err)
	}
}

// Definitions removes the stale definitions from some of the observed hosts.
func (w *Sweeper) Definitions(ctx context.Context, st state.State, seen *observed.Fleet, hosts []spec.Address) error {
	s := newDomainSweep(st, seen)
	var errs []error
	for _, address := range hosts {
		h := seen.Hosts[address]
		if h == nil || !h.Reachable || !h.Claimed {
			continue
		}
		for i := range h.Domains {
			if d := &h.Domains[i]; s.isStale(address, d) {
				errs = append(errs, w.undefineStale(ctx, st, address, d, s.address(d)))
			}
		}
	}
	return errors.Join(errs...)
}

// ReturnedHost removes the stale definitions from a host that was fenced and answers again. It fails if a guest runs
// there that is recorded elsewhere.
func (w *Sweeper) ReturnedHost(ctx context.Context, st state.State, seen *observed.Fleet, host spec.Address) error {
	h := seen.Hosts[host]
	s := newDomainSweep(st, seen)
	var failure error
	for i := range h.Domains {
		d := &h.Domains[i]
		switch in := s.recorded[d.UUID]; {
		case s.isStale(host, d) && h.Claimed:
			failure = cmp.Or(failure, w.undefineStale(ctx, st, host, d, s.address(d)))
		case in != nil && in.Host != host && d.Power.Active():
			failure = fmt.Errorf("%s runs there, but is recorded on %s: `novaplan plan` says what to do",
				in.Address, reach.HostName(st, in.Host))
		}
	}
	return failure
}

func newDomainSweep(st state.State, seen *observed.Fleet) domainSweep {
	s := domainSweep{
		st: st, seen: seen, recorded: map[string]*state.Instance{}, archived: map[string]uint64{},
		ended: sync.OnceValue(st.EndedLives),
	}
	for _, in := range st.Instances.All() {
		s.recorded[in.UUID] = in
	}
	for _, trash := range st.Trash.All() {
		if trash.Doubted && trash.Was != nil && trash.ID == trash.UUID {
			s.archived[trash.UUID] = trash.Was.Generation
		}
	}
	if !reach.IsSurveyed(st) {
		for _, shelved := range st.Shelved.All() {
			s.archived[shelved.Instance.UUID] = shelved.Instance.Generation
		}
	}
	return s
}

// domainSweep classifies observed domains. It identifies them by UUID, because an instance may have been renamed since
// its domain was stamped.
type domainSweep struct {
	st       state.State
	seen     *observed.Fleet
	recorded map[string]*state.Instance // by UUID
	// archived holds, by UUID, the generations of instances that a record restored from an archive has as terminated or
	// shelved. They may have come back since.
	archived map[string]uint64
	ended    func() map[string]bool // see state.EndedLives
}

// address returns the current address of the domain's instance.
func (s *domainSweep) address(d *observed.Domain) spec.Address {
	if inst := s.recorded[d.UUID]; inst != nil {
		return inst.Address
	}
	return d.Address
}

// isStale reports whether a domain on a host is known to be a stale definition.
func (s *domainSweep) isStale(host spec.Address, d *observed.Domain) bool {
	// A guest that was evacuated while it was suspended has left its memory too, which is older than its disks.
	inactive := d.Power == observed.PowerOff || d.Power == observed.PowerSaved
	if d.Cluster != s.st.ClusterID || !inactive || s.st.Busy(s.address(d)) != nil {
		return false
	}
	if inst := s.recorded[d.UUID]; inst != nil {
		// A domain of the same generation was left by an abandoned migration that preceded the successful one.
		given := d.Generation == inst.Generation || planner.LeftByAbandonedMigration(s.st, inst, host, d.Generation)
		stale := d.Generation < inst.Generation ||
			given && d.Power == observed.PowerOff && hasDomain(s.seen, inst.Host, inst.UUID)
		return stale && inst.Host != host && inst.Phase == state.Active
	}
	if generation, ok := s.archived[d.UUID]; ok {
		return d.Generation <= generation // A higher generation came back after the archive was saved.
	}
	_, over := s.st.Trash.Get(d.UUID)
	return over || s.ended()[d.UUID] || s.st.IsLeftOfForgotten(d.UUID, host, d.Disks)
}

// undefineStale removes a stale definition. It first checks that the domain is still as observed and that no operation
// on its instance has begun. Removals take turns on a host, so that Destinations doesn't let an approval pass while
// another sweep is about to remove the domain that the approved operation will define anew.
func (w *Sweeper) undefineStale(
	ctx context.Context, st state.State, address spec.Address, seen *observed.Domain, instance spec.Address,
) error {
	unlock, err := w.turns.Lock(ctx, address)
	if err != nil {
		return err
	}
	defer unlock()
	h, err := w.OpenClaimed(ctx, st, address)
	if err != nil {
		return err
	}
	if lost, err := w.mayBeOnlyDefinition(ctx, st, seen, instance); lost || err != nil {
		return err
	}
	// Without a key the definition goes all the same. The state of a TPM outlives it.
	if err := w.Salvage(ctx, h, address, instance, seen.UUID); err != nil && !errors.Is(err, firmware.ErrUnsealed) {
		return fmt.Errorf("%s: %w", instance, err)
	}
	d, err := h.GetDomain(ctx, seen.UUID)
	if errors.Is(err, hypervisor.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	if string(d.Power) != string(seen.Power) || d.Stamp == nil || d.Stamp.Cluster != st.ClusterID ||
		d.Stamp.Generation != seen.Generation {
		return nil
	}
	now := w.Record.State()
	if in, ok := now.Instances.Get(string(instance)); now.Busy(instance) != nil ||
		ok && in.UUID == seen.UUID && in.Host == address {
		return nil
	}
	if err := h.UndefineDomain(ctx, seen.UUID); err != nil && !errors.Is(err, hypervisor.ErrNotFound) {
		return fmt.Errorf("stale definition %s on %s: %w", d.Name, reach.HostName(st, address), err)
	}
	w.Log.Info("removed a stale definition", "domain", d.Name, "host", string(address),
		"generation", d.Stamp.Generation)
	return nil
}

// mayBeOnlyDefinition reports whether a definition is as new as the record's, and the instance's host has lost its own
// since it was observed.
func (w *Sweeper) mayBeOnlyDefinition(
	ctx context.Context, st state.State, d *observed.Domain, instance spec.Address,
) (bool, error) {
	inst, ok := st.Instances.Get(string(instance))
	if !ok || inst.UUID != d.UUID || d.Generation < inst.Generation {
		return false, nil
	}
	h, err := w.OpenClaimed(ctx, st, inst.Host)
	if err != nil {
		return true, err
	}
	if _, err = h.GetDomain(ctx, d.UUID); errors.Is(err, hypervisor.ErrNotFound) {
		return true, nil
	}
	return false, err
}

// wasMovedLate reports whether an abandoned migration has moved the domain to host. The domain must be running at that
// migration's destination with the generation that it assigned, the source must be reachable, and no other observed
// host may have the domain. If the record's generation was raised since, the domain's proves less, so all hosts must
// have been read.
func (s *domainSweep) wasMovedLate(host spec.Address, d *observed.Domain) bool {
	inst := s.recorded[d.UUID]
	if inst == nil || d.Cluster != s.st.ClusterID || inst.Host == host || s.st.Busy(inst.Address) != nil ||
		d.Power != observed.PowerRunning {
		return false
	}
	for other := range s.seen.Hosts {
		if other != host && hasDomain(s.seen, other, d.UUID) {
			return false
		}
	}
	source := s.seen.Hosts[inst.Host]
	return source != nil && source.Reachable && planner.MigratedLate(s.st, inst, host, d.Generation) &&
		(d.Generation > inst.Generation || wereAllHostsRead(s.st, s.seen))
}

// wereAllHostsRead reports whether every host answered or is written off, including those that left the spec.
func wereAllHostsRead(st state.State, seen *observed.Fleet) bool {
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

// hasDomain reports whether the domain was observed on the host.
func hasDomain(seen *observed.Fleet, host spec.Address, uuid string) bool {
	h := seen.Hosts[host]
	return h != nil && slices.ContainsFunc(h.Domains, func(d observed.Domain) bool { return d.UUID == uuid })
}

// recordLateMove records an instance on the host to which an abandoned migration moved it, with the disks that its
// stamp there lists.
func (w *Sweeper) recordLateMove(
	ctx context.Context, st state.State, address spec.Address, d *observed.Domain, inst *state.Instance,
) error {
	h, err := w.OpenClaimed(ctx, st, address)
	if err != nil {
		return err
	}
	there, err := h.GetDomain(ctx, d.UUID)
	if err != nil {
		return err
	}
	if there.Stamp == nil || there.Stamp.Generation != d.Generation || there.Stamp.Cluster != st.ClusterID {
		return nil // The domain has changed since it was observed.
	}
	stamped, err := operation.DecodeStamp(*there.Stamp)
	if err != nil {
		return err
	}
	moved := *inst
	moved.Host, moved.Generation, moved.Phase, moved.Why = address, max(inst.Generation, d.Generation), state.Active, ""
	moved.Disks = stamped.Disks
	moved.SetAssignments(stamped.Assignments())
	w.Log.Warn("a migration that was given up has moved the guest", "instance", string(inst.Address),
		"host", string(address))
	return w.Relocate(ctx, moved)
}
