package wire

import "time"

// Tasks lists the background tasks of the servers, or of the controller inside a command.
type Tasks struct {
	Tasks   []Task   `json:"tasks" doc:"those of the member that answers come first"`
	Unknown []string `json:"unknown,omitempty" doc:"the members that didn't answer, or are of an older release"`
}

// Task is a background task of one member.
type Task struct {
	Member        string    `json:"member,omitempty" doc:"empty without a server"`
	Name          string    `json:"name"`
	About         string    `json:"about"`
	PeriodSeconds float64   `json:"period_seconds,omitempty" doc:"absent if only events drive it"`
	LoopSince     time.Time `json:"loop_since,omitzero" doc:"since when it runs, if it is a loop that doesn't end"`
	BusySince     time.Time `json:"busy_since,omitzero" doc:"when the round began that it is working on"`
	LastSuccess   time.Time `json:"last_success,omitzero" doc:"absent if none is known"`
	LastError     string    `json:"last_error,omitempty" doc:"stays after a success"`
	LastErrorAt   time.Time `json:"last_error_at,omitzero"`
	Failures      int       `json:"failures" doc:"in a row"`
	Postponed     bool      `json:"postponed,omitempty" doc:"its last round was put off, as for a silent host"`
	Failing       bool      `json:"failing,omitempty" doc:"it needs attention as task_failing"`
	Hanging       bool      `json:"hanging,omitempty" doc:"its round has made no progress for half an hour"`
	Advice        string    `json:"advice,omitempty" doc:"what to check if it fails"`
}
