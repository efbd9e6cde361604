package reconcile

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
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
	err = errors.Join(err, c.tendBlocklists(ctx))
	err = errors.Join(err, c.installCephLogins(ctx))
	// The next calls read the trash, so they come before it is emptied.
	noted := errors.Join(c.identifyOlderTrash(ctx), c.recordImageUse(ctx))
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
		c.log.Info("only confirmed purges are carried out", "why", refused.Message)
	}
	st := c.rec.State()
	var due []*state.Trash
	for _, trash := range st.Trash.All() {
		if trash.Purged != nil || refused == nil && trash.Over(st.Time) && !st.AwaitsHost(trash) {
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

// deleteTrash deletes entries of the trash, and returns an error for each one that remains or leaves a file, by ID.
func (c *Controller) deleteTrash(ctx context.Context, st state.State, due []*state.Trash) map[string]error {
	if len(due) == 0 {
		return nil
	}
	left := c.preparePurge(ctx, st, due).run(ctx)
	for _, trash := range due {
		err := left[trash.ID]
		// A discarded snapshot waits for the instances that it backs, and any file for a host that is down.
		if errors.Is(err, disk.ErrInUse) && trash.Instance.Kind() == "snapshot" ||
			errors.Is(err, disk.ErrUnread) && errors.Is(err, hypervisor.ErrUnreachable) {
			err = fmt.Errorf("%w: %w", errKept, err)
		}
		if errors.Is(err, errKept) {
			c.log.Info("trash is kept", "of", string(trash.Instance), "why", err)
		}
		if err != nil {
			left[trash.ID] = fmt.Errorf("disks of %s: %w", trash.Instance, err)
		}
	}
	return left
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
	if seen := c.LastObservation(); seen != nil && pool.Traits().Networked {
		// If the pool hangs, every host that is tried costs a timeout.
		usable := slices.DeleteFunc(slices.Clone(hosts), func(a spec.Address) bool {
			o := seen.Hosts[a]
			return o == nil || !o.Claimed || o.PoolProblem(pool.Path) != nil
		})
		if len(usable) == 0 {
			return hosts[:1]
		}
		return usable[:min(len(usable), maxHostsForNetworkedPool)]
	}
	return hosts
}

const maxHostsForNetworkedPool = 3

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
