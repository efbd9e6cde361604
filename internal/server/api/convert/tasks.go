package convert

import (
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/task"
)

// FromTasks converts the tasks of a member's table.
func FromTasks(member string, table *task.Table) []wire.Task {
	all := []wire.Task{}
	for _, s := range table.Statuses() {
		all = append(all, wire.Task{
			Member: member, Name: s.Name, About: s.About, Advice: s.Advice, PeriodSeconds: s.Every.Seconds(),
			LoopSince: s.LoopBegan.UTC(), BusySince: s.RoundBegan.UTC(), LastSuccess: s.LastSuccess.UTC(),
			LastError: s.LastError, LastErrorAt: s.LastErrorAt.UTC(), Failures: s.Failures,
			Postponed: s.IsPostponed, Failing: s.IsFailing, Hanging: s.IsHanging,
		})
	}
	return all
}
