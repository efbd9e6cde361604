package wire

import "time"

// Activity is work that is under way while a status is taken.
type Activity struct {
	Command    string    `json:"command"` // "apply", "destroy", "server", ...
	PID        int       `json:"pid"`
	Since      time.Time `json:"since,omitzero"` // when the current apply began; zero if no client follows one
	Operations int       `json:"operations"`     // number of running operations
}
