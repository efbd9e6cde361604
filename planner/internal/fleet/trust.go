package fleet

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// HostsAhead returns the hosts that were claimed in an epoch later than any in the record, and the latest such epoch.
func HostsAhead(st state.State, obs *observed.Fleet) (hosts []spec.Address, epoch uint64) {
	known := st.WorkedIn()
	for address, h := range obs.Hosts {
		if IsAhead(h, known) {
			hosts, epoch = append(hosts, address), max(epoch, h.ClaimEpoch)
		}
	}
	return hosts, epoch
}

// IsAhead reports whether this cluster claimed the host in an epoch later than the known one.
func IsAhead(h *observed.Host, known uint64) bool {
	return h.Reachable && h.Claimed && h.ClaimEpoch > known
}

// IsUnread reports whether a restored or rebuilt record may lack guests that the host holds.
func IsUnread(st state.State, address spec.Address, seen *observed.Host) bool {
	if h, known := st.Hosts.Get(string(address)); known && !h.Unread || !known && !st.Incomplete {
		return false
	}
	if seen == nil || !seen.Reachable {
		return true
	}
	return slices.ContainsFunc(seen.Domains, func(d observed.Domain) bool {
		in, recorded := st.Instances.Get(string(d.Address))
		return d.Cluster != "" && !(d.Cluster == st.ClusterID && recorded && in.UUID == d.UUID)
	})
}

// IsReplaced reports whether a host with recorded instances now answers as a different machine.
func IsReplaced(st state.State, address spec.Address, seen state.Inventory) bool {
	h, ok := st.Hosts.Get(string(address))
	return ok && h.Inventory.UUID != "" && seen.UUID != "" && h.Inventory.UUID != seen.UUID &&
		len(st.Residents(address)) > 0
}

// IsWrittenOff reports whether work may continue without a host that does not answer.
func IsWrittenOff(st state.State, address spec.Address) bool {
	recorded, known := st.Hosts.Get(string(address))
	if known && recorded.Gone {
		return true
	}
	if mode := st.HostMode(address); mode != "" {
		return mode == spec.ModeFenced
	}
	// An unread host may be ours although the record has no claim for it.
	return !known || !recorded.Claimed && !recorded.Unread
}

// UnobservedHosts names the other hosts on which an instance could be without our knowing: those that cannot be
// observed and are not gone for good. A fenced host counts, because it may come back with the guest on it.
func UnobservedHosts(given *input.Given, hosts *Hosts, inst *Instance) []string {
	if hosts.unobserved == nil {
		hosts.unobserved = []*Host{}
		for _, h := range hosts.All {
			if h.Reachable || h.Recorded != nil && h.Recorded.Gone {
				continue
			}
			if h.Recorded != nil && (h.Recorded.Claimed || h.Recorded.Unread) ||
				IsUnread(given.State, h.Address(), h.Observed) {
				hosts.unobserved = append(hosts.unobserved, h)
			}
		}
	}
	var names []string
	for _, h := range hosts.unobserved {
		if h != inst.Host {
			names = append(names, h.Name())
		}
	}
	return names
}
