package attention

import (
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/planner/observed"
)

// addImpairments lists a guest that libvirt has as running, and that is of no use all the same. Unlike drift, that is
// judged during a backup too.
func (f *finder) addImpairments(in *state.Instance) {
	for _, d := range f.active[in.UUID] {
		if d.host.Address != in.Host {
			continue
		}
		if d.Hangs() && f.shouldRun(in.Address) {
			f.add(keyOf(GuestDown, in.Address, ""), "it should run, but its QEMU doesn't answer",
				"unless its storage hangs, "+advise.Command("reboot %s -hard", in.Address)+" starts it anew")
		}
		if len(d.Unplugged) > 0 && drift.PolicyFor(f.State, drift.Network, in.Address) != state.DriftIgnore {
			f.addUnplugged(in, d.Domain)
		}
	}
}

func (f *finder) addUnplugged(in *state.Instance, d *observed.Domain) {
	var macs, commands []string
	for _, tap := range d.Unplugged {
		macs = append(macs, tap.MAC)
		isUntagged := slices.ContainsFunc(in.NICs, func(n state.NIC) bool {
			return strings.EqualFold(n.MAC, tap.MAC) && n.Tag() == 0
		})
		if tap.Bridge != "" && isUntagged && in.Address.Tenant() == "" { // Tenants don't see a host's devices.
			commands = append(commands, "ip link set "+advise.Quote(tap.Device)+" master "+advise.Quote(tap.Bridge))
		}
	}
	remedy := "once `novaplan doctor` finds the host's networks in order, " +
		advise.Command("reboot %s", in.Address) + " plugs it in again"
	if len(commands) == len(macs) {
		remedy += ", and so does this on the host, without a reboot: `" + strings.Join(commands, " && ") + "`"
	}
	f.add(keyOf(Unplugged, in.Address, ""), "it runs, but is cut off from the network at "+strings.Join(macs, ", ")+
		", as happens when a bridge or device of its host is deleted, even if that is made again", remedy)
}
