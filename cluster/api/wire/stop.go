package wire

import "time"

// RecordedStop is an operator's decision that a guest stays off until somebody starts it.
type RecordedStop struct {
	By     string    `json:"by,omitempty"`
	Reason string    `json:"reason,omitempty"`
	At     time.Time `json:"at"`
	Fleet  bool      `json:"fleet,omitempty" doc:"only a credential for the whole fleet can end it"`
}
