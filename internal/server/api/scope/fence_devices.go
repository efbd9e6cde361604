package scope

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

// WithoutBarredDevices returns desired without the fence devices that the caller may not have read, and a warning for
// each host that has lost them. Otherwise a viewer could make the server send a sealed password to any address.
func WithoutBarredDevices(
	caller auth.Caller, st state.State, desired *spec.Spec,
) (_ *spec.Spec, barred []planner.Check) {
	if caller.Role == "" || caller.Role.Includes(state.Operator) || desired == nil {
		return desired, nil
	}
	inForce := map[string]bool{}
	for i := range st.Whole().Hosts {
		for _, d := range st.FenceDevices(&st.Whole().Hosts[i]) {
			inForce[d.ID] = true
		}
	}
	isNew := func(d state.FenceDevice) bool { return !d.IsLease() && !inForce[d.ID] }
	allowed := *desired
	allowed.Hosts = slices.Clone(desired.Hosts)
	for i := range allowed.Hosts {
		if h := &allowed.Hosts[i]; slices.ContainsFunc(st.FenceDevices(h), isNew) {
			h.Fence, h.MoreFences = nil, nil
			barred = append(barred, planner.Check{
				Host: h.Address, Name: "fence device", Status: planner.CheckWarning,
				Detail: "not checked: only an operator can make the server call a device that isn't in force",
			})
		}
	}
	return &allowed, barred
}
