package wire

import (
	"encoding/json"
	"time"
)

// EventFormat is the format_version of the first event of a stream.
const EventFormat = "1.0"

// EventType says which fields of an Event are set.
type EventType string

// The types of event, in the order in which an apply sends them.
const (
	EventPlan     EventType = "plan"     // Plan: what apply is about to do; written by the command
	EventApproved EventType = "approved" // Revision, Operations: the plan is committed and begins
	EventStale    EventType = "stale"    // Plan: something changed since the plan was seen; nothing was committed
	EventProgress EventType = "progress" // Operation, Step, Done, Total, Remaining, Rate, DirtyRate
	EventFinished EventType = "finished" // Operation: done, failed, cancelled or revoked
	EventSettled  EventType = "settled"  // Result: no operation can change any more; the last event
	EventError    EventType = "error"    // Error: the stream ends early
	EventOutputs  EventType = "outputs"  // Outputs, Status: written by the command at its end
)

// Event is one message in the stream of an apply.
type Event struct {
	FormatVersion string      `json:"format_version,omitempty"`
	Type          EventType   `json:"type"`
	At            time.Time   `json:"at"`
	Revision      uint64      `json:"revision,omitempty"`
	Operations    []Operation `json:"operations,omitempty"`
	Plan          *Plan       `json:"plan,omitempty"`
	Operation     *Operation  `json:"operation,omitempty"`
	Step          string      `json:"step,omitempty"`
	Done          int64       `json:"done,omitempty"`  // bytes
	Total         int64       `json:"total,omitempty"` // bytes
	// Remaining is in bytes. Done plus Remaining may exceed Total, because guests write while they are migrated.
	Remaining int64 `json:"remaining,omitempty"`
	Rate      int64 `json:"rate,omitempty"` // bytes/s
	// SecondsLeft is the time that the step still needs at the recent rate. It is 0 if no end is in sight.
	SecondsLeft int64 `json:"seconds_left,omitempty"`
	// DirtyRate is how many bytes per second a migrating guest writes to its memory.
	DirtyRate int64   `json:"dirty_rate,omitempty"`
	Message   string  `json:"message,omitempty"`
	Result    *Result `json:"result,omitempty"`
	Error     *Error  `json:"error,omitempty"`
	Status    *Status `json:"status,omitempty"`

	Outputs map[string]json.RawMessage `json:"outputs,omitempty"`
}

// Result is the outcome of an apply.
type Result struct {
	Done      int         `json:"done"`
	Failed    []Operation `json:"failed"`
	Left      []Operation `json:"left"` // not done: a prerequisite failed, work was stopped, or as Error says
	Cancelled bool        `json:"cancelled,omitempty"`

	LeftOut []LeftOut `json:"left_out,omitempty" doc:"as in the plan; only in the output of novaplan apply -json"`
}

// Note is a history entry that a member asks the leader to write.
type Note struct {
	Kind    string `json:"kind"`
	Message string `json:"message"`
	Address string `json:"address,omitempty"` // the block that the note concerns
	By      string `json:"by,omitempty"`
	Request string `json:"request,omitempty"`
	From    string `json:"from,omitempty"`
	Tenant  string `json:"tenant,omitempty"` // the stack that the note concerns
}
