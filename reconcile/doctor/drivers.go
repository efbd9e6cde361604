package doctor

import (
	"context"
	"errors"
	"slices"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/distro"
	"github.com/novaplan/novaplan/spec"
)

// subdrivers lists the drivers that a host may lack, and the effect of each one's absence.
var subdrivers = []struct {
	name      hypervisor.Subdriver
	essential bool
	effect    string
}{
	{hypervisor.SubdriverSecret, true, "the host can't be claimed or used"},
	{hypervisor.SubdriverStorage, true, "no disk can be made or read"},
	{hypervisor.SubdriverNetwork, false, "guests can use only bridges"},
	{hypervisor.SubdriverNWFilter, false, "guests with port security can't start here"},
	{hypervisor.SubdriverInterface, false, "plans can't check the host's bridges"},
	{hypervisor.SubdriverNodeDev, false, "no PCI device can be passed through"},
}

// checkDrivers reports each driver of libvirt that doesn't answer, and whether the host has the essential ones.
func (c *checker) checkDrivers(
	ctx context.Context, s *spec.Host, h hypervisor.Facts,
) (checks []planner.Check, usable bool) {
	usable = true
	for _, d := range subdrivers {
		if err := hypervisor.CheckSubdriver(ctx, h, d.name); hypervisor.FailedSubdriver(err) == d.name {
			checks = append(checks, c.describeDriver(s, err, c.statusWithout(s, d.name), d.effect))
			usable = usable && !d.essential
		}
	}
	return checks, usable
}

// statusWithout returns how much the absence of a driver matters to the spec.
func (c *checker) statusWithout(s *spec.Host, subdriver hypervisor.Subdriver) planner.CheckStatus {
	needed := true
	switch subdriver {
	case hypervisor.SubdriverNodeDev:
		if len(s.Hardware.DeviceSpecs) == 0 {
			return planner.CheckOK
		}
	case hypervisor.SubdriverInterface:
		needed = false
	case hypervisor.SubdriverNetwork:
		needed = slices.ContainsFunc(c.Spec.Networks, func(n spec.Network) bool { return n.LibvirtNetwork != "" })
	case hypervisor.SubdriverNWFilter:
		needed = slices.ContainsFunc(c.Spec.Instances, func(in spec.Instance) bool {
			return slices.ContainsFunc(in.NICs, func(n spec.NIC) bool { return n.PortSecurity != spec.PortSecurityOff })
		})
	}
	if needed {
		return planner.CheckFailed
	}
	return planner.CheckWarning
}

// describeDriver returns the check for err, which must wrap a hypervisor.SubdriverError.
func (c *checker) describeDriver(s *spec.Host, err error, status planner.CheckStatus, effect string) planner.Check {
	failure, _ := errors.AsType[*hypervisor.SubdriverError](err)
	driver, advice := distro.Driver(failure.Subdriver), c.advice(s)
	problem, fix := "its daemon keeps dropping connections ("+failure.Detail+")", advice.Restart(driver)
	if failure.Missing {
		problem, fix = "not installed or not started", advice.InstallDriver(driver)
	}
	if status == planner.CheckOK {
		fix = ""
	}
	return newCheck(s, string(driver)+" driver", status, problem+": "+effect, fix)
}
