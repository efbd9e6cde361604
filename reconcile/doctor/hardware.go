package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/compat"
	"github.com/novaplan/novaplan/reconcile/hypervisor/distro"
	"github.com/novaplan/novaplan/spec"
)

// checkGuestMachines reports guests whose machine type their host has dropped in an upgrade.
func (c *checker) checkGuestMachines() []planner.Check {
	stranded := map[spec.Address][]*state.Instance{}
	for _, in := range c.State.Instances.All() {
		inv := c.inventory(in.Host)
		if inv != nil && compat.MachineTypes(inv.Capabilities[compat.CapabilityMachineTypes]).Lacks(in.Machine) {
			stranded[in.Host] = append(stranded[in.Host], in)
		}
	}
	var checks []planner.Check
	for i := range c.Spec.Hosts {
		s := &c.Spec.Hosts[i]
		if all := stranded[s.Address]; len(all) > 0 {
			first := string(all[0].Address)
			checks = append(checks, newCheck(s, "machine type", planner.CheckFailed,
				fmt.Sprintf("%s can't start here again: QEMU no longer has %s",
					phrase.AndMore(first, len(all)-1), all[0].Machine),
				advise.Command("migrate %s", first)+"\n"+
					"if no host has the type, take a snapshot and create a new instance from it"))
		}
	}
	return checks
}

// checkHardware reports hosts that lack a device or firmware that an instance asks for.
func (c *checker) checkHardware() []planner.Check {
	properties := map[spec.Address]map[string]string{}
	for i := range c.Spec.Images {
		properties[c.Spec.Images[i].Address] = c.Spec.Images[i].Properties
	}
	flavors := map[spec.Address]*spec.Flavor{}
	for i := range c.Spec.Flavors {
		flavors[c.Spec.Flavors[i].Address] = &c.Spec.Flavors[i]
	}
	var wanted []compat.Hardware
	firstUser := map[compat.Hardware]spec.Address{}
	for i := range c.Spec.Instances {
		in := &c.Spec.Instances[i]
		hardware := compat.WantedHardware(in, flavors[in.Flavor], properties[c.Spec.SystemImage(in)], in.NICs)
		if firstUser[hardware] == "" {
			wanted, firstUser[hardware] = append(wanted, hardware), in.Address
		}
	}
	var checks []planner.Check
	for i := range c.Spec.Hosts {
		s := &c.Spec.Hosts[i]
		inv := c.inventory(s.Address)
		if inv == nil {
			continue
		}
		var reported []string
		for _, hardware := range wanted {
			missing := hardware.Missing(inv.Arch, compat.Capability(inv, s, compat.CapabilityUnsupported))
			if missing == "" || slices.Contains(reported, missing) {
				continue
			}
			reported = append(reported, missing)
			checks = append(checks, newCheck(s, "guest hardware", planner.CheckWarning,
				fmt.Sprintf("no %s, so %s can't run here", missing, firstUser[hardware]), c.hardwareFix(s, missing)))
		}
	}
	return checks
}

func (c *checker) hardwareFix(s *spec.Host, missing string) string {
	property, _, _ := strings.Cut(missing, "=")
	if property == "hw_firmware_type" || property == "os_secure_boot" {
		return c.advice(s).Install(distro.UEFI)
	}
	if property == spec.PropertyTPMVersion {
		return "install swtpm and swtpm-tools; libvirt reports them from version 8.0 on"
	}
	return "choose another " + property + ", or install QEMU's module for that device if the distribution has one"
}
