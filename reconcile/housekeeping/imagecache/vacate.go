package imagecache

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/reconcile/internal/reach"
	"github.com/novaplan/novaplan/spec"
)

// Vacate deletes the unused images of a host that is about to be released, because nothing can be deleted there
// afterwards. The fleet's last hosts do the same in the shared pools. It returns sentences about the files of
// novaplan's that stay, also after an error, and may be repeated.
func (c *Cache) Vacate(ctx context.Context, address spec.Address) (left []string, err error) {
	st := c.Record.State()
	h, err := c.OpenClaimed(ctx, st, address)
	if err != nil {
		return nil, err
	}
	var errs []error
	for _, pool := range c.poolsToVacate(st) {
		v := &vacating{c: c, address: address, host: h, pool: pool, kept: map[reason][]string{}}
		if err := v.run(ctx); err != nil {
			errs = append(errs, fmt.Errorf("files in %s: %w", pool.Dir(), err))
		}
		for _, message := range v.describe() {
			if !reach.IsShared(st, pool) || c.isNews(st, message) {
				left = append(left, message)
			}
		}
	}
	return left, errors.Join(errs...)
}

// isNews reports whether a message about a shared pool is the first of its kind in this revision. Each of the last
// hosts finds the same files there.
func (c *Cache) isNews(st state.State, message string) bool {
	revision := st.Head("")
	last, _ := c.toldIn.Swap(message, revision)
	return last != revision
}

// poolsToVacate returns the pools of the spec, and those that have left it with images.
func (c *Cache) poolsToVacate(st state.State) (pools []state.Pool) {
	isLast := isDissolving(st)
	add := func(pool state.Pool) {
		isKnown := slices.ContainsFunc(pools, func(p state.Pool) bool { return p.Dir() == pool.Dir() })
		if !isKnown && (isLast || !reach.IsShared(st, pool)) {
			pools = append(pools, pool)
		}
	}
	for _, p := range c.Pools(st) {
		add(state.NewPool(p))
	}
	for _, image := range st.Images.All() {
		add(image.Pool)
	}
	return pools
}

// isDissolving reports whether all hosts have left the spec, and all that are still claimed are being released.
func isDissolving(st state.State) bool {
	if len(st.Whole().Hosts) > 0 {
		return false
	}
	leaving := map[spec.Address]bool{}
	for op := range st.Open() {
		if op.Action == state.Unclaim {
			leaving[op.From] = true
		}
	}
	for _, h := range st.Hosts.All() {
		if h.Claimed && !h.Gone && !leaving[h.Address] {
			return false
		}
	}
	return true
}

// vacating is the work of Vacate in one pool.
type vacating struct {
	c       *Cache
	address spec.Address
	host    disk.Host
	pool    state.Pool
	kept    map[reason][]string // the names of the files that stay
}

func (v *vacating) run(ctx context.Context) error {
	if reach.IsShared(v.c.Record.State(), v.pool) { // Otherwise a host would name files that another is deleting.
		unlock, err := v.c.turns.Lock(ctx, v.pool.Dir())
		if err != nil {
			return err
		}
		defer unlock()
	}
	names, err := v.list(ctx)
	if err != nil || len(names) == 0 || v.isPutBack(v.c.Record.State()) {
		return err
	}
	failure := v.evictImages(ctx, names)
	st := v.c.Record.State()
	if v.isPutBack(st) {
		clear(v.kept)
		return nil
	}
	if names, err = v.list(ctx); err != nil {
		return errors.Join(failure, err)
	}
	return errors.Join(failure, v.forgetMissing(ctx, st, names), v.explainRest(ctx, names))
}

// isPutBack reports whether the pool has a future after all, because a host is in the spec again.
func (v *vacating) isPutBack(st state.State) bool {
	return st.HostMode(v.address) != "" || reach.IsShared(st, v.pool) && !isDissolving(st)
}

// list returns the names of novaplan's files in the pool.
func (v *vacating) list(ctx context.Context) (names []string, err error) {
	volumes, err := v.host.SelectVolumes(ctx, disk.HostPool(v.pool), hypervisor.NamesOnly)
	if errors.Is(err, hypervisor.ErrNotFound) || errors.Is(err, hypervisor.ErrState) && len(v.recorded()) == 0 {
		return nil, nil // The host has never used the pool, or it is empty and wasn't started after a reboot.
	}
	for i := range volumes {
		if strings.HasPrefix(volumes[i].Name, "np-") {
			names = append(names, volumes[i].Name)
		}
	}
	return names, err
}

// recorded returns the record's keys of the images in the pool, by their names.
func (v *vacating) recorded() map[string]string {
	keys := map[string]string{}
	for key, image := range v.c.Record.State().Images.All() {
		if image.Pool.Dir() == v.pool.Dir() && (image.Host == v.address || image.Pool.Shared || v.pool.Shared) {
			keys[image.Volume] = key
		}
	}
	return keys
}

// evictImages deletes the images among some files of the pool, or notes why they stay.
func (v *vacating) evictImages(ctx context.Context, names []string) error {
	st, recorded := v.c.Record.State(), v.recorded()
	isShared := reach.IsShared(st, v.pool)
	var images []*state.CachedImage
	for _, name := range names {
		if isCachedImage(name) {
			image := &state.CachedImage{Host: v.address, Pool: v.pool, Volume: name}
			image.Pool.Shared = isShared && recorded[name] != "" // No other host is asked about one that stays anyway.
			images = append(images, image)
		}
	}
	users := v.c.findImageUsers(ctx, st, images, v.address)
	var errs []error
	for _, image := range images {
		name := image.Volume
		why, err := v.reasonToKeep(ctx, st, image, users, recorded[name] != "")
		if err == nil && why == none {
			why, err = v.evict(ctx, name)
		}
		if err == nil && why != none {
			v.kept[why] = append(v.kept[why], name)
			if image.Pool.Shared { // The hosts that are released later can't ask this one.
				err = v.c.giveUp(ctx, v.address, recorded[name])
			}
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// reasonToKeep says why an image stays, or returns none. One in a local pool needn't be recorded, because its guests
// may have come and gone between two rounds of housekeeping. Such a folder may be shared without being declared so,
// however. Other fleets' overlays then show in it, but their drives don't, and neither does the owner of an upload.
func (v *vacating) reasonToKeep(
	ctx context.Context, st state.State, image *state.CachedImage, users *imageUsers, isRecorded bool,
) (reason, error) {
	mayBeMedium := path.Ext(image.Volume) == ".raw"
	switch use := users.reasonToKeep(image); {
	case use != "" && len(users.unreachable) == 0:
		return inUse, nil
	case use != "":
		return mayBeInUse(use), nil
	case !isRecorded && (mayBeMedium || reach.IsShared(st, v.pool)):
		return notRecorded, nil
	}
	marker, err := v.host.GetVolume(ctx, disk.HostPool(v.pool), markerOf(image.Volume))
	switch {
	case errors.Is(err, hypervisor.ErrNotFound), err == nil && disk.IsRefillingMarker(marker.Bytes):
		return incomplete, nil
	case err != nil, disk.IsRetiredMarker(marker.Bytes): // A retired image is no copy that anybody would use.
		return none, err
	}
	return v.checkOtherCopy(ctx, st, image.Volume)
}

func markerOf(image string) string { return disk.TrimExtension(image) + ".ok" }

// evict deletes an image, or says why it stays. It stays if its host is put back before the image is retired.
func (v *vacating) evict(ctx context.Context, name string) (reason, error) {
	st := v.c.Record.State()
	file := &disk.Target{
		Through: disk.Viewer{Name: reach.HostName(st, v.address), Host: v.host}, Pool: disk.HostPool(v.pool),
		Name: name, Shared: reach.IsShared(st, v.pool),
	}
	if v.isPutBack(st) {
		return none, nil
	}
	if !reach.IsSurveyed(st) || file.Shared && v.recorded()[name] == "" {
		return notRecorded, nil
	}
	isUnwanted := func(now state.State) bool { return !v.isPutBack(now) && reach.IsSurveyed(now) }
	guard := func(retire func() error) (bool, error) { return v.c.ChangeWhile(isUnwanted, retire) }
	err := disk.EvictForGood(ctx, v.c.Gate(ctx, st), file, guard)
	if errors.Is(err, disk.ErrWanted) && v.isPutBack(v.c.Record.State()) {
		return none, nil
	}
	if errors.Is(err, disk.ErrInUse) {
		return inUse, nil
	}
	if err == nil {
		v.c.Log.Info("deleted an image of a host that is released", "path", file.Path(), "host", file.Through.Name)
	}
	return none, err
}

// forgetMissing removes the pool's images from the record, apart from those that are still there.
func (v *vacating) forgetMissing(ctx context.Context, st state.State, there []string) error {
	gone := v.recorded()
	for _, name := range there {
		delete(gone, name)
	}
	if len(gone) == 0 {
		return nil
	}
	note := &state.NoteImages{Gone: slices.Sorted(maps.Values(gone))}
	return commit.One(ctx, v.c.Record, state.Command{NoteImages: note})
}

// explainRest notes a reason for each of the remaining files other than images, which have theirs.
func (v *vacating) explainRest(ctx context.Context, names []string) error {
	images := map[string]bool{}
	names = slices.DeleteFunc(names, func(name string) bool {
		if isCachedImage(name) {
			images[disk.TrimExtension(name)] = true
		}
		return isCachedImage(name)
	})
	if len(names) == 0 {
		return nil
	}
	domains, err := v.host.ListDomains(ctx)
	if err != nil {
		return err
	}
	used := map[string]bool{}
	for i := range domains {
		for _, file := range domains[i].Files() {
			used[path.Base(file)] = true
		}
	}
	for _, name := range names {
		why := notRecorded
		switch digest, _ := disk.KeyOf(name); {
		case digest != "" && images[disk.TrimExtension(name)]:
			v.keepWithImage(name)
			continue
		case digest != "":
			why = oldMarker
		case used[name]:
			why = inUse
		case strings.HasPrefix(name, hypervisor.BackupPrefix):
			why = backup
		}
		v.kept[why] = append(v.kept[why], name)
	}
	return nil
}

// keepWithImage gives a marker the reason of its image, if that has one.
func (v *vacating) keepWithImage(marker string) {
	isImage := func(name string) bool { return disk.TrimExtension(name) == disk.TrimExtension(marker) }
	for why, names := range v.kept {
		if slices.ContainsFunc(names, isImage) {
			v.kept[why] = append(names, marker)
		}
	}
}
