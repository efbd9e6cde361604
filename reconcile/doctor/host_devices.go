package doctor

import (
	"context"
	"time"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// checkGivenDevices checks the USB devices, disks and folders that guests get of a host.
func (c *checker) checkGivenDevices(ctx context.Context, s *spec.Host) (checks []planner.Check) {
	h, _ := c.hosts.Connect(ctx, s) // The other checks report its error.
	host, can := hypervisor.As[hypervisor.DeviceChecker](h)
	if !can || c.isForeign(s) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, hypervisor.Allow(h, time.Minute))
	defer cancel()
	for i := range c.Spec.Instances {
		in := &c.Spec.Instances[i]
		if len(in.Devices) == 0 || !c.isHostOf(s, in) {
			continue
		}
		for _, d := range in.Devices {
			name := "device " + d.Name + " of " + string(in.Address)
			switch problem, err := host.CheckDevice(ctx, d); {
			case err != nil:
				checks = append(checks, c.unlessUnanswered(err, newCheck(s, name, planner.CheckWarning, err.Error(), "")))
			case problem.Cure != "":
				checks = append(checks, newCheck(s, name, planner.CheckFailed, problem.Why+". "+problem.Cure, ""))
			case problem.Why != "":
				checks = append(checks, newCheck(s, name, planner.CheckFailed, problem.Why, ""))
			default:
				checks = append(checks, newCheck(s, name, planner.CheckOK, d.Source(), ""))
			}
		}
	}
	return checks
}

// isHostOf reports whether a guest with devices is on a host, or will be.
func (c *checker) isHostOf(s *spec.Host, in *spec.Instance) bool {
	if have, ok := c.State.Instances.Get(string(in.Address)); ok {
		return have.Host == s.Address
	}
	return in.Host == s.Address || len(c.Spec.Hosts) == 1
}
