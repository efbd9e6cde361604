package state

import (
	"slices"
	"strings"
)

// Routine classifies an event that recurs although nobody acts. It is "" for all others. Each class has its own part of
// a stack's history, so a year of backups pushes out neither a reboot nor a failed backup.
type Routine string

// The classes of routine events.
const (
	// Uneventful is upkeep that went well: a backup, its verification, or the rotation of a snapshot.
	Uneventful Routine = "uneventful"
	// Notable is upkeep that failed, a repair or a move that nobody asked for, or a change in a host's health.
	Notable Routine = "notable"
)

// The prefixes of the request IDs under which a controller approves plans by itself.
const (
	RepairRequestPrefix    = "drift-"
	RebalanceRequestPrefix = "rebalance-"
)

// ByController names the controller as the author of what it does by itself.
const ByController = "controller"

// hasControllersPrefix proves nothing by itself, because clients choose their own request IDs.
func hasControllersPrefix(id string) bool {
	return strings.HasPrefix(id, RepairRequestPrefix) || strings.HasPrefix(id, RebalanceRequestPrefix)
}

// IsUpkeep reports whether an operation makes or verifies backups, or takes a scheduled snapshot. It counts those that
// a command asks for too, because the record can't tell cron from a person.
func (o *Operation) IsUpkeep() bool {
	return o.isBackupOrScheduledSnapshot() || o.Action == TendBackups && o.Kind == VerifyBackups
}

func (o *Operation) isUneventful() bool { return o.IsUpkeep() && o.Phase == Done }

// routineOf returns the class of an event about an operation in its present phase.
func (st State) routineOf(o *Operation) Routine {
	switch {
	case o.isUneventful():
		return Uneventful
	case o.IsUpkeep(), st.isUnasked(o):
		return Notable
	}
	return ""
}

// isUnasked reports whether the controller has approved an operation by itself, as a repair or a move.
func (st State) isUnasked(o *Operation) bool {
	return hasControllersPrefix(o.Request) && slices.ContainsFunc([]string{"", o.Owner()}, func(tenant string) bool {
		r, ok := st.RequestOf(tenant, o.Request)
		return ok && r.Caused(o) && r.Routine == Notable
	})
}

// routineOfApproval returns the class of an approval of ops. One that changes what is wanted has none.
func (t *transition) routineOfApproval(c *Approve, ops []Operation) Routine {
	if t.Level < levelDrift || c.Manifest != nil || c.Plan != "" || c.EndsHold || len(c.Discard)+len(c.Stops) > 0 {
		return ""
	}
	isAllUpkeep := !slices.ContainsFunc(ops, func(op Operation) bool { return !op.IsUpkeep() })
	switch isUnasked := c.By == ByController && hasControllersPrefix(c.Request); {
	case isAllUpkeep && (isUnasked || len(ops) > 0 && len(c.Cancel) == 0):
		return Uneventful
	case isUnasked:
		return Notable
	}
	return ""
}

// uneventfulFirst moves the upkeep that went well before the other operations, and otherwise keeps their order.
func uneventfulFirst(ops []*Operation) []*Operation {
	var uneventful, others []*Operation
	for _, op := range ops {
		if op.isUneventful() {
			uneventful = append(uneventful, op)
		} else {
			others = append(others, op)
		}
	}
	return append(uneventful, others...)
}
