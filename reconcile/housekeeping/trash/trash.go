// Package trash deletes the files that the record has given up, once they have expired or a user has confirmed it.
// Begin at [Bin].
package trash

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/timed"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/reconcile/internal/reach"
	"github.com/novaplan/novaplan/spec"
)

// KeptForDownload is the age up to which the copy of an interrupted download is kept.
const KeptForDownload = 24 * time.Hour

// Bin lists and deletes the entries of the trash. The hosts must have been observed before each call.
type Bin struct {
	*reach.Fleet
	// IsRead reports whether a download needs an entry, which then outlasts its time.
	IsRead func(*state.Trash) bool
	// Merge merges the overlays on some bases into them, and returns why the others stay, by ID.
	Merge func(context.Context, func(*state.Trash) bool) map[string]error
}

// List lists the entries of the trash, with the allocated size of their files where a host reports it.
func (b *Bin) List(ctx context.Context) []planner.TrashItem {
	st := b.Record.State()
	all := planner.InTrash(st, time.Now())
	taken := b.sizesInTrash(ctx, st)
	for i := range all {
		w := &all[i]
		if w.Purged == nil && b.IsRead(w.Trash) {
			kept := *w.Trash
			kept.Expires = kept.At.Add(KeptForDownload)
			w.Trash, w.Why = &kept, "a download reads it, or may go on with it"
		}
		key, sum := state.PoolKey(w.Host, w.Pool), int64(0)
		files, known := taken[key]
		for _, d := range w.Disks {
			switch {
			case d.Borrowed, hypervisor.IsCinderFile(d.Path):
			case d.Pool.Path != "": // Its pool wasn't listed.
				sum += d.Bytes
			default:
				size, isListed := files[path.Base(d.Path)]
				sum += size
				if known && !isListed && w.Back != "" && w.Revertible() && path.Dir(d.Path) == w.Pool.Dir() {
					w.Back, w.Why = "", "its file isn't found in "+w.Pool.Dir()
				}
			}
		}
		if known {
			w.Bytes = sum
		}
	}
	return all
}

// sizesInTrash lists each pool that has trash once, and returns the allocated sizes by pool key and file name.
func (b *Bin) sizesInTrash(ctx context.Context, st state.State) map[string]map[string]int64 {
	at := map[spec.Address][]*state.Trash{} // one entry for each pool, by the host to query
	pools, seen := map[string]bool{}, b.LastObservation()
	trashed := map[string]bool{}
	for _, trash := range st.Trash.All() {
		for _, d := range trash.Disks {
			trashed[path.Base(d.Path)] = true
		}
		key := state.PoolKey(trash.Host, trash.Pool)
		if pools[key] {
			continue
		}
		for _, address := range b.HostsReaching(st, trash.Host, trash.Pool) {
			if o := seen.Hosts[address]; o != nil && o.Reachable {
				pools[key] = true
				at[address] = append(at[address], trash)
				break
			}
		}
	}
	taken := map[string]map[string]int64{}
	var mu sync.Mutex
	b.ForEachHost(slices.Sorted(maps.Keys(at)), func(a spec.Address) {
		h, err := b.Open(ctx, a)
		if err != nil {
			return
		}
		for _, trash := range at[a] {
			volumes, err := timed.Wrap(h, b.Limits).SelectVolumes(ctx, disk.HostPool(trash.Pool),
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

// Empty deletes entries of the trash immediately, after a user has confirmed that by typing a name. Entries that
// are in use are skipped and not marked as confirmed. Unreachable ones are deleted as soon as they can be reached.
func (b *Bin) Empty(ctx context.Context, e planner.PurgeRequest) (planner.PurgeResult, error) {
	out := planner.PurgeResult{Kept: map[string]string{}}
	st := b.Record.State()
	var chosen []*state.Trash
	for _, id := range e.Trash {
		if trash, ok := st.Trash.Get(id); ok {
			chosen = append(chosen, trash)
		}
	}
	if chosen = withoutReturning(st, chosen, out.Kept); len(chosen) == 0 {
		return out, nil
	}
	p := b.preparePurge(ctx, st, chosen)
	chosen, err := b.commitConfirmation(ctx, e, p.withoutUsed(ctx, chosen, out.Kept), out.Kept)
	if err != nil || len(chosen) == 0 {
		return out, err
	}
	if !p.isReadyFor(chosen) {
		p = b.preparePurge(ctx, b.Record.State(), chosen)
	}
	left, forgotten := p.deleteTrash(ctx, chosen)
	b.mergeLeft(ctx, chosen, left)
	for _, trash := range chosen {
		if err := left[trash.ID]; err != nil {
			out.Kept[trash.ID] = err.Error()
		} else if forgotten[trash.ID] {
			out.Forgotten = append(out.Forgotten, trash.ID)
		} else {
			out.Deleted = append(out.Deleted, trash.ID)
		}
	}
	return out, nil
}

// mergeLeft gives back the room of the confirmed bases that a purge has left, and updates why each stays.
func (b *Bin) mergeLeft(ctx context.Context, confirmed []*state.Trash, left map[string]error) {
	bases := slices.DeleteFunc(slices.Clone(confirmed), func(t *state.Trash) bool {
		return t.Seal == "" || !errors.Is(left[t.ID], disk.ErrInUse)
	})
	if len(bases) == 0 {
		return
	}
	unmerged := b.Merge(ctx, func(t *state.Trash) bool {
		return slices.ContainsFunc(bases, func(base *state.Trash) bool { return base.ID == t.ID })
	})
	err := b.PurgeDueAmong(ctx, func(t *state.Trash) bool { // The merged files are in the trash under the same address.
		return slices.ContainsFunc(bases, func(base *state.Trash) bool { return base.Instance == t.Instance })
	})
	for _, base := range bases {
		why := unmerged[base.ID]
		if _, stays := b.Record.State().Trash.Get(base.ID); stays {
			why = cmp.Or(why, err, left[base.ID])
		}
		left[base.ID] = why
	}
}

// commitConfirmation records the user's confirmation and returns the entries that it covers. They can't be undeleted
// afterwards.
func (b *Bin) commitConfirmation(
	ctx context.Context, e planner.PurgeRequest, chosen []*state.Trash, kept map[string]string,
) ([]*state.Trash, error) {
	// No undelete may be approved from here on. The hosts were read before, so that no approval waits for them.
	b.Approving.Lock()
	defer b.Approving.Unlock()
	chosen = withoutReturning(b.Record.State(), chosen, kept)
	if len(chosen) == 0 {
		return nil, nil
	}
	confirmation := &state.EmptyTrash{Confirmed: e.Confirmed, By: e.By, Request: e.Request, From: e.Origin}
	for _, trash := range chosen {
		confirmation.Trash = append(confirmation.Trash, trash.ID)
	}
	return chosen, commit.One(ctx, b.Record, state.Command{EmptyTrash: confirmation})
}

// withoutReturning omits the entries that are coming back or have left the trash, and adds the former to kept.
func withoutReturning(st state.State, chosen []*state.Trash, kept map[string]string) []*state.Trash {
	returning := st.ComesBack()
	return slices.DeleteFunc(chosen, func(trash *state.Trash) bool {
		now, ok := st.Trash.Get(trash.ID)
		if !ok || !now.At.Equal(trash.At) {
			return true
		}
		if returning(now) == nil {
			return false
		}
		kept[trash.ID] = "it is coming back"
		return true
	})
}

// withoutUsed omits the entries that a domain or overlay uses, unless that overlay is deleted too. It adds the reasons
// to kept.
func (p *purge) withoutUsed(ctx context.Context, chosen []*state.Trash, kept map[string]string) []*state.Trash {
	return slices.DeleteFunc(chosen, func(trash *state.Trash) bool {
		err := p.left[trash.ID]
		if err == nil {
			err = p.check(ctx, trash)
		}
		if err != nil {
			p.left[trash.ID] = err
		}
		isUsed := errors.Is(err, disk.ErrInUse) && trash.Seal == "" // A base is merged instead.
		if isUsed {
			kept[trash.ID] = err.Error()
		}
		return isUsed
	})
}

// isReadyFor reports whether the purge has exactly these entries, and withoutUsed has found no obstacle. Its look at
// the hosts then serves the deletions too, for as long as the gate allows.
func (p *purge) isReadyFor(confirmed []*state.Trash) bool {
	return len(p.left)+len(p.abandoned) == 0 && slices.Equal(p.entries, confirmed)
}

// PurgeDue deletes the trash that has expired or whose deletion a user has confirmed.
func (b *Bin) PurgeDue(ctx context.Context) error {
	return b.PurgeDueAmong(ctx, func(*state.Trash) bool { return true })
}

// PurgeDueAmong is PurgeDue for some of the entries.
func (b *Bin) PurgeDueAmong(ctx context.Context, isMeant func(*state.Trash) bool) error {
	// Expiry is measured by the record's clock. An empty purge advances that clock, and is refused while purges are
	// suspended after a clock jump.
	err := commit.One(ctx, b.Record, state.Command{Purge: &state.Purge{}})
	refused := commit.RefusalOf(err)
	if refused == nil && err != nil {
		return err
	}
	if refused != nil {
		b.Log.Info("only confirmed purges are carried out", "why", refused.Message)
	}
	st := b.Record.State()
	var due []*state.Trash
	for _, trash := range st.Trash.All() {
		isOver := trash.Over(st.Time) && !st.IsHeld(trash.Instance.Tenant()) && !b.IsRead(trash)
		if isMeant(trash) && (trash.Purged != nil || refused == nil && isOver && !st.AwaitsHost(trash)) {
			due = append(due, trash)
		}
	}
	if len(due) == 0 {
		return nil
	}
	var errs []error
	left, _ := b.preparePurge(ctx, st, due).deleteTrash(ctx, due)
	for _, err := range left {
		if !errors.Is(err, errKept) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// deleteTrash runs the purge of due, and returns an error for each entry that remains or leaves a file, by ID.
// forgotten has those that it only took out of the record, because their host or pool is gone.
func (p *purge) deleteTrash(
	ctx context.Context, due []*state.Trash,
) (left map[string]error, forgotten map[string]bool) {
	left, forgotten = p.run(ctx), map[string]bool{}
	for _, id := range p.abandoned {
		forgotten[id] = left[id] == nil
	}
	for _, trash := range due {
		err := left[trash.ID]
		// A discarded snapshot waits for the instances that it backs, and any file for a host that is down.
		if errors.Is(err, disk.ErrInUse) && trash.Instance.Kind() == "snapshot" ||
			errors.Is(err, disk.ErrUnread) && errors.Is(err, hypervisor.ErrUnreachable) {
			err = fmt.Errorf("%w: %w", errKept, err)
		}
		if errors.Is(err, errKept) {
			p.bin.Log.Info("trash is kept", "of", string(trash.Instance), "why", err)
		}
		if err != nil {
			left[trash.ID] = fmt.Errorf("disks of %s: %w", trash.Instance, err)
		}
	}
	return left, forgotten
}
