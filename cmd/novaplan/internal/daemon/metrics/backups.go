package metrics

import (
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
)

var descBackups = gauge("backup_schedules", "Schedules of backups that are current, due or overdue.", "state")

func collectBackups(st state.State, now time.Time, set setter) {
	var current, due, overdue float64
	for turn := range planner.BackupTurns(st) {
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
}
