package takeover

import (
	"context"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/hypervisor/timed"
	"github.com/novaplan/novaplan/spec"
)

// checkReplacements refuses to record a new machine for a host whose previous machine evidently still runs its guests,
// at its former URI. They would count as missing, and be started a second time.
func (e Env) checkReplacements(ctx context.Context, desired *spec.Spec, seen *observed.Fleet) error {
	st := e.Record.State()
	for _, block := range desired.Hosts {
		now, was := seen.Hosts[block.Address], st.FormerURI(&block)
		if st.Desired == nil || now == nil || !planner.Replaced(st, block.Address, now.Inventory) {
			continue
		}
		if inForce := st.Desired.Index.Hosts[block.Address]; inForce != nil && inForce.URI != block.URI {
			was = inForce.URI
		}
		block.URI = was
		if was == "" {
			continue
		}
		switch guest, err := e.findActiveGuest(ctx, st, &block); {
		case err != nil:
			return &state.Refusal{Code: state.Invalid, Message: fmt.Sprintf(
				"the previous machine of %s answers at %s, but doesn't say whether it still runs guests (%v): "+
					"switch it off, or try again", block.Name, spec.WithoutLogins(was), err)}
		case guest != "":
			return &state.Refusal{Code: state.Invalid, Message: fmt.Sprintf(
				"the previous machine of %s still runs %s: put uri = %q back and drain it, or switch it off",
				block.Name, guest, spec.WithoutLogins(was))}
		}
	}
	return nil
}

// findActiveGuest returns an instance that is active on the recorded machine of a host, if the block leads there.
func (e Env) findActiveGuest(ctx context.Context, st state.State, block *spec.Host) (spec.Address, error) {
	h, err := e.Hosts.Connect(ctx, block)
	if err != nil {
		return "", nil
	}
	h = timed.Wrap(h, e.Times.CallLimits())
	recorded, _ := st.Hosts.Get(string(block.Address))
	if info, err := h.HostInfo(ctx); err != nil || info.UUID != recorded.Inventory.UUID {
		return "", nil // For a silent machine, the operator's word counts.
	}
	for _, a := range st.Residents(block.Address) {
		if in, ok := st.Instances.Get(string(a)); ok {
			if d, err := h.GetDomain(ctx, in.UUID); err == nil && d.Power.Active() {
				return a, nil
			}
		}
	}
	domains, err := h.ListDomains(ctx) // It may have been cut off, and still run the guests that were evacuated.
	for _, d := range domains {
		if d.Power.Active() && d.Stamp != nil && d.Stamp.Cluster == st.ClusterID {
			return spec.Address(d.Stamp.Address), nil
		}
	}
	return "", err
}
