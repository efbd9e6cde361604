package state

import (
	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/spec"
)

// StepAutostarted is committed before a migration switches off the autostart of a guest.
const StepAutostarted = "had autostart"

// StartsWithHost reports whether an adopted guest is to be started once its host has booted.
func (in *Instance) StartsWithHost() bool {
	return in.Found != nil && !in.Found.MovedOff && (in.Autostart || in.Found.Autostart)
}

// HasAutostart reports whether libvirt may start the guest with its host, as far as the record knows.
func (in *Instance) HasAutostart() bool {
	if in.Found != nil {
		return in.AskedAutostart || in.Found.Autostart
	}
	return in.AskedAutostart || in.Autostart
}

// AsksAutostart reports whether the block of an instance has autostart.
func (st State) AsksAutostart(a spec.Address) bool {
	return st.Desired != nil && st.Desired.Index.Instances[a] != nil && st.Desired.Index.Instances[a].Autostart
}

// ControlsAutostart reports whether novaplan decides about a guest's autostart. That of an adopted guest is its
// owner's, until its block asks for it.
func (st State) ControlsAutostart(in *Instance) bool {
	return in.Found == nil || in.AskedAutostart || st.AsksAutostart(in.Address)
}

// WantsAutostart reports whether libvirt is to start a guest with its host, once no operation works on it.
func (st State) WantsAutostart(in *Instance) bool {
	if !st.AsksAutostart(in.Address) || in.Stopped || in.Stray || st.Site.KeepsOff() {
		return false
	}
	power := in.WantedPower(st.Desired.Index.Instances[in.Address])
	return power == spec.Running || power == "" || power == spec.Rescued
}

// MayAutostartTwice reports whether a guest's dead host could start it again when it returns. The guest must not be
// started elsewhere then.
func (st State) MayAutostartTwice(in *Instance) bool {
	if h, ok := st.Hosts.Get(string(in.Host)); ok && (h.NoAutostart || h.Gone) || mutant.IgnoreAutostart {
		return false
	}
	return in.HasAutostart() || st.AsksAutostart(in.Address)
}

// noteAskedAutostart sets AskedAutostart of an instance that an operation may just have brought.
func (t *transition) noteAskedAutostart(a spec.Address) {
	if in, ok := t.Instances.Get(string(a)); ok && !in.AskedAutostart && t.AsksAutostart(a) {
		next := *in
		next.AskedAutostart = true
		t.setInstance(&next)
	}
}

// withAutostart returns a guest with libvirt's autostart as it was seen, or nil if that is no news. That of an adopted
// guest is otherwise a part of Found.
func (st State) withAutostart(in *Instance, on bool) *Instance {
	next := *in
	switch {
	case in.AskedAutostart && (on || st.AsksAutostart(in.Address)):
		return nil
	case in.AskedAutostart:
		next.AskedAutostart = false
	case in.Found != nil || in.Autostart == on || st.Level < levelDrift:
		return nil
	}
	next.Autostart = on
	return &next
}

// RuleOutAutostart records an operator's word that a fenced host can't start its guests again.
type RuleOutAutostart struct {
	Host spec.Address `json:"host"`
	URI  string       `json:"uri"`
	By   string       `json:"by"`
}

func (t *transition) ruleOutAutostart(c *RuleOutAutostart) *Refusal {
	if refused := t.requireLevel(levelFailover); refused != nil {
		return refused
	}
	if refused := t.checkMachine(c.Host, c.URI); refused != nil {
		return refused
	}
	if t.HostMode(c.Host) != spec.ModeFenced {
		return refuse(WrongPhase, "%s is not fenced", c.Host)
	}
	h := t.hostCopy(c.Host)
	h.NoAutostart = true
	t.Hosts = t.Hosts.With(string(c.Host), h)
	t.addEvent(Event{Kind: "host", Address: c.Host, By: c.By,
		Message: c.By + " states that it can't start its guests again"})
	return nil
}

// expireNoAutostart ends an operator's word about each host that is no longer fenced.
func (t *transition) expireNoAutostart() {
	for address, h := range t.Hosts.All() {
		if h.NoAutostart && t.HostMode(h.Address) != spec.ModeFenced {
			next := *h
			next.NoAutostart = false
			t.Hosts = t.Hosts.With(address, &next)
		}
	}
}

// TakeOverAutostart notes in a copy of an adopted guest that op has moved it, and left libvirt's autostart off.
func (st State) TakeOverAutostart(op *Operation, in *Instance) {
	if in.Found == nil || st.Level < levelIdentity {
		return
	}
	in.Autostart = in.Autostart || op.hasStep(StepAutostarted) || op.Kind.FromDead() && in.Found.Autostart
	in.Found = new(*in.Found)
	in.Found.Autostart, in.Found.MovedOff = false, in.Autostart && op.Kind == Cold && !op.hasStep("was-on")
}

// noteStarted notes in a copy of an instance that it has been started.
func (in *Instance) noteStarted() {
	in.Stopped = false
	if in.Found != nil && in.Found.MovedOff {
		in.Found = new(*in.Found)
		in.Found.MovedOff = false
	}
}
