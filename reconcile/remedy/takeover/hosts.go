package takeover

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/timed"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/spec"
)

// withRecordedHosts translates s and gone to the hosts and addresses of the record. Files that were not applied yet may
// list the hosts in another order. A host that is new in them has nothing to take over.
func withRecordedHosts(st state.State, s *spec.Spec, gone []spec.Address) (*spec.Spec, []spec.Address) {
	names := st.HostNames(s)
	if len(names) == 0 {
		return s, gone
	}
	with, was := *s, map[spec.Address]spec.Address{}
	with.Hosts = st.Desired.Spec.Hosts
	for old, now := range names {
		was[now] = old
	}
	var recorded []spec.Address
	for _, a := range gone {
		if old := was[a]; old != "" {
			recorded = append(recorded, old)
		} else if names[a] == "" {
			recorded = append(recorded, a)
		}
	}
	return &with, recorded
}

// takeHosts claims and reads all hosts of the spec that answer, and then reads the hosts that left the spec.
func (t *takeover) takeHosts(ctx context.Context, gone []spec.Address) {
	for i := range t.spec.Hosts {
		h := &t.spec.Hosts[i]
		err := t.takeHost(ctx, h)
		switch {
		case err == nil, errors.Is(err, hypervisor.ErrClaimed): // The host was read, or belongs to another fleet.
			t.survey.Read = append(t.survey.Read, h.Address)
		case slices.Contains(gone, h.Address) && errors.Is(err, hypervisor.ErrUnreachable) &&
			hypervisor.FailedSubdriver(err) == "":
			t.survey.Gone = append(t.survey.Gone, h.Address)
			t.Log.Warn("taken as gone", "host", h.Name, "why", err)
			continue
		}
		if err != nil {
			t.unread = append(t.unread, h.Name)
			t.errs = append(t.errs, fmt.Errorf("%s: %w", h.Name, err))
		}
	}
	for _, a := range gone {
		if !slices.ContainsFunc(t.spec.Hosts, func(h spec.Host) bool { return h.Address == a }) {
			t.confirmHostGone(ctx, a)
		}
	}
	t.readRemovedHosts(ctx)
	t.collectLeftovers(ctx)
}

// takeHost claims a host and collects its stamped domains and its labels.
func (t *takeover) takeHost(ctx context.Context, s *spec.Host) error {
	h, err := t.Hosts.Connect(ctx, s)
	if err != nil {
		return err
	}
	h = timed.Wrap(h, t.Times.CallLimits())
	domains, err := h.ListDomains(ctx)
	if err != nil {
		return err
	}
	if err := t.claimHost(ctx, h); err != nil {
		return err
	}
	for i := range domains {
		t.seenUUIDs[domains[i].UUID] = true
		if recorded := t.recorded[domains[i].UUID]; recorded != nil && recorded.Host == s.Address {
			t.atRecordedHost[recorded.UUID] = true
		}
		for _, file := range domains[i].Disks {
			t.fileUsers[file] = domains[i].Name
		}
		if stamp := domains[i].Stamp; stamp != nil && stamp.Cluster != "" && stamp.Fleet == t.fleet {
			t.noteDomain(s.Address, &domains[i])
			if t.isLeftover(s.Address, &domains[i]) {
				t.leftovers = append(t.leftovers, leftover{s, h, &domains[i]})
			} else {
				t.collectOrSkip(s, h, &domains[i])
			}
		}
	}
	return t.readPools(ctx, s.Address, h)
}

// claimHost writes our claim, replacing that of a former cluster of the same fleet.
func (t *takeover) claimHost(ctx context.Context, h hypervisor.Claims) error {
	claim, err := h.GetClaim(ctx)
	switch {
	case errors.Is(err, hypervisor.ErrNotFound):
	case err != nil:
		return err
	case claim.Cluster == t.st.ClusterID:
	case claim.Fleet != t.fleet:
		return fmt.Errorf("%w: it belongs to fleet %q, this is fleet %q", hypervisor.ErrClaimed, claim.Fleet, t.fleet)
	default:
		if err := h.ReleaseClaim(ctx, claim.Cluster); err != nil && !errors.Is(err, hypervisor.ErrNotFound) {
			return err
		}
		t.former[claim.Cluster] = true
		t.Log.Warn("claim taken over", "former_cluster", claim.Cluster, "epoch", claim.Epoch)
	}
	if t.Record.Term() != t.epoch {
		return fmt.Errorf("%w: another term has begun", commit.ErrNotLeader)
	}
	return h.SetClaim(ctx, hypervisor.Claim{
		Cluster: t.st.ClusterID, Fleet: t.fleet, Epoch: t.epoch, Endpoint: t.Endpoint,
	})
}

// readRemovedHosts reads the pools of hosts that left the spec but are still claimed, because they may hold trash. For
// a host that can't be read or has guests, it adds a note with advice.
func (t *takeover) readRemovedHosts(ctx context.Context) {
	for a := range t.st.Hosts.All() {
		address := spec.Address(a)
		if t.isCovered(address) {
			continue
		}
		h, err := t.Hosts.OpenClaimed(ctx, t.st, address)
		var domains []hypervisor.Domain
		if err == nil {
			domains, err = h.ListDomains(ctx)
		}
		if err == nil && slices.ContainsFunc(domains, func(d hypervisor.Domain) bool {
			return d.Stamp != nil && d.Stamp.Cluster != "" && d.Stamp.Fleet == t.fleet
		}) {
			err = errors.New("it has guests of this fleet")
		}
		if err == nil {
			err = t.readPools(ctx, address, h)
		}
		if err != nil {
			t.notes = append(t.notes,
				fmt.Sprintf("snapshots, volumes and shelved instances were not looked for: %s left the spec and "+
					"wasn't read: %v; put its block back, or if it is off for good say -host-gone '%s'",
					t.Hosts.Name(t.st, address), err, address))
			continue
		}
		t.survey.Read = append(t.survey.Read, address)
	}
}

// confirmHostGone accepts that a host which left the spec is gone, unless it answers. In that case it counts as read,
// provided that it has no domain of this fleet.
func (t *takeover) confirmHostGone(ctx context.Context, host spec.Address) {
	h, err := t.Hosts.Open(ctx, host)
	var domains []hypervisor.Domain
	if err == nil {
		domains, err = timed.Wrap(h, t.Times.CallLimits()).ListDomains(ctx)
	}
	if err != nil {
		t.survey.Gone = append(t.survey.Gone, host)
		t.Log.Warn("taken as gone", "host", string(host), "why", err)
		return
	}
	for i := range domains {
		if stamp := domains[i].Stamp; stamp != nil && stamp.Cluster != "" && stamp.Fleet == t.fleet {
			t.skipDomain(host,
				fmt.Errorf("%s isn't gone: it answers, and has domain %s: put its block back", host, domains[i].Name))
			return
		}
	}
	t.survey.Read = append(t.survey.Read, host)
}

// hasReadAllHosts reports whether every host that could have a guest of the fleet was read, including those that left
// the spec.
func (t *takeover) hasReadAllHosts() bool {
	for a := range t.st.Hosts.All() {
		if !t.isCovered(spec.Address(a)) {
			return false
		}
	}
	return len(t.unread) == 0
}

// isCovered reports whether a recorded host needs no separate read: it is in the spec, was read already, is gone, or
// can't hold anything of the fleet.
func (t *takeover) isCovered(host spec.Address) bool {
	h, _ := t.st.Hosts.Get(string(host))
	inSpec := slices.ContainsFunc(t.spec.Hosts, func(s spec.Host) bool { return s.Address == host })
	return !(h.Claimed && !h.Gone || h.Unread) || inSpec || slices.Contains(t.survey.Gone, host) ||
		slices.Contains(t.survey.Read, host)
}
