package observe

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Each read of a volume in a networked pool opens it, and a scan opens all. So every host is only asked for a sign of
// life of the pool, and one for its size and the names that it knows. Scans are left to the background.

// A host has signTimeout for the sign of life. Once the pool was silent on silentHosts, the others have
// briefSignTimeout, so that a large fleet doesn't wait for it again and again.
const (
	signTimeout      = 25 * time.Second
	briefSignTimeout = 2 * time.Second
	silentHosts      = 3
)

// silences counts, by path, the hosts of one observation on which a pool didn't answer.
type silences struct {
	mu    sync.Mutex
	count map[string]int
}

// add adds n to a pool's count, and returns the sum.
func (s *silences) add(pool string, n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.count[pool] += n
	return s.count[pool]
}

// readNetworkedPool is readPool for a networked pool.
func (ob Observer) readNetworkedPool(ctx context.Context, v *visit, p *spec.Pool) (observedPool, error) {
	seen := observedPool{pool: p, recordedFiles: ob.Disks(v.block.Address, *p)}
	known := recordedPool(ob.Recorded(v.block.Address), p.Path)
	if ob.Last != nil {
		known = cmp.Or(ob.Last.SharedPools[p.Path], known)
	}
	confirmed, err := ob.awaitSign(ctx, v, seen.port())
	switch {
	case err != nil:
		err = seen.noteFailure(err, v)
	case confirmed && (known != nil || ob.ShouldListShared(p.Path)):
		seen.borrowed = cmp.Or(known, &state.PoolInventory{Path: p.Path})
	default:
		err = ob.readNetworkedSize(ctx, sharedView{v, &seen})
	}
	if seen.doubt == string(hypervisor.PoolCephSilent) {
		ob.silences.add(p.Path, 1)
	}
	seen.explainBlocklist(ob.Adoptions.record, v.block)
	return seen, err
}

// explainBlocklist corrects the fault of a pool on a host that novaplan has blocklisted. libvirt reports that as it does
// a missing pool or a wrong key.
func (s *observedPool) explainBlocklist(st state.State, host *spec.Host) {
	if s.idle == nil || !slices.ContainsFunc(st.Blocklisted(host.Address), func(c state.CephClient) bool {
		return c.Pool == s.pool.Path
	}) {
		return
	}
	s.idle.Why = "novaplan has put the host on Ceph's blocklist"
	s.idle.Cure = "take the host back; `novaplan plan` shows what that waits for"
	if state.IsDeclaredFenced(host) {
		s.idle.Cure = `apply mode = "active" once the host is repaired`
	} else if st.HostFencing(host.Address).Stage == state.HostFenced {
		s.idle.Cure = "run " + advise.Command("unfence %s", host.Name) + " once the host is repaired"
	}
}

// awaitSign confirms a pool. The host has just answered other calls, so silence is the pool's fault.
func (ob Observer) awaitSign(ctx context.Context, v *visit, pool hypervisor.Pool) (bool, error) {
	confirmer, ok := v.conn.(PoolConfirmer)
	if !ok {
		return false, nil
	}
	limit := signTimeout
	if ob.silences.add(pool.Path, 0) >= silentHosts {
		limit = briefSignTimeout
	}
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	confirmed, err := confirmer.ConfirmPool(limited, pool, "")
	if !confirmed && limited.Err() != nil && ctx.Err() == nil {
		err = &hypervisor.PoolError{Fault: hypervisor.PoolCephSilent, Err: limited.Err()}
	}
	return confirmed, err
}

// noteFailure marks a networked pool as unusable on a host. It returns err if the host itself doesn't respond.
func (s *observedPool) noteFailure(err error, v *visit) error {
	if refusal, ok := errors.AsType[*hypervisor.PoolError](err); ok {
		*s = faultyPool(s.pool, refusal.Fault, v.advice)
		return nil
	}
	if isUnresponsive(err) {
		return err
	}
	*s = faultyPool(s.pool, hypervisor.PoolBroken, v.advice)
	s.idle.Cure += " (" + err.Error() + ")"
	return nil
}

// readNetworkedSize gives a view figures of its own. No single disk is measured: the pool's data counts as written by
// the fleet's disks as far as these are large enough for it, and the rest of the cluster's as other data.
func (ob Observer) readNetworkedSize(ctx context.Context, s sharedView) error {
	info, err := PeekPool(hypervisor.WithMaxAge(ctx, ob.FullRound), s.conn, s.port())
	if err == nil && info.Available <= info.Capacity/20 { // Old figures must not keep a pool closed.
		info, err = PeekPool(ctx, s.conn, s.port())
	}
	if err != nil {
		return s.noteFailure(err, s.visit)
	}
	if info.Capacity == 0 {
		*s.observedPool = faultyPool(s.pool, hypervisor.PoolSizeless, s.advice)
		return nil
	}
	s.info = UsableSpace(s.pool, info)
	taken := max(0, s.info.Capacity-s.info.Available) >> 20
	written := min(taken, cmp.Or(s.info.Allocated, s.info.Capacity)>>20)
	if ob.Promised != nil {
		written = min(written, ob.Promised(state.NewPool(*s.pool)))
	}
	s.borrowed = &state.PoolInventory{
		Path: s.pool.Path, CapacityMiB: s.info.Capacity >> 20, AvailableMiB: s.info.Available >> 20,
		WrittenMiB: written, OtherMiB: taken - written,
	}
	return nil
}

// UsableSpace returns the size of a pool without the room that its replicas take.
func UsableSpace(p *spec.Pool, raw hypervisor.PoolInfo) hypervisor.PoolInfo {
	if p.Ceph != nil {
		for _, bytes := range []*int64{&raw.Capacity, &raw.Available, &raw.Allocated} {
			*bytes = int64(float64(*bytes) / p.Ceph.Copies())
		}
	}
	return raw
}

// measureNetworkedPool is listShared for a networked pool. If several hosts fail, their fault counts for all.
func (ob Observer) measureNetworkedPool(ctx context.Context, p *spec.Pool, all []sharedView, o *observed.Fleet) {
	if last := ob.Last; last != nil && !ob.Background { // This observation will replace that one.
		o.Gone = last.Gone
		if last.SharedPools[p.Path] != nil {
			o.SharedPools[p.Path] = last.SharedPools[p.Path]
		}
	}
	var ready, others []sharedView
	for _, s := range all {
		if s.doubt == "" && s.isReady() {
			ready = append(ready, s)
		} else if s.doubt == "" {
			others = append(others, s)
		}
	}
	usable, fault := append(ready, others...), ""
	tries := max(1, maxListers-ob.silences.add(p.Path, 0))
	for _, lister := range usable[:min(tries, len(usable))] {
		ob.measure(ctx, lister.visit, func(ctx context.Context) error { return ob.listNetworked(ctx, lister, o) })
		if fault = cmp.Or(lister.doubt, fault); lister.doubt != "" || lister.info.Capacity == 0 {
			continue
		}
		o.SharedPools[p.Path] = lister.borrowed
		for _, s := range usable {
			s.files, s.borrowed = lister.files, lister.borrowed
		}
		return
	}
	for _, s := range usable {
		if s.doubt == "" && fault != "" {
			*s.observedPool = faultyPool(p, hypervisor.PoolFault(fault), s.advice)
		}
	}
}

// isReady reports whether a host can probably tell a pool's size without a scan, because it uses the pool.
func (s sharedView) isReady() bool {
	return s.info.Capacity > 0 || s.seen.UsesPool(s.pool.Path)
}

// listNetworked reads a pool's size and its cached images, and in the background finds the disks that are gone.
func (ob Observer) listNetworked(ctx context.Context, s sharedView, o *observed.Fleet) error {
	if ob.Background && s.seen.Claimed { // If the scan fails, reading the size tells why.
		if volumes, err := s.conn.SelectVolumes(ctx, s.port(), hypervisor.NamesOnly); err == nil {
			s.files.images = cachedImages(volumes)
			o.Gone = maps.Collect(maps.All(o.Gone))
			o.Gone[s.pool.Path] = s.findGone(volumes)
		}
	}
	if s.info.Capacity == 0 || ob.Background {
		if err := ob.readNetworkedSize(ctx, s); err != nil {
			return err
		}
	}
	if !ob.Background && s.mayHaveOwnFiles(s.seen) {
		// The host's list may be old, or fail. Then the plan may show an upload that won't be needed.
		volumes, err := peekVolumes(hypervisor.WithMaxAge(ctx, ob.FullRound), s.conn, s.port(), hypervisor.NamesOnly)
		s.files.images, s.unlistable = cachedImages(volumes), errors.Is(err, hypervisor.ErrTooManyFiles)
	}
	return nil
}

// findGone returns the sorted paths of the recorded disks that a scan lacks.
func (s *observedPool) findGone(scanned []hypervisor.Volume) (gone []string) {
	missing := maps.Clone(s.recordedFiles)
	for i := range scanned {
		delete(missing, scanned[i].Name)
	}
	for _, name := range slices.Sorted(maps.Keys(missing)) {
		gone = append(gone, path.Join(s.pool.Path, name))
	}
	return gone
}
