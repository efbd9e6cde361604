package state

import "github.com/novaplan/novaplan/spec"

// IsNewBoot reports whether the ID of a host's boot, which may be "", is to be recorded. h may be nil.
func (st State) IsNewBoot(h *Host, boot string) bool {
	return st.Level >= levelFailover && boot != "" && h != nil && h.Boot != boot
}

// noteBoot stores a copy of a host with a new boot, and tells of its reboot if an earlier one is known.
func (t *transition) noteBoot(h *Host, boot string) {
	if h.Boot != "" {
		e := Event{Kind: "host", Address: h.Address, Message: "it has rebooted", Routine: Notable}
		if !t.mayReboot(h) {
			e.Message, e.Outcome = "it has rebooted, although it was in service", OutcomeRebooted
		}
		t.addEvent(e)
	}
	h.Boot = boot
	t.Hosts = t.Hosts.With(string(h.Address), h)
}

// mayReboot reports whether a host's reboot is no news: it was planned or part of fencing, or may be long ago.
func (st State) mayReboot(h *Host) bool {
	block := st.Desired.host(h.Address)
	return block == nil || h.Unread || st.Site != nil || st.MayBeOff(block) ||
		st.ModeOf(block) == spec.ModeFenced || st.FencingOf(block).Stage == HostReturning
}

// forgetBoot follows planned work, whose reboot may be noticed only after the host is back in service.
func (t *transition) forgetBoot(address spec.Address) {
	if h, ok := t.Hosts.Get(string(address)); ok && h.Boot != "" {
		h = t.hostCopy(address)
		h.Boot = ""
		t.Hosts = t.Hosts.With(string(address), h)
	}
}
