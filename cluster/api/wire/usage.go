package wire

import "time"

// Usage is what a guest really uses, or all guests of a host together. A figure that isn't known is absent.
type Usage struct {
	At         time.Time `json:"at"`
	CPUs       *float64  `json:"cpus,omitempty" doc:"busy processors of the host, with QEMU's own work"`
	Memory     *float64  `json:"memory_bytes,omitempty" doc:"without caches, as the guest reports it; not for hosts"`
	Resident   *float64  `json:"resident_bytes,omitempty" doc:"memory that QEMU takes on the host"`
	DiskRead   *float64  `json:"disk_read_rate,omitempty" doc:"bytes a second"`
	DiskWrite  *float64  `json:"disk_write_rate,omitempty" doc:"bytes a second"`
	NetworkIn  *float64  `json:"network_in_rate,omitempty" doc:"bytes a second"`
	NetworkOut *float64  `json:"network_out_rate,omitempty" doc:"bytes a second"`
}

// FleetUsage is the response to GET /v1/usage.
type FleetUsage struct {
	Usage map[string]*Usage `json:"usage" doc:"by the address of an instance or a host"`
}

// UsageHistory is the response to GET /v1/usage/history.
type UsageHistory struct {
	StepSeconds int     `json:"step_seconds"`
	Points      []Usage `json:"points" doc:"averages of the step that begins at each, oldest first; none without sampling"`
}

// PowerRequest starts or stops an instance of a stack that API clients own.
type PowerRequest struct {
	Address string `json:"address" maxLength:"1024"`
	State   string `json:"state" enum:"running,stopped"`
}
