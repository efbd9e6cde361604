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
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// Housekeeping removes stale definitions, updates labels, and deletes expired trash and unused cached images. It
// continues after errors and returns them together. Nothing depends on its success: the next call retries the rest.
func (c *Controller) Housekeeping(ctx context.Context) error {
	if err := c.checkLeader(); err != nil {
		return err
	}
	err := c.sweepDomains(ctx)
	if errors.Is(err, ErrOldCopy) {
		return err
	}
	// The next two calls read the trash, so they come before it is emptied.
	noted := c.recordImageUse(ctx)
	labels := c.syncLabels(ctx)
	return errors.Join(err, noted, labels, c.purgeDueTrash(ctx), c.evictImages(ctx))
}

// purgeDueTrash deletes the trash that has expired or whose deletion a user has confirmed.
func (c *Controller) purgeDueTrash(ctx context.Context) error {
	// Expiry is measured by the record's clock. An empty purge advances that clock, and is refused while purges are
	// suspended after a clock jump.
	err := commit.One(ctx, c.rec, state.Command{Purge: &state.Purge{}})
	refused := commit.RefusalOf(err)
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

// deleteTrash deletes entries of the trash, and returns an error for each one that remains, by ID. Snapshots come last,
// because they may be backing files of the other entries.
func (c *Controller) deleteTrash(ctx context.Context, st state.State, due []*state.Trash) map[string]error {
	if len(due) == 0 {
		return nil
	}
	slices.SortStableFunc(due, func(a, b *state.Trash) int { return cmp.Compare(deletionRank(a), deletionRank(b)) })
	left := map[string]error{}
	seen, holder, clones := diskUsersOf(c.LastObservation()), st.Holders(), c.newCloneFinder(st)
	for _, trash := range due {
		var err error
		if has := holder(trash); has != "" {
			err = fmt.Errorf("they are in use again, by %s", has)
		} else if err = clones.check(ctx, trash); err == nil {
			err = c.purgeEntry(ctx, st, seen, trash)
		}
		if err != nil {
			left[trash.ID] = fmt.Errorf("disks of %s: %w", trash.Instance, err)
		}
	}
	return left
}

func deletionRank(trash *state.Trash) int {
	if slices.ContainsFunc(trash.Disks, func(d state.Disk) bool { return disk.IsSnapshot(path.Base(d.Path)) }) {
		return 1
	}
	return 0
}

// errKept marks an expected reason to keep an entry of the trash, which housekeeping doesn't report.
var errKept = errors.New("kept")

// purgeEntry deletes the files of one entry of the trash, and then removes it from the record.
func (c *Controller) purgeEntry(ctx context.Context, st state.State, seen diskUsers, trash *state.Trash) error {
	if trash.Doubted || trash.Pool.Shared && !isSurveyed(st) {
		c.log.Warn("trash is kept: it may have come back since the record was archived", "of", string(trash.Instance),
			"hint", "novaplan takeover")
		return fmt.Errorf("%w: it may have come back since the record was archived; `novaplan takeover` finds out",
			errKept)
	}
	var last error
	for _, address := range c.hostsReaching(st, trash.Host, trash.Pool) {
		if user := seen.findOnOtherHost(address, trash); user != nil {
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
			return commit.One(ctx, c.rec, state.Command{Purge: &state.Purge{Trash: []string{trash.ID}}})
		}
	}
	return last
}

// errStillUsed means that a domain uses a file in the trash. That can happen with a record restored from an archive,
// which doesn't know of later undeletes.
var errStillUsed = errors.New("a domain still has it")

// diskUsers lists the observed domains by the paths of their disks.
type diskUsers map[string][]diskUser

type diskUser struct {
	host spec.Address
	name string
	seen time.Time
}

func diskUsersOf(seen *planner.Observed) diskUsers {
	all := diskUsers{}
	if seen == nil {
		return all
	}
	for address, h := range seen.Hosts {
		for i := range h.Domains {
			for _, file := range h.Domains[i].Disks {
				all[file] = append(all[file], diskUser{address, h.Domains[i].Name, h.LastSeen})
			}
		}
	}
	return all
}

// findOnOtherHost returns a domain that was observed using one of the entry's files after it was trashed, through a
// shared pool and on a host other than asked. It returns nil if there is none.
func (u diskUsers) findOnOtherHost(asked spec.Address, trash *state.Trash) *diskUser {
	for _, d := range trash.Files() {
		for i, user := range u[d.Path] {
			if trash.PoolOf(d).Shared && user.host != asked && user.seen.After(trash.At) {
				return &u[d.Path][i]
			}
		}
	}
	return nil
}

func usesAny(disks []string, trash *state.Trash) bool {
	return slices.ContainsFunc(trash.Files(), func(t state.Disk) bool { return slices.Contains(disks, t.Path) })
}

// hostsReaching lists the hosts that can reach a pool's files: the given host and, for a shared pool, all others of the
// spec.
func (c *Controller) hostsReaching(st state.State, host spec.Address, pool state.Pool) []spec.Address {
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

// deleteFiles deletes the entry's files through one of our hosts, and verifies that they are gone.
func (c *Controller) deleteFiles(ctx context.Context, st state.State, address spec.Address, trash *state.Trash) error {
	h, err := c.openClaimedHost(ctx, st, address)
	if err != nil {
		return err
	}
	domains, err := h.ListDomains(ctx)
	if err != nil {
		return err
	}
	for i := range domains {
		if d := &domains[i]; d.UUID == trash.UUID && trash.ID == trash.UUID || usesAny(d.Files(), trash) {
			return fmt.Errorf("%w: %s on %s", errStillUsed, d.Name, c.hostName(st, address))
		}
	}
	isLocal := func(d state.Disk) bool { return !trash.PoolOf(d).Shared }
	if address != trash.Host && slices.ContainsFunc(trash.Files(), isLocal) {
		return fmt.Errorf("some are on %s alone", c.hostName(st, trash.Host)) // Here that name is another file's.
	}
	for _, d := range trash.Files() {
		name, pool := path.Base(d.Path), hypervisor.Pool{Path: trash.PoolOf(d).Dir(), Shared: trash.PoolOf(d).Shared}
		if _, err := h.EnsurePool(ctx, pool); err != nil { // An unmounted share would make the files look deleted.
			return err
		}
		if disk.IsSnapshot(name) {
			user, err := disk.FindOverlay(ctx, h, pool, name)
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
			c.env.DoubtName(address, d.Path)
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

// openClaimedHost opens a host and verifies that it is claimed by this cluster, and not by a later epoch.
func (c *Controller) openClaimedHost(
	ctx context.Context, st state.State, address spec.Address,
) (hypervisor.Host, error) {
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
