package wire

// Transfer is the progress of the copy that an operation is making.
type Transfer struct {
	Step        string `json:"step"`
	Done        int64  `json:"done" doc:"bytes"`
	Remaining   int64  `json:"remaining,omitempty" doc:"bytes; absent if the length isn't known"`
	Rate        int64  `json:"rate,omitempty" doc:"bytes/s"`
	DirtyRate   int64  `json:"dirty_rate,omitempty" doc:"bytes/s that a migrating guest writes to its memory"`
	SecondsLeft int64  `json:"seconds_left,omitempty" doc:"of this step; absent if no end is in sight"`
	// StalledSeconds is only in a status.
	StalledSeconds int64 `json:"stalled_seconds,omitempty" doc:"how long a stalled copy has come no nearer to its end"`
}

// Transfer returns the figures of an event about a copy that is under way, or nil for any other event.
func (e *Event) Transfer() *Transfer {
	if e.Remaining == 0 && (e.Done == 0 || e.Total > 0) {
		return nil
	}
	return &Transfer{
		Step: e.Step, Done: e.Done, Remaining: e.Remaining, Rate: e.Rate, DirtyRate: e.DirtyRate,
		SecondsLeft: e.SecondsLeft,
	}
}
