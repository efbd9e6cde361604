package state

import (
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// IsDrained reports whether a drain has emptied a host: no guest is recorded there, running or not, and none may have
// got there. A fencing that has touched its power runs to its end first. h may be nil.
func (st State) IsDrained(h *spec.Host) bool {
	if st.ModeOf(h) != spec.ModeDrain || st.FencingOf(h).Switched || len(st.Residents(h.Address)) > 0 {
		return false
	}
	if recorded, ok := st.Hosts.Get(string(h.Address)); ok && (recorded.Used.Instances > 0 || recorded.Unread) {
		return false
	}
	for _, op := range st.Operations.All() {
		if st.mayOccupy(op, h.Address) {
			return false
		}
	}
	return true
}

// mayOccupy reports whether an operation works on a host, or is a migration that gave up on it. The guest of that isn't
// evacuated while the host is silent and not fenced, because it may have arrived after all.
func (st State) mayOccupy(op *Operation, host spec.Address) bool {
	wasTried := slices.Contains(op.Tried, host)
	if !op.Phase.Final() {
		return op.From == host || op.To == host || wasTried
	}
	if op.Action != Migrate || op.Started.IsZero() || !wasTried && (op.To != host || op.Moved()) {
		return false
	}
	in, ok := st.Instances.Get(string(op.Instance))
	return ok && in.Host == op.From
}

// MayBeOff reports whether a drain or a roll has released a host for service, so that its silence is no fault.
func (st State) MayBeOff(h *spec.Host) bool {
	return st.Roll.StageOf(h) == RollEmpty || st.IsDrained(h)
}

// IsInMaintenance reports whether a drain or a roll keeps guests off a host.
func (st State) IsInMaintenance(h *spec.Host) bool {
	mode := st.ModeOf(h)
	return mode == spec.ModeDrain || mode != spec.ModeFenced && st.Roll.StageOf(h).IsOutOfService()
}
