package wire

import "time"

// Replica is the copy of a guest's local disks on another host.
type Replica struct {
	Host     string    `json:"host,omitempty" doc:"absent while it has no place"`
	HostName string    `json:"host_name,omitempty"`
	At       time.Time `json:"at,omitzero" doc:"the time of its data; absent while the guest couldn't start on it"`
	MovingTo string    `json:"moving_to,omitempty" doc:"name of the host that has it once a full copy is made there"`

	Compared time.Time `json:"compared,omitzero" doc:"since when all of it was compared with the disks or copied; absent if never"`
	Doubt    string    `json:"doubt,omitempty" doc:"why only a person can start the guest on it; at is absent then"`

	IntervalSeconds int64 `json:"interval_seconds,omitempty"`
	MaxAgeSeconds   int64 `json:"max_age_seconds,omitempty"`

	FullCopy *ReplicaProgress `json:"full_copy,omitempty" doc:"set while a round copies whole disks"`
	Waits    string           `json:"waits,omitempty" doc:"why a round that is due doesn't begin"`
	Error    string           `json:"error,omitempty" doc:"of the last round, if that failed"`

	CompareError string `json:"compare_error,omitempty" doc:"of the last attempt to compare it, if that failed"`
}

// ReplicaProgress says how far a step of a round is.
type ReplicaProgress struct {
	Step  string `json:"step,omitempty"`
	Done  int64  `json:"done" doc:"bytes"`
	Total int64  `json:"total" doc:"bytes; 0 if unknown"`
}
