package reconcile

import (
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// Trash lists the entries of the trash, with the allocated size of their files where a host reports it.
func (c *Controller) Trash(ctx context.Context) ([]planner.TrashItem, error) {
	if _, err := c.Observe(ctx, nil); err != nil {
		return nil, err
	}
	st := c.rec.State()
	all := planner.InTrash(st, time.Now())
	taken := c.sizesInTrash(ctx, st)
	for i := range all {
		w := &all[i]
		key, sum := state.PoolKey(w.Host, w.Pool), int64(0)
		files, known := taken[key]
		for _, d := range w.Disks {
			switch {
			case d.Borrowed:
			case d.Pool.Path != "": // Its pool wasn't listed.
				sum += d.Bytes
			default:
				sum += files[path.Base(d.Path)]
			}
		}
		if known {
			w.Bytes = sum
		}
	}
	return all, nil
}

// sizesInTrash lists each pool that has trash once, and returns the allocated sizes by pool key and file name.
func (c *Controller) sizesInTrash(ctx context.Context, st state.State) map[string]map[string]int64 {
	at := map[spec.Address][]*state.Trash{} // one entry for each pool, by the host to query
	pools, seen := map[string]bool{}, c.LastObservation()
	trashed := map[string]bool{}
	for _, trash := range st.Trash.All() {
		for _, d := range trash.Disks {
			trashed[path.Base(d.Path)] = true
		}
		key := state.PoolKey(trash.Host, trash.Pool)
		if pools[key] {
			continue
		}
		for _, address := range c.hostsReaching(st, trash.Host, trash.Pool) {
			if o := seen.Hosts[address]; o != nil && o.Reachable {
				pools[key] = true
				at[address] = append(at[address], trash)
				break
			}
		}
	}
	taken := map[string]map[string]int64{}
	var mu sync.Mutex
	c.forEachHost(slices.Sorted(maps.Keys(at)), func(a spec.Address) {
		h, err := c.hosts.Host(ctx, a)
		if err != nil {
			return
		}
		for _, trash := range at[a] {
			volumes, err := operation.Timed(h, c.opts.Times).SelectVolumes(ctx, disk.HostPool(trash.Pool),
				func(name string) bool { return trashed[name] })
			if err != nil {
				continue // The virtual size is shown instead.
			}
			files := make(map[string]int64, len(volumes))
			for _, v := range volumes {
				files[v.Name] = v.Allocated
			}
			mu.Lock()
			taken[state.PoolKey(trash.Host, trash.Pool)] = files
			mu.Unlock()
		}
	})
	return taken
}

// EmptyTrash deletes entries of the trash immediately, after a user has confirmed that by typing a name. Entries that
// are in use are skipped and not marked as confirmed. Unreachable ones are deleted as soon as they can be reached.
func (c *Controller) EmptyTrash(ctx context.Context, e planner.PurgeRequest) (planner.PurgeResult, error) {
	out := planner.PurgeResult{Kept: map[string]string{}}
	if err := c.checkLeader(); err != nil {
		return out, err
	}
	if level := c.rec.State().Level; level < state.LevelContent {
		return out, levelError{level, state.LevelContent}
	}
	if _, err := c.Observe(ctx, nil); err != nil {
		return out, err
	}
	chosen, err := c.commitConfirmation(ctx, e, out.Kept)
	if err != nil || len(chosen) == 0 {
		return out, err
	}
	left := c.deleteTrash(ctx, c.rec.State(), chosen)
	for _, trash := range chosen {
		if err := left[trash.ID]; err != nil {
			out.Kept[trash.ID] = err.Error()
		} else {
			out.Deleted = append(out.Deleted, trash.ID)
		}
	}
	return out, c.evictFromRemovedHosts(ctx)
}

// commitConfirmation records the user's confirmation and returns the entries that it covers. They can't be undeleted
// afterwards.
func (c *Controller) commitConfirmation(
	ctx context.Context, e planner.PurgeRequest, kept map[string]string,
) ([]*state.Trash, error) {
	c.approving.Lock() // No undelete may be approved meanwhile.
	defer c.approving.Unlock()
	st := c.rec.State()
	var chosen []*state.Trash
	returning := st.ComesBack()
	for _, id := range e.Trash {
		trash, ok := st.Trash.Get(id)
		switch {
		case !ok: // The entry is already gone.
		case returning(trash) != nil:
			kept[id] = "it is coming back"
		default:
			chosen = append(chosen, trash)
		}
	}
	chosen = c.withoutUsed(ctx, st, chosen, kept)
	if len(chosen) == 0 {
		return nil, nil
	}
	confirmation := &state.EmptyTrash{Confirmed: e.Confirmed, By: e.By, Request: e.Request, From: e.Origin}
	for _, trash := range chosen {
		confirmation.Trash = append(confirmation.Trash, trash.ID)
	}
	return chosen, commit.One(ctx, c.rec, state.Command{EmptyTrash: confirmation})
}

// withoutUsed omits the entries that a domain or overlay uses, unless that overlay is deleted too. It adds the reasons
// to kept.
func (c *Controller) withoutUsed(
	ctx context.Context, st state.State, chosen []*state.Trash, kept map[string]string,
) []*state.Trash {
	if len(chosen) == 0 {
		return nil
	}
	p := c.preparePurge(ctx, st, chosen)
	return slices.DeleteFunc(chosen, func(trash *state.Trash) bool {
		err := p.left[trash.ID]
		if err == nil {
			err = p.check(ctx, trash)
		}
		if errors.Is(err, disk.ErrInUse) {
			kept[trash.ID] = err.Error()
		}
		return errors.Is(err, disk.ErrInUse)
	})
}

// evictFromRemovedHosts deletes the unused cached images on hosts that left the spec. That can't be done once the host
// is released.
func (c *Controller) evictFromRemovedHosts(ctx context.Context) error {
	st := c.rec.State()
	if !isSurveyed(st) || st.Desired == nil {
		return nil
	}
	var left []*state.CachedImage
	for _, image := range st.Images.All() {
		if st.Desired.Index.Hosts[image.Host] == nil && (!image.Pool.Shared || len(st.Desired.Spec.Hosts) == 0) {
			left = append(left, image)
		}
	}
	var errs []error
	users := c.findImageUsers(ctx, st, left)
	for _, image := range left {
		if users.reasonToKeep(image) == "" {
			errs = append(errs, c.evictImage(ctx, st, image))
		}
	}
	return errors.Join(errs...)
}
