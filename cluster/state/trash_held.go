package state

import (
	"cmp"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

const heldSuffix = "+held"

// OriginalUnread is the TrashFile.Why of a complete copy whose original is missing or unreadable. Its entry is held.
const OriginalUnread = "its original can't be read"

// IsHeld reports whether an entry never expires, and stays until a user decides; see Newer and MayHaveOnlyCopies.
func (trash *Trash) IsHeld() bool {
	return trash.Newer || trash.PoolLost || strings.HasSuffix(trash.ID, heldSuffix)
}

// holdEarlierLosses holds the disks that guests have left on dead hosts before the record reaches a level.
func (t *transition) holdEarlierLosses(level uint32) {
	if t.Level >= levelFailover || level < levelFailover {
		return
	}
	for id, old := range t.Trash.All() {
		if (!old.Over(t.Time) || t.AwaitsHost(old)) && t.seemsLeftBehind(old) {
			trash := *old
			trash.Newer = true
			t.Trash = t.Trash.With(id, &trash)
		}
	}
}

// seemsLeftBehind reports whether an entry has data that a guest has left on a dead host. If the record has forgotten
// the operation, that is assumed of a replaced disk on another host than its guest's.
func (st State) seemsLeftBehind(trash *Trash) bool {
	if op, known := st.Operations.Get(trash.Operation); known {
		return op.Kind == RestoreElsewhere && op.Moved() && trash.Host == op.From && trash.Revertible()
	}
	in := st.GuestOf(trash)
	return in != nil && in.Host != trash.Host && trash.Parts > 0 && !trash.Pool.Shared && !trash.IsFromResolve()
}

// dataDisks returns the disks of the entry that a backup would have. Their layers are not among them.
func (trash *Trash) dataDisks() (all []Disk) {
	for _, d := range (&Instance{Disks: trash.Disks}).BackedUpDisks() {
		if !slices.ContainsFunc(trash.Layers, func(l Layer) bool { return l.Top == d.Path }) {
			all = append(all, d.Disk)
		}
	}
	return all
}

// GuestOf returns the instance that had the disks of an entry, whatever its address is by now, or nil if it is gone.
func (st State) GuestOf(trash *Trash) *Instance {
	if in, ok := st.Instances.Get(string(trash.Instance)); ok && in.UUID == trash.UUID {
		return in
	}
	for _, in := range st.Instances.All() {
		if in.UUID == trash.UUID {
			return in
		}
	}
	return nil
}

// IsProtected reports whether the applied spec forbids replacing the disks of an instance, or one of its volumes.
func (st State) IsProtected(a spec.Address) bool {
	if st.Desired == nil || st.Desired.Index.Instances[a] == nil {
		return false
	}
	want := st.Desired.Index.Instances[a]
	return want.Protection() != "" || slices.ContainsFunc(want.Attach, func(at spec.Attach) bool {
		v := st.Desired.Index.Volumes[at.Volume]
		return v != nil && v.Lifecycle.PreventDestroy
	})
}

// MayHaveOnlyCopies reports whether the copies of a cold migration or of a move between pools may be all that is left
// of its disks, because those are local to a fenced host and the copies are not.
func (st State) MayHaveOnlyCopies(op *Operation) bool {
	if op.Action != MoveDisks {
		return op.Kind == Cold && !op.hasStep(StepMoved) && st.HostMode(op.From) == spec.ModeFenced
	}
	host, isLocal := op.From, op.Volume != nil && !op.Volume.Pool.Shared
	if in, ok := st.Instances.Get(string(op.Instance)); ok {
		host = in.Host
		isLocal = isLocal || op.Volume == nil && slices.ContainsFunc(in.DisksOutside(op.Pool), func(i int) bool {
			return in.Disks[i].Role != "config" && in.Travels(in.Disks[i])
		})
	}
	return isLocal && st.HostMode(host) == spec.ModeFenced && (op.Pool.Shared || cmp.Or(op.To, host) != host)
}

// holdOnlyCopies puts a move's copies into a trash entry that never expires, and returns the other disks of left.
func (t *transition) holdOnlyCopies(op *Operation, left []Disk) (rest []Disk) {
	if t.Level < levelRealSize || op.Action != MoveDisks || !t.MayHaveOnlyCopies(op) {
		return left
	}
	trash := &Trash{
		ID: op.ID + heldSuffix, Instance: op.Subject(), Host: cmp.Or(op.To, op.From), Pool: op.Pool,
		Operation: op.ID, At: t.Time,
	}
	if in, ok := t.Instances.Get(string(op.Instance)); ok {
		trash.Host, trash.Expires = in.Host, t.Time.Add(in.TrashRetention)
	}
	if op.Volume != nil {
		trash.Instance, trash.Expires = op.Volume.Address, t.Time.Add(op.Volume.TrashRetention)
	}
	for _, d := range left {
		if d.Role == "config" {
			rest = append(rest, d)
			continue
		}
		d.Pool, d.Volume = Pool{}, Attached{}
		trash.Disks = append(trash.Disks, d)
	}
	if len(trash.Disks) > 0 {
		t.Trash = t.Trash.With(trash.ID, trash)
		t.addEvent(Event{
			Kind: "trash", Address: trash.Instance, Request: op.Request,
			Message: "its host died during a move between pools: the copy stays in the trash until it is purged",
		})
	}
	return rest
}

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

// IsLeftOfForgotten reports whether a domain with some disks on a host is an old definition of a guest that has left
// them there and was then given back.
func (st State) IsLeftOfForgotten(uuid string, host spec.Address, disks []string) bool {
	if _, isForgotten := st.Forgotten.Get(uuid); !isForgotten {
		return false
	}
	for _, trash := range st.Trash.All() {
		if trash.UUID == uuid && trash.Host == host && !trash.Doubted &&
			slices.ContainsFunc(trash.Disks, func(d Disk) bool { return slices.Contains(disks, d.Path) }) {
			return true
		}
	}
	return false
}
