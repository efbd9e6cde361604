package wire

// CancelOperationsRequest selects pending and running operations to cancel. Repeating it with their IDs changes
// nothing, and tells how far they are.
type CancelOperationsRequest struct {
	Targets []string `json:"targets,omitempty" doc:"IDs of operations or requests, or addresses"`
	All     bool     `json:"all,omitempty" doc:"all that are open, instead of targets"`
	DryRun  bool     `json:"dry_run,omitempty" doc:"only list them"`
	By      string   `json:"by,omitempty"`
}

// Cancellation lists the selected operations and their dependents, in the order of approval.
type Cancellation struct {
	Operations []CancelledOperation `json:"operations"`
}

// CancelledOperation is an operation that a cancellation has selected. Its phase becomes cancelled if it had not begun,
// revoked if it was undone, and done or failed if it was past its point of no return.
type CancelledOperation struct {
	Operation
	Request string `json:"request,omitempty"`
	Waits   string `json:"waits,omitempty" doc:"why it can't end for now"`
}
