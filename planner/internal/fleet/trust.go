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
	known := st.Epoch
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

// IsReplaced reports whether a host answers as a different machine although guests or their data are recorded on it,
// or as the machine of another host. One that is unread or blocklisted may run guests that the record has elsewhere.
func IsReplaced(st state.State, address spec.Address, seen state.Inventory) bool {
	h, ok := st.Hosts.Get(string(address))
	if !ok || !h.IsOtherMachine(seen) {
		return false
	}
	st = st.Unabridged()
	return h.Unread || len(st.Blocklisted(address)) > 0 || len(st.Residents(address)) > 0 ||
		FindMachine(st, seen) != nil || hasLocalData(st, address)
}

// FindMachine returns the recorded host that an inventory is of, or nil. A machine without our claim is nobody's.
func FindMachine(st state.State, seen state.Inventory) *state.Host {
	for _, h := range st.Hosts.All() {
		if h.Inventory.UUID == seen.UUID && seen.Owner == st.ClusterID {
			return h
		}
	}
	return nil
}

func hasLocalData(st state.State, host spec.Address) bool {
	for _, v := range st.Volumes.All() {
		if v.Host == host && !v.Pool.Shared {
			return true
		}
	}
	for _, s := range st.Snapshots.All() {
		if s.Host == host && !s.Pool.Shared {
			return true
		}
	}
	for _, s := range st.Shelved.All() {
		if s.IsLocal() && s.IsOn(host) {
			return true
		}
	}
	return false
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
