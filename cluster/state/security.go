package state

// Security is the traffic filter on the NICs of an instance.
type Security struct {
	// Closed lets only traffic pass that Rules allow. Otherwise all traffic passes that is not spoofed.
	Closed bool     `json:"closed,omitempty"`
	Rules  []string `json:"rules,omitempty"` // see spec.SecurityRule; sorted
	// Unsure is set while a change to this filter has started but not succeeded, so the host may have a different one.
	Unsure bool `json:"unsure,omitempty"`
	// MemberRules are the expansion of the rules that name a group; see Membership.
	MemberRules []string `json:"member_rules,omitempty"`
}

// Guards reports whether the instance's traffic filter applies to a NIC.
func (in *Instance) Guards(n NIC) bool { return in.Security != nil && !n.Open }

// Secured returns a copy of the instance with the traffic filter, NIC models and NIC slots of other.
func (in *Instance) Secured(other *Instance) *Instance {
	next := *in
	next.Security, next.NICs = other.Security, append([]NIC(nil), in.NICs...)
	for i := range next.NICs {
		for _, n := range other.NICs {
			if n.MAC == next.NICs[i].MAC {
				next.NICs[i].Open, next.NICs[i].Allowed, next.NICs[i].Model = n.Open, n.Allowed, n.Model
				next.NICs[i].Strict, next.NICs[i].Allow, next.NICs[i].Slot = n.Strict, n.Allow, n.Slot
			}
		}
	}
	return &next
}

// beginSecurity records a new traffic filter before the host has it, so that any definition of the domain in the
// meantime uses it.
func (t *transition) beginSecurity(op *Operation) {
	old, ok := t.Instances.Get(string(op.Instance))
	if !ok || op.Build == nil || op.Build.Security == nil {
		return
	}
	in := old.Secured(op.Build)
	for i := range in.NICs {
		in.NICs[i].Slot = old.NICs[i].Slot // A slot that the host refuses must not keep the guest from starting.
		if t.Level < levelContent {        // as older members record it
			in.NICs[i].Model = old.NICs[i].Model
		}
	}
	unsure := *in.Security
	unsure.Unsure = true
	in.Security = &unsure
	t.setInstance(in)
}
