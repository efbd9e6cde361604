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

// IsHeld reports whether an entry never expires, and stays until a user purges it; see MayHaveOnlyCopies.
func (trash *Trash) IsHeld() bool { return trash.PoolLost || strings.HasSuffix(trash.ID, heldSuffix) }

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
	if t.Level < LevelRealSize || op.Action != MoveDisks || !t.MayHaveOnlyCopies(op) {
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
