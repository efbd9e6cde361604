package state

import "github.com/novaplan/novaplan/spec"

// AwaitsHost reports whether an entry outlasts its retention, because a revert can't fetch it from its fenced host.
// Only entries of levelIdentity do, and all that a Resolve has discarded unseen. A replica that was given up outlasts
// it while its guest's own disks may be lost.
func (st State) AwaitsHost(trash *Trash) bool {
	if trash.Purged == nil && st.mayBeOnlyCopy(trash) {
		return true
	}
	if trash.Parts == 0 && !trash.IsFromResolve() || trash.Pool.Shared || trash.Purged != nil || st.Desired == nil {
		return false
	}
	in, exists := st.Instances.Get(string(trash.Instance))
	return st.isAway(trash.Host) && exists && in.UUID == trash.UUID
}

// isAway reports whether a host is fenced. From levelDrift on it also is until it has returned to the fleet, and until
// a takeover has read it, because an outdated record drops the proof of a fence.
func (st State) isAway(host spec.Address) bool {
	mode := st.HostMode(host)
	if mode == "" || mode == spec.ModeFenced || st.Level < levelDrift {
		return mode == spec.ModeFenced
	}
	h, known := st.Hosts.Get(string(host))
	return known && h.Unread || st.HostFencing(host).Switched
}

// renewAwaitingTrash starts the retention anew for the entries whose host is no longer fenced, and again when their
// wait is over.
func (t *transition) renewAwaitingTrash(before State) {
	for id, old := range before.Trash.All() {
		if !before.AwaitsHost(old) {
			continue
		}
		trash, ok := t.Trash.Get(id)
		if !ok || t.Desired.host(trash.Host) == nil {
			continue
		}
		in, _ := before.Instances.Get(string(old.Instance))
		wasOnlySuspect := old.IsReplica() && !before.isAway(in.Host) && before.HostFencing(in.Host).Stage != HostUp
		isUnfenced := before.HostMode(old.Host) == spec.ModeFenced && t.HostMode(trash.Host) != spec.ModeFenced
		if wasOnlySuspect || t.AwaitsHost(trash) && !isUnfenced {
			continue
		}
		retention := max(in.TrashRetention, t.volumeRetention(trash.Disks[0]))
		if trash.IsFromResolve() {
			retention = max(retention, spec.DefaultTrashRetention)
		}
		t.extendRetention(new(*trash), retention)
	}
}
