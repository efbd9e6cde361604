package doctor

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/distro"
	"github.com/novaplan/novaplan/spec"
)

// Devices reads fence devices, and switches nothing; see package fencing.
type Devices interface {
	CheckSettings(ctx context.Context, h *spec.Host, d state.FenceDevice) error
	ReadPower(ctx context.Context, h *spec.Host, d state.FenceDevice) error
	Check(ctx context.Context, h *spec.Host, leases string, d state.FenceDevice) (check state.FenceCheck, ok bool)
}

const installAgents = "on every controller, with Debian or Ubuntu: apt-get install fence-agents ipmitool\n" +
	"with RHEL or Fedora: dnf install fence-agents-all ipmitool\n" +
	"if they are installed, compare the agent's name with: ls /usr/sbin/fence_*"

// checkFenceDevices reads the switches and the lease of host i.
func (c *checker) checkFenceDevices(ctx context.Context, i int) (checks []planner.Check) {
	if c.Devices == nil {
		return nil
	}
	h, leases := &c.Spec.Hosts[i], c.Spec.Fencing.Leases
	// The lease among these is that of the record, not of the spec.
	for _, d := range slices.DeleteFunc(c.State.FenceDevices(h), state.FenceDevice.IsLease) {
		check := c.checkSwitch(ctx, h, d)
		c.noteReading(d, check)
		check.Detail = d.Name + ": " + check.Detail
		checks = append(checks, check)
	}
	if leases != "" && !c.isForeign(h) {
		checks = append(checks, c.readDevice(ctx, h, state.FenceDevice{},
			newCheck(h, "lease", planner.CheckOK, "its guests can't outlive its lease in "+leases, ""),
			c.adviseLeases(i)))
		if recorded := c.State.FenceDevices(h); leases == c.State.Whole().Fencing.Leases {
			c.noteReading(recorded[len(recorded)-1], checks[len(checks)-1])
		}
	}
	for i := range checks {
		if checks[i].Status == planner.CheckFailed {
			checks[i].Status = c.statusOfFenceFault()
		}
	}
	return checks
}

// statusOfFenceFault returns the status of a device that doesn't work. It is a warning until fencing is enabled.
func (c *checker) statusOfFenceFault() planner.CheckStatus {
	if !c.Spec.Fencing.Enabled {
		return planner.CheckWarning
	}
	return statusOf(attention.FenceDevice)
}

// adviseLeases returns the set-up of host i for leases.
func (c *checker) adviseLeases(i int) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return "unless it is set up, run this there, with the storage in /etc/fstab and a host_id of its own:\n" +
		distro.Of(c.infos[c.Spec.Hosts[i].Address]).SetUpLeases(c.Spec.Fencing.Leases, c.suggestHostID(i)) +
		"\nthen reboot it; from then on it kills ALL its guests when that storage is away for a minute"
}

// suggestHostID returns the host_id that host i had at its last check, or else one that no other host had or gets.
func (c *checker) suggestHostID(i int) int {
	ids := make([]int, len(c.Spec.Hosts))
	for n := range ids {
		if recorded, ok := c.State.Hosts.Get(string(c.Spec.Hosts[n].Address)); ok {
			for _, check := range recorded.FenceChecks {
				_, _ = fmt.Sscanf(check.Lease, "%d", &ids[n]) // A switch has none.
			}
		}
	}
	for free := 1; ids[i] == 0; free++ {
		if !slices.Contains(ids, free) {
			ids[slices.Index(ids, 0)] = free
		}
	}
	return ids[i]
}

func (c *checker) checkSwitch(ctx context.Context, h *spec.Host, d state.FenceDevice) planner.Check {
	const name = "fence device"
	fix := fmt.Sprintf("check the device, and the fence block of the host at %s:%d", h.Source.File, h.Source.Line)
	switch err := c.Devices.CheckSettings(ctx, h, d); {
	case errors.Is(err, hypervisor.ErrNoAgent):
		return newCheck(h, name, planner.CheckFailed, err.Error(), installAgents)
	case err != nil:
		return newCheck(h, name, planner.CheckFailed, err.Error(), fix)
	}
	d.FenceCheck = state.FenceCheck{}
	return c.readDevice(ctx, h, d, newCheck(h, name, planner.CheckOK, "it reports that the power is on", ""), fix)
}

// readDevice returns passed if the device works.
func (c *checker) readDevice(
	ctx context.Context, h *spec.Host, d state.FenceDevice, passed planner.Check, fix string,
) planner.Check {
	var read state.FenceCheck
	c.mu.Lock()
	_, answers := c.infos[h.Address]
	c.mu.Unlock()
	if answers {
		read, answers = c.Devices.Check(ctx, h, c.Spec.Fencing.Leases, d)
	}
	switch {
	case !answers:
		return newCheck(h, passed.Name, planner.CheckWarning, "not checked, because the host doesn't answer", "")
	case read.Problem != "":
		return newCheck(h, passed.Name, planner.CheckFailed, read.Problem, fix)
	}
	return passed
}
