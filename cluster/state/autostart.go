package state

// StepAutostarted is committed before a migration switches off the autostart of a guest.
const StepAutostarted = "had autostart"

// StartsWithHost reports whether an adopted guest is to be started once its host has booted.
func (in *Instance) StartsWithHost() bool {
	return in.Found != nil && !in.Found.MovedOff && (in.Autostart || in.Found.Autostart)
}

// HasAutostart reports whether libvirt would start the guest with its host, as far as was last seen.
func (in *Instance) HasAutostart() bool {
	if in.Found != nil {
		return in.Found.Autostart
	}
	return in.Autostart
}

// withAutostart returns a guest that novaplan built with libvirt's autostart as it was seen, or nil if that is no news.
func (st State) withAutostart(in *Instance, on bool) *Instance {
	if in.Found != nil || in.Autostart == on || st.Level < LevelDrift {
		return nil
	}
	next := *in
	next.Autostart = on
	return &next
}

// TakeOverAutostart notes in a copy of an adopted guest that op has moved it, and left libvirt's autostart off.
func (st State) TakeOverAutostart(op *Operation, in *Instance) {
	if in.Found == nil || st.Level < LevelIdentity {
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
