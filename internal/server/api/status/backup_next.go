package status

import (
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
)

func describeNextBackups(st state.State, now time.Time) (all []wire.NextBackup) {
	storing := st.StoringBackups()
	for turn := range planner.BackupTurns(st) {
		op := st.Busy(turn.Address)
		next := wire.NextBackup{
			Of: string(turn.Address), Last: turn.Last, Due: turn.Due, Overdue: turn.IsOverdue(st, now),
			Running: op != nil && st.BackupHost(op) != "" || storing[turn.Address],
		}
		if begins := turn.Next(now); begins.After(now) {
			next.Begins = begins
		}
		all = append(all, next)
	}
	return all
}
