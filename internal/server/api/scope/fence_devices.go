package scope

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

// WithoutBarredDevices returns desired without the fence devices that the caller may not have read, and a warning for
// each host that has lost them. Otherwise a viewer could make the server send a sealed password to any address, or
// start probes that take leases in a lockspace that isn't the fleet's.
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
	isNew := func(d state.FenceDevice) bool {
		for _, option := range d.Options {
			if len(option.Sealed) == 0 { // The ID covers only its HMAC, and it would be opened as "".
				return true
			}
		}
		return !d.IsLease() && !inForce[d.ID]
	}
	allowed := *desired
	allowed.Hosts = slices.Clone(desired.Hosts)
	bar := func(h *spec.Host, name string) {
		barred = append(barred, planner.Check{
			Host: h.Address, Name: name, Status: planner.CheckWarning,
			Detail: "not checked: only an operator can make the server try a " + name + " that the applied spec lacks",
		})
	}
	for i := range allowed.Hosts {
		h := &allowed.Hosts[i]
		if slices.ContainsFunc(st.FenceDevices(h), isNew) {
			h.Fence, h.MoreFences = nil, nil
			bar(h, "fence device")
		}
		if dir := desired.Fencing.Leases; dir != "" && dir != st.Whole().Fencing.Leases {
			allowed.Fencing.Leases = ""
			bar(h, "lease")
		}
	}
	return &allowed, barred
}
