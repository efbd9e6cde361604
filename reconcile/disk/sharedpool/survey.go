package sharedpool

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Survey finds out, during an observation, on which hosts a pool that doesn't arbitrate is unsafe to use. It
// implements observe.PoolJudge.
type Survey struct {
	guard    *Guard
	st       state.State
	desired  *spec.Spec
	unleased sync.Map // an error for each place whose host has no leases
}

// Survey begins one for a spec, which may be a proposed one.
func (g *Guard) Survey(st state.State, desired *spec.Spec) *Survey {
	return &Survey{guard: g, st: st, desired: desired}
}

type physicalVolumes struct {
	ids []string
	at  time.Time
}

func (g *Guard) disksOf(h *spec.Host, pool *spec.Pool) physicalVolumes {
	known, _ := g.disks.Load(place{h.URI, pool.Path})
	disks, _ := known.(physicalVolumes)
	return disks
}

// Examine reads what Judge needs from a host that has the pool. It fails only if the host doesn't respond.
func (s *Survey) Examine(ctx context.Context, h *spec.Host, conn hypervisor.Host, pool *spec.Pool) error {
	if pool.Traits().Files {
		return s.examineDirectory(ctx, h, conn, pool)
	}
	groups, ok := hypervisor.As[hypervisor.GroupIdentifier](conn)
	if ok && time.Since(s.guard.disksOf(h, pool).at) > maxAge {
		ids, err := groups.PhysicalVolumes(ctx, hypervisor.Pool{Path: pool.Path, Shared: pool.Shared})
		if hypervisor.IsUnanswered(err) {
			return err
		} else if err == nil {
			s.guard.disks.Store(place{h.URI, pool.Path}, physicalVolumes{ids, time.Now()})
		}
	}
	s.unleased.Delete(place{h.URI, pool.Path})
	if !pool.Shared || s.wasLeased(h, pool) {
		return nil
	}
	id, err := s.guard.checkLease(ctx, h, conn, s.leaseDir())
	if err == nil {
		err = s.checkSameLockspace(ctx, h, pool, id)
	}
	if err != nil && !hypervisor.IsUnanswered(err) {
		s.unleased.Store(place{h.URI, pool.Path}, err)
		return nil
	}
	return err
}

// leaseDir returns the directory of the leases. A proposal may drop it together with the pool that guests still use.
func (s *Survey) leaseDir() string {
	return cmp.Or(s.desired.Fencing.Leases, s.st.Whole().Fencing.Leases)
}

// wasLeased reports whether the record has the pool as usable on a host, and no problem with its lease. That spares
// most plans a check, which is still made before the pool is used.
func (s *Survey) wasLeased(h *spec.Host, pool *spec.Pool) bool {
	recorded, ok := s.st.Hosts.Get(string(h.Address))
	isFailing := func(d state.FenceDevice) bool { return d.IsLease() && d.Problem != "" }
	isUsable := func(p state.PoolInventory) bool { return p.Path == pool.Path && p.AvailableMiB > 0 }
	return ok && guardedPools(s.st)[pool.Path] && s.leaseDir() == s.st.Whole().Fencing.Leases &&
		!slices.ContainsFunc(s.st.FenceDevices(h), isFailing) && slices.ContainsFunc(recorded.Inventory.Pools, isUsable)
}

// maxWitnesses is how many hosts are asked for another one's lease.
const maxWitnesses = 3

// checkSameLockspace fails if other hosts with leases deny a host's lease, as they do if each has a directory of its own.
func (s *Survey) checkSameLockspace(ctx context.Context, h *spec.Host, pool *spec.Pool, id string) (denial error) {
	for i, asked := 0, 0; i < len(s.desired.Hosts) && asked < maxWitnesses; i++ {
		witness := &s.desired.Hosts[i]
		_, isLeased := s.guard.leases.Load(place{witness.URI, s.leaseDir()})
		if witness.URI == h.URI || s.st.ModeOf(witness) == spec.ModeFenced || !isLeased && !s.wasLeased(witness, pool) {
			continue
		}
		conn, _ := s.guard.Connect(ctx, witness)
		leases, ok := hypervisor.As[hypervisor.Leases](conn)
		if asked++; !ok {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, hypervisor.Allow(conn, lookTimeout/2))
		_, err := leases.ProbeLease(ctx, s.leaseDir(), id)
		if cancel(); err == nil {
			return nil
		} else if errors.Is(err, hypervisor.ErrRefused) && !hypervisor.IsPoolSilent(err) {
			denial = fmt.Errorf("%s doesn't see its lease, so they don't share the directory: %w", witness.Name, err)
		}
	}
	return denial
}

// Judge returns why a host must not use a pool, and the cure. Both are empty if it may.
func (s *Survey) Judge(h *spec.Host, pool *spec.Pool) (why, cure string) {
	if pool.Traits().Files {
		return s.judgeDirectory(h, pool)
	}
	own, manager := s.guard.disksOf(h, pool).ids, s.st.ManagerOf(pool.Path).Host
	for i := range s.desired.Hosts {
		other := &s.desired.Hosts[i]
		theirs := s.guard.disksOf(other, pool).ids
		isSame := slices.ContainsFunc(own, func(id string) bool { return slices.Contains(theirs, id) })
		switch {
		case other.URI == h.URI, len(own) == 0, len(theirs) == 0, isSame == pool.Shared:
			continue
		case isSame:
			why = other.Name + " has the same volume group, which isn't declared as shared"
			cure = "set shared = true; if one host is a clone of the other, give its disk a new UUID with pvchange --uuid"
		case manager == "" || manager == other.Address:
			why = "it is declared as shared, but " + other.Name + " has another volume group of that name"
			cure = "remove shared = true, or give both the same LUN; see vgs -o +pv_uuid " + path.Base(pool.Path)
		default:
			continue
		}
		s.guard.disks.Store(place{h.URI, pool.Path}, physicalVolumes{ids: own}) // The next look sees a repair.
		return why, cure
	}
	if err, ok := s.unleased.Load(place{h.URI, pool.Path}); ok {
		return fmt.Sprintf("it is shared, and the host's leases aren't established (%v)", err),
			"set up sanlock with the commands that `novaplan doctor` prints"
	}
	return "", ""
}
