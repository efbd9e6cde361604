package metrics

import (
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
)

var descBackups = gauge("backup_schedules", "Schedules of backups that are current, due or overdue.", "state")

var descUnsaved = gauge("guests_without_recent_backup",
	"Guests whose backup is overdue, or that have no backup block with a pool, folder or bucket.", "reason")

func collectBackups(st state.State, now time.Time, set setter) {
	var current, due, overdue, scheduled, late float64
	for turn := range planner.BackupTurns(st) {
		if turn.Address.Kind() == "instance" && turn.Rules.HasPlace() {
			if scheduled++; turn.IsOverdue(st, now) {
				late++
			}
		}
		switch {
		case turn.Due.After(now):
			current++
		case turn.IsOverdue(st, now):
			overdue++
		default:
			due++
		}
	}
	set(descBackups, current, "current")
	set(descBackups, due, "due")
	set(descBackups, overdue, "overdue")
	set(descUnsaved, late, "overdue")
	set(descUnsaved, float64(st.Instances.Len())-scheduled, "unscheduled")
}
