package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

func checkVirtualisation(s *spec.Host, info hypervisor.HostInfo) planner.Check {
	const name = "virtualisation"
	usable := strings.Join(info.VirtTypes, ", ")
	switch {
	case len(info.VirtTypes) == 0:
		return newCheck(s, name, planner.CheckFailed, "neither kvm nor qemu is usable",
			"apt-get install qemu-system-x86")
	case s.VirtType != "" && !slices.Contains(info.VirtTypes, s.VirtType):
		return newCheck(s, name, planner.CheckFailed, fmt.Sprintf("virt_type = %q, usable: %s", s.VirtType, usable),
			"virt-host-validate qemu")
	case !slices.Contains(info.VirtTypes, "kvm"):
		return newCheck(s, name, planner.CheckWarning, "no kvm: guests are emulated, slowly", "virt-host-validate qemu")
	}
	return newCheck(s, name, planner.CheckOK, usable, "")
}
