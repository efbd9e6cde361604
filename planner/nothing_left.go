package planner

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// NothingLeftError refuses a proposal that would end every instance and let every host go. It looks the same whether
// that was meant or the blocks got lost: on a wrong branch, in a half-written file, behind a misspelt field.
type NothingLeftError struct {
	Lacks string // what the spec hasn't
}

// Error says how the same thing is done on purpose.
func (e NothingLeftError) Error() string {
	return "the spec has " + e.Lacks +
		", so that nothing would be left of the fleet: only novaplan destroy ends everything"
}

// SomethingLeft returns a NothingLeftError when s has no block, or only such that nothing runs in while st has
// something to lose. The latter is what a destroy leaves: to go back there would be another one.
func SomethingLeft(st state.State, s *spec.Spec) error {
	if len(s.Hosts)+len(s.Instances)+len(s.Volumes) > 0 {
		return nil
	}
	if st.Instances.Len()+st.Shelved.Len()+st.Volumes.Len() > 0 {
		return NothingLeftError{"neither a host nor an instance"}
	}
	for range s.Heads() {
		return nil
	}
	if st.Hosts.Len() == 0 { // a fleet that has nothing yet: a folder may begin with its outputs
		return nil
	}
	return NothingLeftError{"no block"}
}
