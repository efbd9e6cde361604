package planner

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// NothingLeftError refuses a proposal that would terminate every instance and release every host. Such a spec may just
// as well come from a wrong branch, a half-written file or a misspelt field.
type NothingLeftError struct {
	Lacks string // completes "the spec has ..."
	Stack string // the tenant that would be emptied, or "" for the fleet
}

// Error names the command that does the same on purpose.
func (e NothingLeftError) Error() string {
	of := "the fleet"
	if e.Stack != "" {
		of = "stack " + e.Stack
	}
	return "the spec has " + e.Lacks + ", so that nothing would be left of " + of +
		": only novaplan destroy ends everything"
}

// CheckNotEmpty returns a NothingLeftError if s has no block at all, or if it has no host, instance or volume while st
// has something to lose. A destroy leaves a spec of the second kind, so rolling back to it would be another destroy.
func CheckNotEmpty(st state.State, s *spec.Spec) error {
	if len(s.Hosts)+len(s.Instances)+len(s.Volumes) > 0 {
		return nil
	}
	if s.Tenant {
		return checkTenantNotEmpty(st, s)
	}
	if st.Instances.Len()+st.Shelved.Len()+st.Volumes.Len() > 0 {
		return NothingLeftError{Lacks: "neither a host nor an instance"}
	}
	for range s.Heads() {
		return nil
	}
	if st.Hosts.Len() == 0 { // The fleet is still empty, and a new folder may have only outputs.
		return nil
	}
	return NothingLeftError{Lacks: "no block"}
}

// checkTenantNotEmpty refuses a tenant's spec without any block while the tenant has something to lose.
func checkTenantNotEmpty(st state.State, s *spec.Spec) error {
	for range s.Heads() {
		return nil
	}
	if used := st.QuotaUsage(nil)[s.Stack]; used[spec.QuotaInstances]+used[spec.QuotaVolumes] > 0 {
		return NothingLeftError{Lacks: "no block", Stack: s.Stack}
	}
	return nil
}
