package observe

import (
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/distro"
	"github.com/novaplan/novaplan/spec"
)

// VolumePeeker is implemented by hosts that can list the volumes of a pool without creating or starting it. On other
// hosts SelectVolumes is used.
type VolumePeeker interface {
	PeekVolumes(ctx context.Context, pool hypervisor.Pool, describe hypervisor.Selection) ([]hypervisor.Volume, error)
}

// DiskMeter is implemented by hosts that can tell with one call the sizes of the disks of their domains, by
// path. dirs are the folders that are known to answer. Any file may be omitted, and then costs a call of its own.
type DiskMeter interface {
	MeasureDisks(ctx context.Context, dirs []string) map[string]hypervisor.DiskSize
}

// PoolProber is implemented by hosts that must find the pools that hang before they are asked about any. Calls for
// those then fail at once with a PoolError.
type PoolProber interface {
	ProbePools(ctx context.Context, pools []hypervisor.Pool)
}

func (ob Observer) probePools(ctx context.Context, conn hypervisor.Storage) {
	prober, can := conn.(PoolProber)
	if !can || ob.Brief {
		return
	}
	pools := make([]hypervisor.Pool, len(ob.Pools))
	for i := range ob.Pools {
		pools[i] = disk.HostPool(state.NewPool(ob.Pools[i]))
	}
	prober.ProbePools(ctx, pools)
}

// observedPool is the raw observation of one pool on one host.
type observedPool struct {
	pool           *spec.Pool
	info           hypervisor.PoolInfo
	recordedFiles  map[string]bool // names of the files that the record has there
	recordedCopies map[string]bool // likewise, of snapshots and shelved instances
	replicaFiles   map[string]bool // likewise, of the replicas whose room is allocated there; they may be missing
	absent         observed.Absence
	files          poolFiles
	volumes        []hypervisor.Volume // its listing
	listed         bool
	missing        bool                 // the host has no libvirt pool for it yet
	unlistable     bool                 // it has too many files
	borrowed       *state.PoolInventory // another host's figures, if this one has only confirmed the pool
	witness        string               // the path of the file by which it has confirmed the pool
	isSpotChecked  bool                 // it needs no listing, and recordedFiles has only some of its files
	idle           *observed.IdlePool   // nil if the pool is active or doesn't exist yet
	doubt          string               // why its storage may be missing or is unusable; empty if all is well
}

// poolFiles summarizes the files of a pool. A shared pool is summarized once, not for each host.
type poolFiles struct {
	written map[string]int64 // MiB allocated by each recorded file, by path
	bytes   int64            // bytes allocated by all recorded files
	images  []string         // see cachedImages
}

func (s *observedPool) summarizeFiles(volumes []hypervisor.Volume, sizes map[string]int64) poolFiles {
	f := poolFiles{written: make(map[string]int64, len(s.recordedFiles)), images: cachedImages(volumes)}
	for i := range volumes {
		if v := &volumes[i]; s.recordedFiles[v.Name] || s.replicaFiles[v.Name] {
			bytes := max(v.Allocated, sizes[v.Path])
			f.bytes += bytes
			f.written[v.Path] = bytes >> 20
		}
	}
	return f
}

// readPools finds the pools of the spec that the host has or can create, sorted by path, and lists the local ones.
func (ob Observer) readPools(ctx context.Context, v *visit, advice distro.Host) error {
	for i := range ob.Pools {
		seen, err := ob.readPool(ctx, v, &ob.Pools[i], advice)
		if err != nil {
			return err
		}
		if seen.pool != nil {
			v.pools = append(v.pools, seen)
		}
	}
	slices.SortStableFunc(v.pools, func(a, b observedPool) int { return strings.Compare(a.pool.Path, b.pool.Path) })
	v.pools = slices.CompactFunc(v.pools, func(a, b observedPool) bool { return a.pool.Path == b.pool.Path })
	sizes := ob.measureDisks(ctx, v)
	for i := range v.pools {
		if s := &v.pools[i]; !s.pool.Shared && s.mayHaveOwnFiles(v.seen) {
			if err := listFiles(ctx, v.conn, s, sizes); err != nil {
				return err
			}
			if err := ob.findAlterations(ctx, v, s, &v.seen.Altered); err != nil {
				return err
			}
			s.listed = s.listed || s.missing // A pool that isn't there yet has no files.
		}
	}
	readManualPools(ctx, v)
	return ob.examinePools(ctx, v)
}

// readPool returns the size and condition of a pool. It returns the zero value if the host lacks the pool, which
// placement reports for each instance that needs it.
func (ob Observer) readPool(ctx context.Context, v *visit, p *spec.Pool, advice distro.Host) (observedPool, error) {
	if p.Traits().Networked {
		return ob.readNetworkedPool(ctx, v, p)
	}
	address := v.block.Address
	seen := observedPool{pool: p}
	if isWell, err := ob.spotCheck(ctx, v, &seen); isWell || err != nil {
		return seen, err
	}
	seen.recordedFiles = ob.Disks(address, *p)
	seen.replicaFiles = allocatedReplicaFiles(ob.Adoptions.record, address, *p)
	if ob.Copies != nil {
		seen.recordedCopies = ob.Copies(address, *p)
	}
	confirmed, err := ob.confirmShared(ctx, v, &seen)
	if confirmed {
		return seen, nil
	}
	if err == nil {
		seen.info, err = PeekPool(hypervisor.WithMaxAge(ctx, seen.maxAge()), v.conn, seen.port())
	}
	neverHad := errors.Is(err, hypervisor.ErrNotFound) && recordedPool(ob.Recorded(address), p.Path) == nil
	if refusal, ok := errors.AsType[*hypervisor.PoolError](err); ok && !neverHad {
		return faultyPool(p, refusal.Fault, advice), nil
	}
	switch {
	case isUnresponsive(err):
		return observedPool{}, err
	case errors.Is(err, hypervisor.ErrNotFound), errors.Is(err, hypervisor.ErrRefused),
		errors.Is(err, hypervisor.ErrUnsupported):
		return observedPool{}, nil
	case err != nil: // the pool may still exist, so keep its recorded size
		before := recordedPool(ob.Recorded(address), p.Path)
		if before == nil {
			return observedPool{}, nil
		}
		seen.info = hypervisor.PoolInfo{Capacity: before.CapacityMiB << 20, Available: before.AvailableMiB << 20}
	}
	err = ob.checkPoolMounted(ctx, address, v.conn, &seen)
	if refusal, ok := errors.AsType[*hypervisor.PoolError](err); ok {
		return faultyPool(p, refusal.Fault, advice), nil
	}
	if seen.doubt == "" && seen.info.ReadOnly {
		if err == nil && len(seen.recordedFiles) > 0 { // It can still show which disks are missing.
			err = listFiles(ctx, v.conn, &seen, nil)
		}
		faulty := faultyPool(p, hypervisor.PoolReadOnly, advice)
		faulty.absent = seen.absent
		return faulty, err
	}
	return seen, err
}

// mayHaveOwnFiles reports whether a pool is worth listing: it is usable, and its host is claimed or files are recorded.
func (s *observedPool) mayHaveOwnFiles(o *observed.Host) bool {
	return s.doubt == "" && (o.Claimed || len(s.recordedFiles)+len(s.recordedCopies) > 0)
}

// measureDisks returns the bytes that the disks of a host's domains allocate, and keeps those in shared pools for their
// listing. It notes the disks whose virtual size isn't the recorded one.
func (ob Observer) measureDisks(ctx context.Context, v *visit) map[string]int64 {
	var dirs, shared []string
	for i := range v.pools {
		s := &v.pools[i]
		if s.doubt != "" && s.pool.Traits().Networked {
			return nil // The guests that wait for it wouldn't answer.
		}
		if s.doubt == "" && len(s.recordedFiles) > 0 && s.pool.Traits().Files {
			if dirs = append(dirs, s.pool.Path); s.pool.Shared {
				shared = append(shared, s.pool.Path)
			}
		}
	}
	meter, ok := v.conn.(DiskMeter)
	if !ok || len(dirs) == 0 {
		return nil
	}
	measured := meter.MeasureDisks(ctx, dirs)
	ob.compareMeasured(v, measured)
	sizes := make(map[string]int64, len(measured))
	for file, size := range measured {
		sizes[file] = size.Allocated
	}
	if len(shared) > 0 {
		v.seen.SharedBytes = maps.Clone(sizes)
		maps.DeleteFunc(v.seen.SharedBytes, func(file string, _ int64) bool {
			return !slices.Contains(shared, path.Dir(file))
		})
	}
	return sizes
}

// faultyPool describes a pool that is there and takes no disks.
func faultyPool(p *spec.Pool, fault hypervisor.PoolFault, advice distro.Host) observedPool {
	idle := &observed.IdlePool{Path: p.Path, Why: string(fault), Cure: advice.MendPool(p.Path, fault)}
	idle.Hung = fault == hypervisor.PoolHung
	return observedPool{pool: p, idle: idle, doubt: idle.Why}
}

// listFiles fills in the files of a pool. It reads only the markers of images, and the recorded files that sizes lacks.
// It fails only if the host doesn't respond.
func listFiles(ctx context.Context, conn hypervisor.Storage, seen *observedPool, sizes map[string]int64) error {
	if !seen.pool.Traits().Files {
		sizes = nil // For a device, QEMU knows only how far it has written.
	}
	volumes, err := seen.peek(ctx, conn, func(name string) bool {
		_, measured := sizes[seen.pool.Path+"/"+name]
		return seen.recordedFiles[name] && !measured || seen.replicaFiles[name] ||
			strings.HasPrefix(name, imagePrefix) && strings.HasSuffix(name, imageMarker)
	})
	if isUnresponsive(err) {
		return err
	}
	seen.files, seen.listed = seen.summarizeFiles(volumes, sizes), err == nil
	seen.volumes = volumes
	seen.missing, seen.unlistable = errors.Is(err, hypervisor.ErrNotFound), errors.Is(err, hypervisor.ErrTooManyFiles)
	if seen.listed || seen.missing && !seen.pool.Shared && seen.pool.Traits().Files {
		seen.absent = seen.findAbsent(volumes)
	}
	return nil
}

// isUnresponsive reports whether an error means that the host, or its storage driver, doesn't respond.
func isUnresponsive(err error) bool {
	return hypervisor.IsUnanswered(err) ||
		hypervisor.FailedSubdriver(err) != ""
}

func peekVolumes(
	ctx context.Context, conn hypervisor.Storage, pool hypervisor.Pool, describe hypervisor.Selection,
) ([]hypervisor.Volume, error) {
	if p, ok := conn.(VolumePeeker); ok {
		return p.PeekVolumes(ctx, pool, describe)
	}
	return conn.SelectVolumes(ctx, pool, describe)
}

// accountPools computes the usage of a host's pools. It must run after the shared pools were listed.
func (ob Observer) accountPools(address spec.Address, pools []observedPool, o *observed.Host) {
	recorded := ob.Recorded(address)
	o.Written = map[string]int64{}
	for i := range pools {
		s := &pools[i]
		before := recordedPool(recorded, s.pool.Path)
		if s.idle != nil {
			o.Idle = append(o.Idle, *s.idle)
		}
		if s.doubt != "" {
			if s.doubt == string(hypervisor.PoolReadOnly) {
				ob.noteAbsent(s, o)
			}
			if before != nil && hypervisor.PoolFault(s.doubt).IsSilence() {
				o.Inventory.Pools = append(o.Inventory.Pools, *before)
			} else if before != nil {
				o.Inventory.Pools = append(o.Inventory.Pools, withoutFreeSpace(*before))
			}
			continue
		}
		ob.noteAbsent(s, o)
		if s.unlistable {
			o.Unlistable = append(o.Unlistable, s.pool.Path)
		}
		if !s.pool.Shared && s.listed {
			maps.Copy(s.files.written, o.Written) // most hosts have one pool, so nothing is copied
			o.Written, o.Listed = s.files.written, append(o.Listed, s.pool.Path)
		}
		o.Inventory.Pools = append(o.Inventory.Pools, suppressJitter(before, s.inventory(before)))
		for _, digest := range s.files.images {
			o.Images = append(o.Images, observed.CachedImage{Pool: s.pool.Path, Digest: digest})
		}
	}
}

// inventory splits the used space of a pool between the fleet's disks and everything else. If the files weren't listed,
// the fleet's part is taken from the record.
func (s *observedPool) inventory(before *state.PoolInventory) state.PoolInventory {
	if s.borrowed != nil {
		return *s.borrowed
	}
	mine := s.files.bytes
	if !s.listed && len(s.recordedFiles)+len(s.replicaFiles) > 0 && before != nil {
		mine = before.WrittenMiB << 20
	}
	taken := max(0, s.info.Capacity-s.info.Available)
	mine = min(mine, taken)
	return state.PoolInventory{
		Path: s.pool.Path, CapacityMiB: s.info.Capacity >> 20, AvailableMiB: s.info.Available >> 20,
		WrittenMiB: max(mine>>20, min(mine, 1)), // A little must not pass for nothing.
		OtherMiB:   (taken - mine + 1<<20 - 1) >> 20,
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

// A change in a pool's figures is recorded only if it reaches jitterMiB or 1/jitterShare of the pool. What the fleet has
// written is also recorded if it has changed by 1/writtenShare of itself, so that a little doesn't pass for nothing.
const (
	jitterMiB    = 1024
	jitterShare  = 64
	writtenShare = 8
)

// suppressJitter returns the recorded figures if the observed ones differ too little to matter. In a nearly full pool
// every MiB matters. The size changes too on ZFS, where it is a dataset's own data and what is left for it.
func suppressJitter(recorded *state.PoolInventory, seen state.PoolInventory) state.PoolInventory {
	if recorded == nil {
		return seen
	}
	limit := min(jitterMiB, seen.CapacityMiB/jitterShare)
	near := func(a, b int64) bool { return max(a-b, b-a) < limit }
	less, more := min(recorded.WrittenMiB, seen.WrittenMiB), max(recorded.WrittenMiB, seen.WrittenMiB)
	if more-less <= more/writtenShare && seen.AvailableMiB > 4*limit && near(recorded.AvailableMiB, seen.AvailableMiB) &&
		near(recorded.CapacityMiB, seen.CapacityMiB) &&
		near(recorded.WrittenMiB, seen.WrittenMiB) && near(recorded.OtherMiB, seen.OtherMiB) {
		return *recorded
	}
	return seen
}

// The names of cached images and of their markers, as package disk writes them.
const (
	imagePrefix = "np-image-"
	imageMarker = ".ok"
)

// cachedImages returns the sorted keys, without "sha256:", of the complete images in a pool. An image is complete
// if it has a marker that declares it neither abandoned nor incomplete.
func cachedImages(volumes []hypervisor.Volume) []string {
	marked := map[string]bool{}
	for i := range volumes {
		base, ok := strings.CutSuffix(volumes[i].Name, imageMarker)
		if size := volumes[i].Bytes; ok && !disk.IsRetiredMarker(size) && !disk.IsRefillingMarker(size) {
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
