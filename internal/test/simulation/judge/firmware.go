package judge

import (
	"slices"
	"strings"
)

type firmwareID struct{ guest, part string }

// firmware is the past of one part of a guest's firmware.
type firmware struct {
	states []string
	host   string // on which the guest last had it
	seen   Time
	isLost bool // it was destroyed on that host, and not by novaplan
}

// judgeFirmware is the rule Continuity for firmware: a guest's state descends from its last, unless a consent since
// then says otherwise.
func (j *Judge) judgeFirmware(d *Domain) {
	if j.event.ByHand || j.event.IsDisaster {
		for id, f := range j.firmware {
			f.isLost = f.isLost || id.guest == d.UUID && f.host == d.Host && d.Firmware[id.part] == ""
		}
	}
	if !d.executes() {
		return
	}
	for part, state := range d.Firmware {
		if id := (firmwareID{d.UUID, part}); j.firmware[id] == nil {
			j.firmware[id] = &firmware{states: []string{state}}
		}
	}
	for id, f := range j.firmware {
		if id.guest != d.UUID {
			continue
		}
		part, state := id.part, d.Firmware[id.part]
		last, isAncestor := f.states[len(f.states)-1], func(old string) bool { return strings.HasPrefix(state, old) }
		if !isAncestor(last) && !f.isLost && !j.hasConsent(d.UUID, f.seen, Never, func(c *consent) bool {
			return slices.Contains(c.Resets, part) || slices.Contains(c.Rewinds, part) && slices.ContainsFunc(f.states, isAncestor)
		}) {
			j.failf(Continuity, "%s has the %s %q instead of %q, and no plan says so", d, part, state, last)
		}
		if state != last || f.host != d.Host {
			j.Counts[FirmwareStates]++
			f.states = append(f.states, state)
		}
		f.host, f.seen, f.isLost = d.Host, j.event.At, false
	}
}
