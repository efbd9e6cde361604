// Package imagecache records which cached images are in use, and deletes the others when their pool no longer keeps
// them. Begin at [Cache.RecordUse], [Cache.Evict] and [Cache.Vacate].
package imagecache

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/timed"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/reconcile/internal/reach"
	"github.com/novaplan/novaplan/spec"
)

// Cache tends the cached images in the pools of all hosts. It is safe for concurrent use.
type Cache struct {
	*reach.Fleet

	orphans  orphanedImages
	uploaded orphanedImages // tenants' copies, which must be recorded however briefly they were used

	toldIn sync.Map           // see isNews
	turns  loop.Locks[string] // by folder, held while a host vacates that shared pool

	mu            sync.Mutex
	reportedHosts map[spec.Address]error // hosts that reportUnreachableUsers has reported
}

// NoteOrphan notes an image that was uploaded for a create that failed.
func (c *Cache) NoteOrphan(image *state.CachedImage) { c.orphans.add(image) }

// NoteUpload notes that a tenant's image was uploaded.
func (c *Cache) NoteUpload(image *state.CachedImage) { c.uploaded.add(image) }

// imageUseResolution is how far the recorded last use of an image may lag behind its real use.
const imageUseResolution = time.Hour

// imageScan is one pass over the cached images in the pools of our hosts.
type imageScan struct {
	c       *Cache
	st      state.State
	disks   map[string][]string  // paths of the disks of recorded instances and of the trash, by PoolKey
	media   map[string][]string  // digests of the media in the drives of recorded instances, by PoolKey
	parents map[imageInPool]bool // see recordedParents
	backing map[string]bool      // backing files in use, by PoolKey plus path
	bytes   map[string]int64     // allocated size of each recorded image, by image key
	listed  map[string]bool      // pools that were listed, by PoolKey
	ours    map[string]state.CachedImage
	cached  []state.CachedImage // every file with the name of an image
	mu      sync.Mutex          // held while a pool's files are noted
}

// RecordUse records which cached images are in use, including by disks in the trash. An image that backs a
// recorded disk counts as ours.
func (c *Cache) RecordUse(ctx context.Context) error {
	st := c.Record.State()
	sample := sampleDisks(st)
	scan, err := c.scanImages(ctx, st, sample.selects)
	if len(st.IdleImages()) > 0 || sample.missesImage(scan) {
		scan, err = c.scanImages(ctx, st, disk.MayBeOverlay)
	}
	var used []state.CachedImage
	for key, image := range scan.ours {
		if known, ok := st.Images.Get(key); !ok || time.Since(known.UsedAt) >= imageUseResolution {
			used = append(used, image)
		}
	}
	for key, known := range st.Images.All() {
		if _, noted := scan.ours[key]; !noted && scan.inUse(known) && time.Since(known.UsedAt) >= imageUseResolution {
			used = append(used, *known)
		}
	}
	used = slices.Concat(used, c.orphans.unrecorded(st), c.uploaded.unrecorded(st))
	commands := imageUseCommands(used)
	if gone := scan.missingPrecached(); len(gone) > 0 {
		commands = append(commands, state.Command{NoteImages: &state.NoteImages{Gone: gone}})
	}
	return errors.Join(err, commit.All(ctx, c.Record, commands))
}

// imagesPerCommand is the largest number of images in one NoteImages command.
const imagesPerCommand = 256

// imageUseCommands returns the commands that record the use of images, in a deterministic order.
func imageUseCommands(used []state.CachedImage) []state.Command {
	slices.SortFunc(used, func(a, b state.CachedImage) int { return strings.Compare(a.Key(), b.Key()) })
	var commands []state.Command
	for batch := range slices.Chunk(used, imagesPerCommand) {
		commands = append(commands, state.Command{NoteImages: &state.NoteImages{Used: batch}})
	}
	return commands
}

// Evict deletes cached images that have been unused for longer than their pool keeps them, or that exceed its
// limit. It deletes only images recorded as ours, and none while a host is unread or an operation is open: either may
// need them. Any overlay keeps its image, whether the overlay is ours or not.
func (c *Cache) Evict(ctx context.Context) error {
	st := c.Record.State()
	c.uploaded.forgetRecorded(st)
	orphans := append(c.orphans.take(st), abandonedImages(st)...)
	if st.Images.Len() == 0 || !reach.IsSurveyed(st) || len(st.IdleImages())+len(orphans) == 0 && !hasCacheLimit(st) {
		return nil
	}
	if len(st.IdleImages())+len(orphans) == 0 { // A sample shows fewer images in use, so it misses no excess.
		scan, err := c.scanImages(ctx, st, sampleDisks(st).withImages(st).selects)
		if len(scan.evictable(st, nil)) == 0 {
			return err
		}
	}
	scan, err := c.scanImages(ctx, st, disk.MayBeOverlay)
	idle := scan.evictable(st, orphans)
	users := c.findImageUsers(ctx, st, idle)
	errs := []error{err, c.reportUnreachableUsers(ctx, st, users)}
	for _, image := range idle {
		if reason := users.reasonToKeep(image); reason != "" {
			c.Log.Debug("an unused image is kept", "path", imagePath(image), "why", reason)
			continue
		}
		if err := c.evictImage(ctx, st, image); err != nil {
			errs = append(errs, fmt.Errorf("cached image %s: %w", imagePath(image), err))
		}
	}
	return errors.Join(errs...)
}

func imagePath(image *state.CachedImage) string { return path.Join(image.Pool.Dir(), image.Volume) }

// evictImage deletes an image through the first host that can reach it, and removes it from the record.
func (c *Cache) evictImage(ctx context.Context, st state.State, image *state.CachedImage) error {
	var last error
	seen := c.LastObservation()
	for _, address := range c.HostsReaching(st, image.Host, image.Pool) {
		if o := seen.Hosts[address]; o == nil || !o.Reachable {
			continue
		}
		if h, ok := st.Hosts.Get(string(address)); !ok || !h.Claimed { // A released host is no longer ours to change.
			continue
		}
		last = c.evictImageThrough(ctx, address, image)
		if last == nil || errors.Is(last, disk.ErrInUse) || errors.Is(last, disk.ErrWanted) {
			return nil
		}
		if errors.Is(last, disk.ErrUnread) { // The next host may be the one that lacks the share, and find no image.
			break
		}
	}
	return last
}

// evictImageThrough deletes an image through one host. It keeps the image if an operation that could use it is approved
// before the image is retired.
func (c *Cache) evictImageThrough(ctx context.Context, address spec.Address, image *state.CachedImage) error {
	st := c.Record.State()
	isUnwanted := func(now state.State) bool {
		recorded, there := now.Images.Get(image.Key())
		return reach.IsSurveyed(now) && there && !recorded.UsedAt.After(image.UsedAt) &&
			(now.Evictable(recorded) && now.Approvals == st.Approvals ||
				slices.Contains(abandonedImages(now), recorded))
	}
	if !isUnwanted(st) {
		return nil
	}
	h, err := c.OpenClaimed(ctx, st, address)
	if err != nil {
		return err
	}
	pool := disk.HostPool(image.Pool)
	if _, err := h.EnsurePool(ctx, pool); err != nil { // An unmounted share would show no overlays.
		return err
	}
	file := &disk.Target{
		Through: disk.Viewer{Name: reach.HostName(st, address), Host: h}, Pool: pool, Name: image.Volume,
		Shared: reach.IsShared(st, image.Pool),
	}
	guard := func(retire func() error) (bool, error) { return c.ChangeWhile(isUnwanted, retire) }
	if err := disk.Evict(ctx, c.Gate(ctx, st), file, guard); err != nil {
		return err
	}
	c.Log.Info("deleted an unused image", "path", imagePath(image), "unused_since", image.UsedAt)
	return commit.One(ctx, c.Record, state.Command{NoteImages: &state.NoteImages{Gone: []string{image.Key()}}})
}

// scanImages lists the pools of our hosts. Even with an error, the result covers the pools that could be listed. Images
// in the other pools are neither recorded nor deleted.
func (c *Cache) scanImages(
	ctx context.Context, st state.State, describe hypervisor.Selection,
) (*imageScan, error) {
	scan := &imageScan{
		c: c, st: st, disks: map[string][]string{}, backing: map[string]bool{}, bytes: map[string]int64{},
		listed: map[string]bool{}, media: map[string][]string{},
		ours: map[string]state.CachedImage{}, parents: recordedParents(st),
	}
	pools := map[string]state.CachedImage{} // host and pool, by PoolKey
	note := func(host spec.Address, pool state.Pool, disks []state.Disk) {
		pool = pool.ImagePool()
		key := state.PoolKey(host, pool)
		pools[key] = state.CachedImage{Host: host, Pool: pool}
		for _, d := range disks {
			if !d.Found { // An adopted disk's backing file is not a cached image.
				scan.disks[key] = append(scan.disks[key], d.Path)
			}
		}
	}
	for _, in := range st.Instances.All() {
		if hasOwnDisk(in.Disks) || len(in.Setup.OrNone().Drives) > 0 {
			note(in.Host, in.Pool, in.Disks)
		}
		for _, d := range in.Setup.OrNone().Drives {
			key := state.PoolKey(in.Host, in.Pool.ImagePool())
			scan.media[key] = append(scan.media[key], d.Medium.Digest)
		}
	}
	for _, trash := range st.Trash.All() {
		if hasOwnDisk(trash.Disks) {
			note(trash.Host, trash.Pool, trash.Disks)
		}
	}
	for _, r := range st.Replicas.All() {
		for _, d := range rootBases(r) {
			note(r.Copy.Host, d.Pool, []state.Disk{d})
		}
	}
	for _, image := range st.Images.All() {
		if key := state.PoolKey(image.Host, image.Pool); pools[key].Pool.Path == "" {
			note(image.Host, image.Pool, nil)
		}
	}
	errs := make([]error, len(pools))
	var listings errgroup.Group
	listings.SetLimit(c.Parallel)
	for i, key := range slices.Sorted(maps.Keys(pools)) {
		listings.Go(func() error {
			// A pool that has left the spec may be gone for good.
			if err := scan.listPool(ctx, key, pools[key], describe); err != nil && !st.HasLeftPool(pools[key].Pool) {
				errs[i] = fmt.Errorf("images in %s: %w", pools[key].Pool.Dir(), err)
			}
			return nil
		})
	}
	_ = listings.Wait()
	return scan, errors.Join(errs...)
}

// hasOwnDisk reports whether novaplan has put a disk into the pool of their owner, or is about to. The folder of an
// adopted guest needn't be a pool of its host at all.
func hasOwnDisk(disks []state.Disk) bool {
	return len(disks) == 0 || slices.ContainsFunc(disks, func(d state.Disk) bool { return !d.Found && !d.IsVolume() })
}

// listPool notes the sizes and backing files of a pool's volumes. It skips hosts that were unreachable in the last
// observation.
func (s *imageScan) listPool(
	ctx context.Context, key string, at state.CachedImage, describe hypervisor.Selection,
) error {
	var last error
	if !at.Pool.Traits().Overlays { // Its disks don't tell their images.
		describe = isCachedImage
	}
	seen := s.c.LastObservation()
	for _, address := range s.c.HostsReaching(s.st, at.Host, at.Pool) {
		if o := seen.Hosts[address]; o == nil || !o.Reachable {
			continue
		}
		h, err := s.c.Open(ctx, address)
		if err != nil {
			last = err
			continue
		}
		volumes, err := timed.Wrap(h, s.c.Limits).SelectVolumes(ctx, disk.HostPool(at.Pool), describe)
		if errors.Is(err, hypervisor.ErrNotFound) { // A reinstalled host gets its pools when something needs them.
			continue
		}
		if last = err; err != nil {
			continue
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.listed[key] = true
		slices.Sort(s.disks[key])
		for _, v := range volumes {
			image := state.CachedImage{Host: at.Host, Pool: at.Pool, Volume: v.Name}
			if _, recorded := s.st.Images.Get(image.Key()); recorded {
				s.bytes[image.Key()] = v.Allocated
			}
			if isCachedImage(v.Name) {
				s.cached = append(s.cached, image)
			}
			if s.isUsedByRecord(key, v.Name) {
				s.backing[key+v.Path], s.ours[image.Key()] = true, image
			}
			if v.BackingPath == "" {
				continue
			}
			s.backing[key+v.BackingPath] = true
			_, ours := slices.BinarySearch(s.disks[key], v.Path)
			if dir, name := path.Split(v.BackingPath); isCachedImage(name) && ours &&
				path.Clean(dir) == path.Clean(at.Pool.Dir()) {
				image := state.CachedImage{Host: at.Host, Pool: at.Pool, Volume: name}
				s.ours[image.Key()] = image
			}
		}
		return nil
	}
	return last
}

// missingPrecached returns the keys of precached images whose files are gone. Once that is recorded, they are uploaded
// again.
func (s *imageScan) missingPrecached() (gone []string) {
	for key, image := range s.st.Images.All() {
		if _, there := s.bytes[key]; !there && s.listed[state.PoolKey(image.Host, image.Pool)] &&
			s.st.Precached(image) {
			gone = append(gone, key)
		}
	}
	return gone
}

// evictable returns the unused images that are too old, exceed their pool's limit or are orphans.
func (s *imageScan) evictable(st state.State, orphans []*state.CachedImage) []*state.CachedImage {
	idle := slices.DeleteFunc(slices.Clone(st.IdleImages()), s.inUse)
	for _, image := range append(slices.DeleteFunc(orphans, s.inUse), st.CrowdingImages(s.bytes, s.inUse)...) {
		if !slices.Contains(idle, image) {
			idle = append(idle, image)
		}
	}
	return idle
}

// hasCacheLimit reports whether any pool limits the size of its image cache.
func hasCacheLimit(st state.State) bool {
	return st.Desired != nil && slices.ContainsFunc(st.Desired.Spec.Pools, func(p spec.Pool) bool {
		return p.ImageCacheLimit > 0
	})
}

// inUse reports whether the scan found an overlay of the image, or an instance that has it in a drive.
func (s *imageScan) inUse(image *state.CachedImage) bool {
	return s.backing[state.PoolKey(image.Host, image.Pool)+imagePath(image)]
}
