package operation

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// A run keeps the spec and the addresses with which it began, but a revision may rename its instance, or what that refers
// to, in the record at any time. Another instance may then have the old address.

// addressIn returns the address that the operation's instance has in a record.
func (r *Runner) addressIn(st state.State) spec.Address {
	if op, ok := st.Operations.Get(r.op.ID); ok {
		return op.Instance
	}
	return r.op.Instance
}

// address returns the address that the operation's instance has now, for a command that a message advises.
func (r *Runner) address() spec.Address { return r.addressIn(r.env.Record.State()) }

// operationIn returns the operation with its instance's address in a record.
func (r *Runner) operationIn(st state.State) *state.Operation {
	op := r.op
	op.Instance = r.addressIn(st)
	return &op
}

// instanceIn returns the operation's instance as a record has it, but with the addresses that the run knows.
func (r *Runner) instanceIn(st state.State) (*state.Instance, bool) {
	in, ok := st.Instances.Get(string(r.addressIn(st)))
	if !ok || st.Desired == r.desired {
		return in, ok
	}
	in = new(*in)
	in.Address = r.op.Instance
	was := r.recordedAtStart
	if was == nil || was.UUID != in.UUID || r.op.Action == state.Create { // Only a create records these before its end.
		return in, true
	}
	in.Flavor, in.Image, in.Rescue, in.Setup, in.NICs = was.Flavor, was.Image, was.Rescue, was.Setup, slices.Clone(in.NICs)
	for i, nic := range in.NICs {
		if at := slices.IndexFunc(was.NICs, func(n state.NIC) bool { return n.MAC == nic.MAC }); at >= 0 {
			in.NICs[i].Network = was.NICs[at].Network
		}
	}
	return in, true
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
