package wire

// StackHeader names the stack that a request is about. Reads then show only that stack, and a plan without a spec is
// for it. A credential of a stack implies it, and can name no other.
const StackHeader = "Novaplan-Stack"

// Catalog is the response to GET /v1/catalog.
type Catalog struct {
	Spec *Spec `json:"spec,omitempty" doc:"the blocks that stacks share; absent if the fleet has no spec yet"`
}

// Stacks is the response to GET /v1/stacks.
type Stacks struct {
	Stacks []Stack `json:"stacks"`
}

// Stack is one stack of the fleet, or one that only has a quota or guests so far.
type Stack struct {
	Name     string     `json:"name"`
	Tenant   bool       `json:"tenant" doc:"false for the stack that has the hosts"`
	Revision uint64     `json:"revision" doc:"the applied one; 0 if it was never applied"`
	Owner    string     `json:"owner,omitempty" enum:"api" doc:"absent if a folder owns it, or nobody yet"`
	Usage    []StackUse `json:"usage"`
	// QuotaSet is set if the limits in Usage were set through OpenStack's API. A stack's own credentials don't see it.
	QuotaSet *ThroughAPI `json:"quota_set,omitempty"`
}

// StackUse is how much of one resource a stack uses.
type StackUse struct {
	Resource string `json:"resource" enum:"instances,vcpus,ram,disk,volumes,snapshots,addresses,trash,spec_size,networks"`
	Used     int64  `json:"used" doc:"ram, disk, trash and spec_size are in MiB"`
	Limit    *int64 `json:"limit,omitempty" doc:"its quota; absent if there is none"`
}
