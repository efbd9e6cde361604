package status

import (
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// describeFencing returns nil for a host that is up.
func describeFencing(f state.Fencing) *wire.Fencing {
	if f.Stage == state.HostUp {
		return nil
	}
	out := &wire.Fencing{Stage: string(f.Stage), Since: f.Since, Waits: f.Waits, Steps: []wire.FenceStep{}}
	for _, s := range f.Steps {
		out.Steps = append(out.Steps, wire.FenceStep{At: s.At, Stage: string(s.Stage), Evidence: s.Evidence, By: s.By})
	}
	return out
}

// describeFenceDevices lists the devices of the applied spec, since a fencing would use those and not a folder's.
func describeFenceDevices(st state.State, host spec.Address) (all []wire.FenceDevice) {
	if st.Desired == nil || st.Desired.Index.Hosts[host] == nil {
		return nil
	}
	for _, d := range st.FenceDevices(st.Desired.Index.Hosts[host]) {
		out := wire.FenceDevice{Name: d.Name, State: "unchecked", Since: d.Since, Problem: d.Problem}
		if !d.IsLease() {
			out.Level = d.Level
		}
		if d.Problem != "" {
			out.State = "fails"
		} else if d.Trusted {
			out.State = "works"
		}
		all = append(all, out)
	}
	return all
}

// fencedNote says that an instance is down with its host, or returns "".
func (v *fleetView) fencedNote(in *state.Instance, actual string) string {
	if actual == "unknown" && v.st.HostMode(in.Host) == spec.ModeFenced {
		return "its host is fenced"
	}
	return ""
}
