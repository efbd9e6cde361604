package operation

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// A run keeps the spec and the addresses with which it began, but a revision may rename its instance in the record at any
// time. Another instance may then have the old address.

// addressIn returns the address that the operation's instance has in a record.
func (r *Runner) addressIn(st state.State) spec.Address {
	if op, ok := st.Operations.Get(r.op.ID); ok {
		return op.Instance
	}
	return r.op.Instance
}

// instanceIn returns the operation's instance as a record has it, but under the address that the run knows.
func (r *Runner) instanceIn(st state.State) (*state.Instance, bool) {
	in, ok := st.Instances.Get(string(r.addressIn(st)))
	if ok && in.Address != r.op.Instance {
		in = new(*in)
		in.Address = r.op.Instance
	}
	return in, ok
}

// recordedInstance returns the instance as the record has it, which is with its old disks until the operation ends.
func (r *Runner) recordedInstance() (*state.Instance, error) {
	in, ok := r.instanceIn(r.env.Record.State())
	if !ok {
		return nil, fmt.Errorf("%w: %s is not in the record", ErrInvalid, r.op.Instance)
	}
	return in, nil
}

// recordedShelved returns the record's entry for the operation's instance, if that is shelved.
func (r *Runner) recordedShelved() (*state.Shelved, bool) {
	st := r.env.Record.State()
	return st.Shelved.Get(string(r.addressIn(st)))
}
