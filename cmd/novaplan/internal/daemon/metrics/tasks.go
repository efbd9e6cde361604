package metrics

import "github.com/novaplan/novaplan/internal/task"

var (
	descTaskSuccess = gauge("task_success_timestamp_seconds",
		"When a background task last succeeded, as Unix time; absent if no success is known.", "task")
	descTaskFailures = gauge("task_failures", "How often in a row a background task has failed.", "task")
	descTaskFailing  = gauge("task_failing", "Whether a background task keeps failing or hangs.", "task")
)

func collectTasks(table *task.Table, set setter) {
	for _, s := range table.Statuses() {
		if !s.LastSuccess.IsZero() {
			set(descTaskSuccess, float64(s.LastSuccess.Unix()), s.Name)
		}
		set(descTaskFailures, float64(s.Failures), s.Name)
		set(descTaskFailing, oneIf(s.IsFailing), s.Name)
	}
}
