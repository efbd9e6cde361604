package wire

import "time"

// DriftStatus is the status of the drift controller.
type DriftStatus struct {
	At time.Time `json:"at,omitzero"`
	// CutOff is set if the controller considers itself cut off from the hosts and so does nothing. It gives the reason.
	CutOff string `json:"cut_off,omitempty"`
	// Waits lists the reasons why possible repairs are postponed, one clause each.
	Waits []string `json:"waits,omitempty"`
	// Drift lists the lasting differences between the hosts and the record.
	Drift []Drift `json:"drift"`
}

// Drift is one unplanned difference between a host and the record.
type Drift struct {
	Kind    string    `json:"kind"`
	Address string    `json:"address" doc:"of an instance or host"`
	Host    string    `json:"host,omitempty" doc:"address of the host where it was seen"`
	Message string    `json:"message"`
	Since   time.Time `json:"since"`
	Policy  string    `json:"policy" enum:"mend,report"`
	Tries   int       `json:"tries,omitempty" doc:"consecutive repair attempts without lasting success"`
	Next    time.Time `json:"next,omitzero" doc:"earliest time of the next attempt"`
}
