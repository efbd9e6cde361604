package observe

import (
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/distro"
	"github.com/novaplan/novaplan/spec"
)

// VolumePeeker is implemented by hosts that can list the volumes of a pool without creating or starting it. On other
// hosts ListVolumes is used.
type VolumePeeker interface {
	PeekVolumes(ctx context.Context, pool hypervisor.Pool) ([]hypervisor.Volume, error)
}

// observedPool is the raw observation of one pool on one host.
type observedPool struct {
	pool          *spec.Pool
	info          hypervisor.PoolInfo
	recordedFiles map[string]bool // names of the files that the record has there
	files         poolFiles
	listed        bool
	idle          *planner.IdlePool // nil if the pool is active or doesn't exist yet
	doubt         string            // why its storage may be missing or is unusable; empty if all is well
}

// poolFiles summarizes the files of a pool. A shared pool is summarized once, not for each host.
type poolFiles struct {
	written map[string]int64 // MiB allocated by each recorded file, by path
	bytes   int64            // bytes allocated by all recorded files
	images  []string         // see cachedImages
}

func summarizeFiles(volumes []hypervisor.Volume, ours map[string]bool) poolFiles {
	f := poolFiles{written: make(map[string]int64, len(ours)), images: cachedImages(volumes)}
	for i := range volumes {
		if v := &volumes[i]; ours[v.Name] {
			f.bytes += v.Allocated
			f.written[v.Path] = v.Allocated >> 20
		}
	}
	return f
}

// sharedListings ensures that each shared pool is listed once in an observation, by the first host that gets to it.
type sharedListings struct {
	want  func(path string) bool // selects the pools to list; nil selects all
	mu    sync.Mutex
	taken map[string]bool
	files map[string]poolFiles // the finished listings, by pool path
}

// begin reports whether the caller should list the pool. If so, the caller must call finish.
func (s *sharedListings) begin(path string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.taken[path] || s.want != nil && !s.want(path) {
		return false
	}
	s.taken[path] = true
	return true
}

// finish stores the listing of a pool. After an error, another host may try.
func (s *sharedListings) finish(path string, files poolFiles, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		s.taken[path] = false
		return
	}
	s.files[path] = files
}

// readPools returns the pools of the spec that the host has or can create, sorted by path. It lists their files only
// where the fleet may own some: on a claimed host, or in a pool with recorded files.
func (ob Observer) readPools(
	ctx context.Context, h *spec.Host, conn hypervisor.Host, advice distro.Host, o *planner.HostObservation,
) ([]observedPool, error) {
	var pools []observedPool
	for i := range ob.Pools {
		p := &ob.Pools[i]
		info, err := PeekPool(ctx, conn, disk.HostPool(state.NewPool(*p)))
		if refusal, ok := errors.AsType[*hypervisor.PoolError](err); ok {
			pools = append(pools, faultyPool(p, refusal.Fault, advice))
			continue
		}
		switch {
		case isUnresponsive(err):
			return nil, err
		case errors.Is(err, hypervisor.ErrNotFound), errors.Is(err, hypervisor.ErrRefused),
			errors.Is(err, hypervisor.ErrUnsupported):
			continue // the host lacks the pool; placement reports that for each instance that needs it
		case err != nil: // the pool may still exist, so keep its recorded size
			before := recordedPool(ob.Recorded(h.Address), p.Path)
			if before == nil {
				continue
			}
			info = hypervisor.PoolInfo{Capacity: before.CapacityMiB << 20, Available: before.AvailableMiB << 20}
		}
		seen := observedPool{pool: p, info: info, recordedFiles: ob.Disks(h.Address, *p)}
		if err := ob.checkPoolMounted(ctx, h.Address, conn, &seen); err != nil {
			return nil, err
		}
		if seen.doubt == "" && info.ReadOnly {
			seen = faultyPool(p, hypervisor.PoolReadOnly, advice)
		}
		if seen.doubt == "" && (o.Claimed || len(seen.recordedFiles) > 0) {
			if err := ob.listFiles(ctx, conn, &seen); err != nil {
				return nil, err
			}
		}
		pools = append(pools, seen)
	}
	slices.SortStableFunc(pools, func(a, b observedPool) int { return strings.Compare(a.pool.Path, b.pool.Path) })
	return slices.CompactFunc(pools, func(a, b observedPool) bool { return a.pool.Path == b.pool.Path }), nil
}

// faultyPool describes a pool that is there and takes no disks.
func faultyPool(p *spec.Pool, fault hypervisor.PoolFault, advice distro.Host) observedPool {
	idle := &planner.IdlePool{Path: p.Path, Why: string(fault), Cure: advice.MendPool(p.Path, fault)}
	return observedPool{pool: p, idle: idle, doubt: idle.Why}
}

// listFiles fills in the files of a pool, unless another host lists it. It fails only if the host doesn't respond.
func (ob Observer) listFiles(ctx context.Context, conn hypervisor.Host, seen *observedPool) error {
	at := seen.pool.Path
	if seen.pool.Shared && !ob.listings.begin(at) {
		return nil
	}
	pool := disk.HostPool(state.NewPool(*seen.pool))
	volumes, err := peekVolumes(ctx, conn, pool)
	files := summarizeFiles(volumes, seen.recordedFiles)
	if seen.pool.Shared {
		ob.listings.finish(at, files, err)
	}
	switch {
	case isUnresponsive(err):
		return err
	case err == nil, errors.Is(err, hypervisor.ErrNotFound): // a pool that isn't there yet has no files
		seen.files, seen.listed = files, true
	}
	return nil
}

// isUnresponsive reports whether an error means that the host, or its storage driver, doesn't respond.
func isUnresponsive(err error) bool {
	return errors.Is(err, hypervisor.ErrUnreachable) || errors.Is(err, hypervisor.ErrUnknown) ||
		hypervisor.FailedSubdriver(err) != ""
}

func peekVolumes(ctx context.Context, conn hypervisor.Host, pool hypervisor.Pool) ([]hypervisor.Volume, error) {
	if p, ok := conn.(VolumePeeker); ok {
		return p.PeekVolumes(ctx, pool)
	}
	return conn.ListVolumes(ctx, pool)
}

// accountPools computes the usage of a host's pools. If pools are shared, it must run after all hosts were observed,
// when the shared listings are complete.
func (ob Observer) accountPools(address spec.Address, pools []observedPool, o *planner.HostObservation) {
	recorded := ob.Recorded(address)
	o.Written = map[string]int64{}
	for i := range pools {
		s := &pools[i]
		before := recordedPool(recorded, s.pool.Path)
		if s.idle != nil {
			o.Idle = append(o.Idle, *s.idle)
		}
		if s.doubt != "" {
			if before != nil {
				o.Inventory.Pools = append(o.Inventory.Pools, withoutFreeSpace(*before))
			}
			continue
		}
		if files, ok := ob.listings.files[s.pool.Path]; ok && s.pool.Shared {
			s.files, s.listed = files, true
		}
		if !s.pool.Shared && s.listed {
			maps.Copy(s.files.written, o.Written) // most hosts have one pool, so nothing is copied
			o.Written, o.Listed = s.files.written, append(o.Listed, s.pool.Path)
		}
		o.Inventory.Pools = append(o.Inventory.Pools, suppressJitter(before, s.inventory(before)))
		for _, digest := range s.files.images {
			o.Images = append(o.Images, planner.CachedImage{Pool: s.pool.Path, Digest: digest})
		}
	}
}

// sharedFileSizes returns the MiB allocated by each recorded file in the shared pools that were listed.
func (ob Observer) sharedFileSizes() map[string]int64 {
	all := map[string]int64{}
	for _, files := range ob.listings.files {
		maps.Copy(all, files.written)
	}
	return all
}

// inventory splits the used space of a pool between the fleet's disks and everything else. If the files weren't listed,
// the fleet's part is taken from the record.
func (s *observedPool) inventory(before *state.PoolInventory) state.PoolInventory {
	mine := s.files.bytes
	if !s.listed && len(s.recordedFiles) > 0 && before != nil {
		mine = before.WrittenMiB << 20
	}
	taken := max(0, s.info.Capacity-s.info.Available)
	mine = min(mine, taken)
	return state.PoolInventory{
		Path: s.pool.Path, CapacityMiB: s.info.Capacity >> 20, AvailableMiB: s.info.Available >> 20,
		WrittenMiB: mine >> 20, OtherMiB: (taken - mine + 1<<20 - 1) >> 20,
	}
}

func recordedPool(inv *state.Inventory, path string) *state.PoolInventory {
	if inv == nil {
		return nil
	}
	for i := range inv.Pools {
		if inv.Pools[i].Path == path {
			return &inv.Pools[i]
		}
	}
	return nil
}

// A change in a pool's figures is recorded only if it reaches jitterMiB or 1/jitterShare of the pool.
const (
	jitterMiB   = 1024
	jitterShare = 64
)

// suppressJitter returns the recorded figures if the observed ones differ too little to matter. In a nearly full pool
// every MiB matters.
func suppressJitter(recorded *state.PoolInventory, seen state.PoolInventory) state.PoolInventory {
	if recorded == nil || recorded.CapacityMiB != seen.CapacityMiB {
		return seen
	}
	limit := min(jitterMiB, seen.CapacityMiB/jitterShare)
	near := func(a, b int64) bool { return max(a-b, b-a) < limit }
	if seen.AvailableMiB > 4*limit && near(recorded.AvailableMiB, seen.AvailableMiB) &&
		near(recorded.WrittenMiB, seen.WrittenMiB) && near(recorded.OtherMiB, seen.OtherMiB) {
		return *recorded
	}
	return seen
}

// The names of cached images and the size of their markers, as package disk writes them.
const (
	imagePrefix          = "np-image-"
	imageMarker          = ".ok"
	abandonedMarkerBytes = 1024 // size in bytes of a marker that declares its image abandoned
)

// cachedImages returns the sorted keys, without "sha256:", of the complete images in a pool. An image is complete
// if it has a marker that doesn't declare it abandoned.
func cachedImages(volumes []hypervisor.Volume) []string {
	marked := map[string]bool{}
	for i := range volumes {
		if base, ok := strings.CutSuffix(volumes[i].Name, imageMarker); ok && volumes[i].Bytes != abandonedMarkerBytes {
			marked[base] = true
		}
	}
	var digests []string
	for i := range volumes {
		if !strings.HasPrefix(volumes[i].Name, imagePrefix) {
			continue
		}
		base := strings.TrimSuffix(volumes[i].Name, path.Ext(volumes[i].Name))
		key, _, _ := strings.Cut(base[len(imagePrefix):], "-")
		if marked[base] && !strings.HasSuffix(volumes[i].Name, imageMarker) {
			digests = append(digests, key)
		}
	}
	slices.Sort(digests)
	return slices.Compact(digests)
}
