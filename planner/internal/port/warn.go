package port

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// maxListed is how many addresses of one network a warning names.
const maxListed = 5

// WarnForbidden warns of addresses that guests keep although the Rules would refuse them now. Both the guest's stack
// and the network's are told.
func WarnForbidden(given *input.Given, out *draft.Draft) {
	rules, rewired := NewRules(given.State, given.Spec, given.Observed), map[spec.Address]*state.Instance{}
	for _, j := range out.Jobs {
		if j.Op.Action == state.Rewire {
			rewired[j.Op.Instance] = j.Op.Build
		}
	}
	found, advice := map[spec.Address][]string{}, map[spec.Address][]string{}
	var uses []Use
	for _, in := range given.State.Instances.All() {
		if build := rewired[in.Address]; build != nil {
			in = build
		}
		uses = rules.usesOf(uses[:0], in)
		for _, u := range uses {
			on := u.Network.Address
			if !given.Owns(u.Holder) && !given.Owns(on) || out.Terminations[u.Holder] != nil {
				continue
			}
			if o := rules.Check(u); o == nil {
				warnAssignedVirtual(given, out, rules, u)
			} else if !isLeaving(out, rewired[o.holder], o.holder, u.IP) {
				found[on] = append(found[on],
					fmt.Sprintf("%s of %s is %s%s.", u.IP, given.Describe(u.Holder), o.Is, o.byWhom(given)))
				if !slices.Contains(advice[on], o.Advice) {
					advice[on] = append(advice[on], o.Advice)
				}
			}
		}
	}
	for i := range given.Spec.Networks {
		on := given.Spec.Networks[i].Address
		lines := phrase.Abridge(found[on], maxListed, "And %d more.")
		if len(lines) > 0 {
			out.Warn(plan.Message{Code: plan.CodeAddressTaken, Address: on, Detail: append(lines, advice[on]...),
				Summary: fmt.Sprintf("guests on %s keep addresses that new ones would be refused", on)})
		}
	}
}

// isLeaving reports whether the plan takes an IP address from its holder. rewired is the holder after its job, or nil.
func isLeaving(out *draft.Draft, rewired *state.Instance, holder spec.Address, ip string) bool {
	return out.Terminations[holder] != nil ||
		rewired != nil && !slices.ContainsFunc(rewired.NICs, func(n state.NIC) bool { return n.HasIP(ip) })
}

// byWhom returns a suffix for o.Is that names the holder of the address, or "".
func (o *Obstacle) byWhom(given *input.Given) string {
	if o.holder == "" {
		return ""
	}
	return ", by " + given.Describe(o.holder)
}
