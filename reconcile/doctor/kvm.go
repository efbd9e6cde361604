package doctor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/distro"
	"github.com/novaplan/novaplan/spec"
)

// checkVirtualisation checks that the host can run guests. A /dev/kvm that opens doesn't prove that, least of all in a
// virtual machine, so a test guest has to run with it.
func (c *checker) checkVirtualisation(
	ctx context.Context, s *spec.Host, h hypervisor.Facts, info hypervisor.HostInfo,
) planner.Check {
	const name, validate = "virtualisation", "virt-host-validate qemu"
	usable, hasKVM := strings.Join(info.VirtTypes, ", "), slices.Contains(info.VirtTypes, "kvm")
	switch {
	case s.VirtType == "kvm" && !hasKVM:
		return newCheck(s, name, planner.CheckFailed, `virt_type = "kvm", but libvirt offers no kvm`, validate)
	case len(info.VirtTypes) == 0:
		return newCheck(s, name, planner.CheckFailed, "neither kvm nor qemu is usable",
			distro.Of(info).Install(distro.Emulator))
	case s.VirtType == "qemu":
		return newCheck(s, name, planner.CheckOK, "qemu, as virt_type says: guests are emulated, slowly", "")
	case !hasKVM:
		return newCheck(s, name, planner.CheckWarning, "no kvm: guests are emulated, slowly",
			validate+"\nor accept that with virt_type = \"qemu\" in the host block")
	case c.isForeign(s):
		return newCheck(s, name, planner.CheckOK, usable+"; not tested on another cluster's host", "")
	}
	switch fault, err := h.ProbeKVM(ctx); {
	case errors.Is(err, hypervisor.ErrUnsupported):
	case err != nil:
		return c.unlessUnanswered(err,
			newCheck(s, name, planner.CheckWarning, fmt.Sprintf("kvm could not be tested: %v", err), validate))
	case fault != "":
		return newCheck(s, name, planner.CheckFailed, "kvm is there, but can't run guests: "+fault,
			validate+"; dmesg | grep -i kvm\n"+
				"if the host is a virtual machine, switch on nested virtualisation for it\n"+
				`or set virt_type = "qemu" in the host block: guests created from then on are emulated, slowly`)
	}
	return newCheck(s, name, planner.CheckOK, usable, "")
}

// checkLostWrites warns of settings that keep emulated guests running in a migration from a QEMU that can corrupt them.
func checkLostWrites(s *spec.Host, info hypervisor.HostInfo, m *spec.Migration) []planner.Check {
	if len(info.VirtTypes) == 0 || !hypervisor.LosesWrites(info.VirtTypes[0], info.HypervisorVersion) ||
		m.MaxDowntimeMs == 0 && (m.OnTimeout != spec.PostCopy || m.Encrypts(s, s)) {
		return nil
	}
	return []planner.Check{newCheck(s, "emulated migration", planner.CheckWarning,
		"QEMU before 9.0 can corrupt an emulated guest that runs while it is migrated",
		`remove max_downtime_ms and on_timeout = "post-copy" from the migration block: such guests are then paused`+
			"\nor upgrade QEMU, then stop and start the guests")}
}
