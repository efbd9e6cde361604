package operation

import (
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func TestDetachFlags(t *testing.T) {
	type domain = hypervisor.Domain
	const on, off = hypervisor.PowerRunning, hypervisor.PowerOff
	ours, adopted, volume := &hypervisor.Stamp{}, &hypervisor.Stamp{Adopted: true}, []string{"volume"}
	with, without := &hypervisor.Hardware{Disks: volume}, &hypervisor.Hardware{}
	for name, c := range map[string]struct {
		domain              domain
		onOwnHost, onOthers string
	}{
		"foreign":               {domain{Power: on, Disks: volume}, " --live --config", " --live --config"},
		"foreign, until reboot": {domain{Power: on, Disks: volume, Next: without}, " --live", " --live"},
		"foreign, after reboot": {domain{Power: on, Next: with}, " --config", " --config"},
		"foreign and off":       {domain{Power: off, Disks: volume}, " --config", " --config"},
		"foreign, other disks":  {domain{Power: on, Disks: []string{"root"}}, "", ""},
		"adopted":               {domain{Power: on, Disks: volume, Stamp: adopted}, " --live --config", " --live --config"},
		"ours":                  {domain{Power: on, Disks: volume, Stamp: ours}, " --live", " --live"},
		"ours, after reboot":    {domain{Power: on, Next: with, Stamp: ours}, "", ""},
		"ours and off":          {domain{Power: off, Disks: volume, Stamp: ours}, " --config", ""},
	} {
		c.domain.Persistent = true
		own, others := detachFlags(c.domain, "volume", true), detachFlags(c.domain, "volume", false)
		if own != c.onOwnHost || others != c.onOthers {
			t.Errorf("%s: got %q and %q, want %q and %q", name, own, others, c.onOwnHost, c.onOthers)
		}
	}
}
