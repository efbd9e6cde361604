package reconcile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// Housekeeping removes stale definitions, deletes what the trash kept long enough and cached images that nothing
// has used for a while, and drops them from the record. What can't be done now stays for the next time; those errors
// are returned together, nothing depends on them.
func (c *Controller) Housekeeping(ctx context.Context) error {
	if err := c.leading(); err != nil {
		return err
	}
	err := c.sweep(ctx)
	if errors.Is(err, ErrOldCopy) {
		return err
	}
	noted := c.noteImages(ctx)  // before the trash, which uses them too, is emptied
	labels := c.tendLabels(ctx) // likewise
	return errors.Join(err, noted, labels, c.emptyTrash(ctx), c.evictImages(ctx))
}

// emptyTrash deletes what has expired, and what somebody has given the word for.
func (c *Controller) emptyTrash(ctx context.Context) error {
	// The record's own clock decides, not ours. An empty purge moves it on, and is refused while a clock
	// jump holds purges back.
	err := c.commit(ctx, state.Command{Purge: &state.Purge{}})
	refused := refusalOf(err)
	if refused == nil && err != nil {
		return err
	}
	if refused != nil {
		c.log.Info("nothing is deleted but what somebody confirmed", "why", refused.Message)
	}
	st := c.rec.State()
	var due []*state.Trash
	for _, trash := range st.Trash.All() {
		if trash.Purged != nil || refused == nil && trash.Over(st.Time) {
			due = append(due, trash)
		}
	}
	var errs []error
	for _, err := range c.deleteTrash(ctx, st, due) {
		if !errors.Is(err, errKept) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// deleteTrash deletes things in the trash and returns why some are still there, by id. Snapshots come last: what else
// goes may stand on them.
func (c *Controller) deleteTrash(ctx context.Context, st state.State, due []*state.Trash) map[string]error {
	if len(due) == 0 {
		return nil
	}
	slices.SortStableFunc(due, func(a, b *state.Trash) int { return cmp.Compare(lastToGo(a), lastToGo(b)) })
	left := map[string]error{}
	seen, holder := usersOf(c.lastSeen()), st.Holders()
	for _, trash := range due {
		var err error
		if has := holder(trash); has != "" {
			err = fmt.Errorf("they are in use again, by %s", has)
		} else {
			err = c.purge(ctx, st, seen, trash)
		}
		if err != nil {
			left[trash.ID] = fmt.Errorf("disks of %s: %w", trash.Instance, err)
		}
	}
	return left
}

func lastToGo(trash *state.Trash) int {
	if slices.ContainsFunc(trash.Disks, func(d state.Disk) bool { return disk.IsSnapshot(path.Base(d.Path)) }) {
		return 1
	}
	return 0
}

// errKept: there is a reason why something in the trash stays for now, of which nobody has to be told each time.
var errKept = errors.New("kept")

// purge deletes the files of one piece of trash and then the record of it.
func (c *Controller) purge(ctx context.Context, st state.State, seen users, trash *state.Trash) error {
	if trash.Doubted || trash.Pool.Shared && !surveyed(st) {
		c.log.Warn("trash is kept: it may have come back since the record was archived", "of", string(trash.Instance),
			"hint", "novaplan takeover")
		return fmt.Errorf("%w: it may have come back since the record was archived; `novaplan takeover` finds out",
			errKept)
	}
	var last error
	for _, address := range c.reaching(st, trash.Host, trash.Pool) {
		if user := seen.elsewhere(address, trash); user != nil {
			return fmt.Errorf("%w: %s on %s", errStillUsed, user.name, c.hostName(st, user.host))
		}
		last = c.deleteFiles(ctx, st, address, trash)
		if errors.Is(last, errStillUsed) {
			return last
		}
		if errors.Is(last, disk.ErrInUse) {
			c.log.Debug("a discarded snapshot is kept", "snapshot", string(trash.Instance), "why", last)
			return fmt.Errorf("%w: %w", errKept, last)
		}
		if last == nil {
			return c.commit(ctx, state.Command{Purge: &state.Purge{Trash: []string{trash.ID}}})
		}
	}
	return last
}

// errStillUsed: a guest has what is in the trash. So it may be with a record from an archive, which doesn't know what
// came back since.
var errStillUsed = errors.New("a domain still has it")

// users are the domains that were seen, by the paths of their disks.
type users map[string][]user

type user struct {
	host spec.Address
	name string
	seen time.Time
}

func usersOf(seen *planner.Observed) users {
	all := users{}
	if seen == nil {
		return all
	}
	for address, h := range seen.Hosts {
		for i := range h.Domains {
			for _, file := range h.Domains[i].Disks {
				all[file] = append(all[file], user{address, h.Domains[i].Name, h.LastSeen})
			}
		}
	}
	return all
}

// elsewhere returns one that was seen with a file of the trash since that is there, through a shared pool and on
// another host than the one that is asked now, nil when there is none.
func (u users) elsewhere(asked spec.Address, trash *state.Trash) *user {
	for _, d := range trash.Disks {
		for i, user := range u[d.Path] {
			if trash.Pool.Shared && user.host != asked && user.seen.After(trash.At) {
				return &u[d.Path][i]
			}
		}
	}
	return nil
}

func usesAny(disks []string, trash *state.Trash) bool {
	return slices.ContainsFunc(trash.Disks, func(t state.Disk) bool { return slices.Contains(disks, t.Path) })
}

// reaching lists the hosts that can reach the files of a pool: the one where they are, and for a shared pool any
// other of the fleet.
func (c *Controller) reaching(st state.State, host spec.Address, pool state.Pool) []spec.Address {
	hosts := []spec.Address{host}
	if !pool.Shared || st.Desired == nil {
		return hosts
	}
	for i := range st.Desired.Spec.Hosts {
		if a := st.Desired.Spec.Hosts[i].Address; a != host {
			hosts = append(hosts, a)
		}
	}
	return hosts
}

// deleteFiles deletes the files through one host that is ours, and reads back that they are gone.
func (c *Controller) deleteFiles(ctx context.Context, st state.State, address spec.Address, trash *state.Trash) error {
	h, err := c.ours(ctx, st, address)
	if err != nil {
		return err
	}
	domains, err := h.ListDomains(ctx)
	if err != nil {
		return err
	}
	for i := range domains {
		if d := &domains[i]; d.UUID == trash.UUID && trash.ID == trash.UUID || usesAny(d.Disks, trash) {
			return fmt.Errorf("%w: %s on %s", errStillUsed, d.Name, c.hostName(st, address))
		}
	}
	pool := hypervisor.Pool{Path: trash.Pool.Dir(), Shared: trash.Pool.Shared}
	if _, err := h.EnsurePool(ctx, pool); err != nil { // an unmounted share shows no files: that is no proof
		return err
	}
	for _, d := range trash.Disks {
		name := path.Base(d.Path)
		if disk.IsSnapshot(name) {
			user, err := disk.StoodOn(ctx, h, pool, name)
			if err == nil && user != "" {
				err = fmt.Errorf("volume %s: %w: %s stands on it", name, disk.ErrInUse, user)
			}
			if err != nil {
				return err
			}
		}
		if disk.MayBeLabelled(name) {
			if err := disk.DropLabels(ctx, h, pool, name); err != nil {
				return err
			}
		}
		if err := h.DeleteVolume(ctx, pool, name); err != nil && !errors.Is(err, hypervisor.ErrNotFound) {
			return err
		}
		if _, err := h.GetVolume(ctx, pool, name); !errors.Is(err, hypervisor.ErrNotFound) {
			if err == nil {
				err = fmt.Errorf("%s is still there after its deletion", d.Path)
			}
			return err
		}
		c.log.Info("deleted from the trash", "instance", string(trash.Instance), "path", d.Path,
			"kept", time.Since(trash.At).Round(time.Second))
	}
	return nil
}

// ours opens a host and verifies that it is claimed by this cluster, and not by a later epoch.
func (c *Controller) ours(ctx context.Context, st state.State, address spec.Address) (hypervisor.Host, error) {
	h, err := c.hosts.Host(ctx, address)
	if err != nil {
		return nil, err
	}
	h = operation.Timed(h, c.opts.Times)
	claim, err := h.GetClaim(ctx)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.hostName(st, address), err)
	}
	if claim.Cluster != st.ClusterID {
		return nil, fmt.Errorf("%s: %w: cluster %s", c.hostName(st, address), hypervisor.ErrClaimed, claim.Cluster)
	}
	if claim.Epoch > c.rec.Term() {
		return nil, fmt.Errorf("%w: %s was claimed by epoch %d", ErrNotLeader, c.hostName(st, address), claim.Epoch)
	}
	return h, nil
}
