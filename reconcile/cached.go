package reconcile

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// imageNoted is how much older a record of an image's use may be than the use.
const imageNoted = time.Hour

// cachedImages is one pass over the images in the pools of our hosts.
type cachedImages struct {
	c     *Controller
	st    state.State
	disks map[string]bool  // paths of disks of recorded instances and of the trash, by PoolKey
	stood map[string]bool  // paths that something stands on, by PoolKey
	bytes map[string]int64 // what files take, by the keys of images
	read  map[string]bool  // pools that were listed, by PoolKey
	ours  map[string]state.CachedImage
}

// noteImages records which cached images are in use, now and by disks in the trash: what a disk of a recorded
// instance stands on is ours.
func (c *Controller) noteImages(ctx context.Context) error {
	st := c.rec.State()
	if st.Level < state.LevelServed { // a member of an older version would halt
		return nil
	}
	look, err := c.lookAtImages(ctx, st)
	var used []state.CachedImage
	for key, image := range look.ours {
		if known, ok := st.Images.Get(key); !ok || time.Since(known.UsedAt) >= imageNoted {
			used = append(used, image)
		}
	}
	for key, known := range st.Images.All() {
		if _, noted := look.ours[key]; !noted && look.inUse(known) && time.Since(known.UsedAt) >= imageNoted {
			used = append(used, *known)
		}
	}
	commands := noteUsed(used)
	if gone := look.missing(); len(gone) > 0 {
		commands = append(commands, state.Command{NoteImages: &state.NoteImages{Gone: gone}})
	}
	return errors.Join(err, c.commitAll(ctx, commands))
}

// notedAtOnce is how many images one command records.
const notedAtOnce = 256

// noteUsed returns the commands that record the use of images, in an order that doesn't depend on that of the looks.
func noteUsed(used []state.CachedImage) []state.Command {
	slices.SortFunc(used, func(a, b state.CachedImage) int { return strings.Compare(a.Key(), b.Key()) })
	var commands []state.Command
	for some := range slices.Chunk(used, notedAtOnce) {
		commands = append(commands, state.Command{NoteImages: &state.NoteImages{Used: some}})
	}
	return commands
}

// evictImages deletes cached images that nothing has used for as long as their pools keep them, or that are beyond a
// pool's limit. Only what the record knows to be ours is deleted, and nothing while a host is unread or an operation is
// open: either may use it. Whatever stands on an image, ours or not, keeps it.
func (c *Controller) evictImages(ctx context.Context) error {
	st := c.rec.State()
	if st.Images.Len() == 0 || !surveyed(st) || len(st.IdleImages()) == 0 && !limited(st) {
		return nil
	}
	look, err := c.lookAtImages(ctx, st)
	idle := look.evictable(st)
	users := c.askForUsers(ctx, st, idle)
	errs := []error{err, c.tellUnasked(ctx, st, users)}
	for _, image := range idle {
		if why := users.of(image); why != "" {
			c.log.Debug("an unused image is kept", "path", pathOf(image), "why", why)
			continue
		}
		if err := c.evict(ctx, st, image); err != nil {
			errs = append(errs, fmt.Errorf("cached image %s: %w", pathOf(image), err))
		}
	}
	return errors.Join(errs...)
}

// surveyed reports whether the record knows all hosts, and what is on them.
func surveyed(st state.State) bool { return !st.Incomplete && len(st.Unread()) == 0 }

func pathOf(image *state.CachedImage) string { return path.Join(image.Pool.Dir(), image.Volume) }

// evict deletes one image through the first host that reaches it, and then the record of it.
func (c *Controller) evict(ctx context.Context, st state.State, image *state.CachedImage) error {
	var last error
	seen := c.lastSeen()
	for _, address := range c.reaching(st, image.Host, image.Pool) {
		if o := seen.Hosts[address]; o == nil || !o.Reachable {
			continue
		}
		if last = c.evictThrough(ctx, address, image); last == nil || errors.Is(last, disk.ErrInUse) {
			return nil
		}
	}
	return last
}

// evictThrough deletes an image through one host. Nothing new begins meanwhile, and it is left when something has begun
// that could use it.
func (c *Controller) evictThrough(ctx context.Context, address spec.Address, image *state.CachedImage) error {
	c.approving.Lock()
	defer c.approving.Unlock()
	st := c.rec.State()
	if now, there := st.Images.Get(image.Key()); !surveyed(st) || !there || now.UsedAt.After(image.UsedAt) ||
		!st.Evictable(now) {
		return nil
	}
	h, err := c.ours(ctx, st, address)
	if err != nil {
		return err
	}
	pool := hypervisor.Pool{Path: image.Pool.Dir(), Shared: image.Pool.Shared}
	if _, err := h.EnsurePool(ctx, pool); err != nil { // an unmounted share shows nothing that stands on it
		return err
	}
	if err := disk.Evict(ctx, h, pool, image.Volume); err != nil {
		return err
	}
	c.log.Info("deleted an unused image", "path", pathOf(image), "unused_since", image.UsedAt)
	return c.commit(ctx, state.Command{NoteImages: &state.NoteImages{Gone: []string{image.Key()}}})
}

// lookAtImages lists the pools of the hosts that are ours. What could be listed is in the result, also beside an error;
// images in other pools are neither noted nor deleted.
func (c *Controller) lookAtImages(ctx context.Context, st state.State) (*cachedImages, error) {
	look := &cachedImages{
		c: c, st: st, disks: map[string]bool{}, stood: map[string]bool{}, bytes: map[string]int64{},
		read: map[string]bool{},
		ours: map[string]state.CachedImage{},
	}
	pools := map[string]state.CachedImage{} // host and pool, by PoolKey
	note := func(host spec.Address, pool state.Pool, disks []state.Disk) {
		key := state.PoolKey(host, pool)
		pools[key] = state.CachedImage{Host: host, Pool: pool}
		for _, d := range disks {
			look.disks[key+d.Path] = true
		}
	}
	for _, in := range st.Instances.All() {
		note(in.Host, in.Pool, in.Disks)
	}
	for _, trash := range st.Trash.All() {
		note(trash.Host, trash.Pool, trash.Disks)
	}
	for _, image := range st.Images.All() {
		if key := state.PoolKey(image.Host, image.Pool); pools[key].Pool.Path == "" {
			note(image.Host, image.Pool, nil)
		}
	}
	var errs []error
	for key, at := range pools {
		if err := look.list(ctx, key, at); err != nil {
			errs = append(errs, fmt.Errorf("images in %s: %w", at.Pool.Dir(), err))
		}
	}
	return look, errors.Join(errs...)
}

// list notes what the files of a pool stand on. Hosts that didn't answer a moment ago are left out.
func (l *cachedImages) list(ctx context.Context, key string, at state.CachedImage) error {
	var last error
	seen := l.c.lastSeen()
	for _, address := range l.c.reaching(l.st, at.Host, at.Pool) {
		if o := seen.Hosts[address]; o == nil || !o.Reachable {
			continue
		}
		h, err := l.c.hosts.Host(ctx, address)
		if err != nil {
			last = err
			continue
		}
		volumes, err := operation.Timed(h, l.c.opts.Times).ListVolumes(ctx,
			hypervisor.Pool{Path: at.Pool.Dir(), Shared: at.Pool.Shared})
		if last = err; err != nil {
			continue
		}
		l.read[key] = true
		for _, v := range volumes {
			image := state.CachedImage{Host: at.Host, Pool: at.Pool, Volume: v.Name}
			l.bytes[image.Key()] = v.Allocated
			if v.BackingPath == "" {
				continue
			}
			l.stood[key+v.BackingPath] = true
			if dir, name := path.Split(v.BackingPath); !disk.IsSnapshot(name) && l.disks[key+v.Path] &&
				path.Clean(dir) == path.Clean(at.Pool.Dir()) {
				image := state.CachedImage{Host: at.Host, Pool: at.Pool, Volume: name}
				l.ours[image.Key()] = image
			}
		}
		return nil
	}
	return last
}

// missing returns the keys of images that are kept ready and that somebody has deleted: once that is known, they are
// brought again.
func (l *cachedImages) missing() (gone []string) {
	for key, image := range l.st.Images.All() {
		if _, there := l.bytes[key]; !there && l.read[state.PoolKey(image.Host, image.Pool)] && l.st.Precached(image) {
			gone = append(gone, key)
		}
	}
	return gone
}

// evictable returns the images on which nothing stands and that aren't kept any longer: for their age, or for what they
// take.
func (l *cachedImages) evictable(st state.State) []*state.CachedImage {
	idle := slices.DeleteFunc(slices.Clone(st.IdleImages()), l.inUse)
	for _, image := range st.CrowdingImages(l.bytes, l.inUse) {
		if !slices.Contains(idle, image) {
			idle = append(idle, image)
		}
	}
	return idle
}

// limited reports whether a pool has a limit for cached images.
func limited(st state.State) bool {
	return st.Desired != nil && slices.ContainsFunc(st.Desired.Spec.Pools, func(p spec.Pool) bool {
		return p.ImageCacheLimit > 0
	})
}

// inUse reports whether something was seen to stand on an image.
func (l *cachedImages) inUse(image *state.CachedImage) bool {
	return l.stood[state.PoolKey(image.Host, image.Pool)+pathOf(image)]
}
