package state

// Security is what may pass the NICs of an instance.
type Security struct {
	// Closed: only what Rules allow passes. Else everything does that isn't forged.
	Closed bool     `json:"closed,omitempty"`
	Rules  []string `json:"rules,omitempty"` // see spec.SecurityRule; sorted
	// Unsure: a change to this was begun and hasn't ended well, so its host may have another one.
	Unsure bool `json:"unsure,omitempty"`
}

// Guards reports whether a NIC of the instance is guarded.
func (in *Instance) Guards(n NIC) bool { return in.Security != nil && !n.Open }

// Secured returns the instance with what may pass the NICs of other, and with their models.
func (in *Instance) Secured(other *Instance) *Instance {
	next := *in
	next.Security, next.NICs = other.Security, append([]NIC(nil), in.NICs...)
	for i := range next.NICs {
		for _, n := range other.NICs {
			if n.MAC == next.NICs[i].MAC {
				next.NICs[i].Open, next.NICs[i].Allowed, next.NICs[i].Model = n.Open, n.Allowed, n.Model
			}
		}
	}
	return &next
}

// beginSecurity records what may pass an instance's NICs before its host has it, so that whatever defines the guest
// meanwhile defines it so.
func (t *transition) beginSecurity(op *Operation) {
	old, ok := t.Instances.Get(string(op.Instance))
	if !ok || op.Build == nil || op.Build.Security == nil {
		return
	}
	in := old.Secured(op.Build)
	for i := range in.NICs {
		if t.Level < LevelContent { // as older members record it
			in.NICs[i].Model = old.NICs[i].Model
		}
	}
	unsure := *in.Security
	unsure.Unsure = true
	in.Security = &unsure
	t.setInstance(in)
}
