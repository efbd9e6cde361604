package status

import (
	"iter"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// failedServers yields the servers that clients have asked for and that could not be made. They are in no spec.
func (v *fleetView) failedServers() iter.Seq[wire.Instance] {
	return func(yield func(wire.Instance) bool) {
		for _, o := range v.st.Objects.All() {
			if isFailed(v.st, o) && !yield(v.describeFailed(o)) {
				return
			}
		}
	}
}

func isFailed(st state.State, o *state.Object) bool {
	return o.Dormant && !o.Deleted && o.Fault != nil && o.Block.Instance != nil && !st.Exists(o.Address)
}

func (v *fleetView) describeFailed(o *state.Object) wire.Instance {
	out := v.describeInstance(o.Block.Instance, nil)
	out.State, out.UUID, out.Note = "error", o.ID, spec.WithoutLogins(o.Fault.Message)
	return out
}

// noteOwner explains an instance that the spec lacks, if that doesn't mean that it is to go.
func (v *fleetView) noteOwner(out *wire.Instance) {
	a := spec.Address(out.Address)
	if _, isObject := v.st.Objects.Get(out.Address); isObject || out.Note != "" || a.Tenant() == "" {
		return
	}
	if v.heads == nil {
		v.heads = v.st.Heads()
	}
	if rev, ok := v.st.RevisionByNumber(v.heads[a.Tenant()]); !ok {
		out.Note = "found by a takeover: apply its folder, or `novaplan export " + a.Tenant() + "`"
	} else if rev.API {
		out.Note = "found by a takeover: `novaplan export " + a.Tenant() + "` gives it a block"
	}
}
