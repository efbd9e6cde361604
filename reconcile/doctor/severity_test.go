package doctor

import (
	"context"
	"slices"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// brokenDevices have good settings, and fail their checks.
type brokenDevices struct{ Devices }

func (brokenDevices) CheckSettings(context.Context, *spec.Host, state.FenceDevice) error { return nil }

func (brokenDevices) Check(context.Context, *spec.Host, string, state.FenceDevice) (state.FenceCheck, bool) {
	return state.FenceCheck{Problem: "wrong password"}, true
}

type namedHosts struct{ Hosts }

func (namedHosts) Name(_ state.State, host spec.Address) string { return host.Short() }

// TestDoctorAgreesWithStatus gives both the same fleet, with one fault on the first host.
func TestDoctorAgreesWithStatus(t *testing.T) {
	type host = observed.Host
	free := func(mib int64) func(*checker, *host) {
		return func(_ *checker, h *host) { h.Inventory.Pools[0].AvailableMiB = mib }
	}
	for name, tc := range map[string]struct {
		kind  attention.Kind
		fault func(*checker, *host)
	}{
		"full":    {attention.PoolFull, free(0)},
		"filling": {attention.PoolFilling, free(20)},
		"small, with a paused guest": {attention.PoolFull, func(c *checker, h *host) {
			free(20)(c, h)
			h.Domains[0].Power, h.Domains[0].PauseReason = observed.PowerPaused, observed.PausedByIOError
		}},
		"silent": {attention.HostSilent, func(_ *checker, h *host) { *h = host{} }},
		"unmounted": {attention.StorageMissing, func(_ *checker, h *host) {
			h.Idle = []observed.IdlePool{{Path: "/vms", Why: "empty"}}
		}},
		"misplaced": {attention.Frozen, func(c *checker, _ *host) {
			in, _ := c.State.Instances.Get("instance.db")
			in.Host = "host.kvm2"
		}},
		"fence device": {attention.FenceDevice, func(c *checker, _ *host) {
			h := &c.Spec.Hosts[0]
			h.Fence, c.Spec.Fencing.Enabled, c.Devices = &spec.Fence{Agent: "fence_ipmilan"}, true, brokenDevices{}
			c.State.Hosts = c.State.Hosts.With(string(h.Address), &state.Host{Address: h.Address,
				FenceChecks: []state.FenceCheck{{ID: c.State.FenceDevices(h)[0].ID, Problem: "wrong password"}}})
		}},
	} {
		c := newChecker(2)
		first, seen := &c.Spec.Hosts[0], &host{Reachable: true, Claimed: true, Revision: 1}
		seen.Inventory.Pools = []state.PoolInventory{{Path: "/vms", CapacityMiB: 1000, AvailableMiB: 500}}
		seen.Domains = []observed.Domain{
			{UUID: "u", Address: "instance.db", Power: observed.PowerRunning, Disks: []string{"/vms/db"}},
		}
		c.Observed = &observed.Fleet{Hosts: map[spec.Address]*host{first.Address: seen}}
		c.State.Instances = c.State.Instances.With("instance.db", &state.Instance{
			Address: "instance.db", UUID: "u", Host: first.Address, Phase: state.Active,
			Pool: state.NewPool(spec.Pool{Path: "/vms"}), Disks: []state.Disk{{Role: "root", Path: "/vms/db"}},
		})
		c.hosts, c.deviceProblems = namedHosts{}, map[string]string{}
		tc.fault(c, seen)
		c.State = c.State.Reindex()
		c.State.Desired, c.paused = state.NewDesired(c.Spec), attention.FindPausedPools(c.State, c.Observed)

		checks := slices.Concat(c.checkObserved(first), c.checkObservation(first), c.checkFenceDevices(t.Context(), 0))
		checks = append(checks, c.judgeSpace(first, "/vms", c.Observed.SpaceOf(seen, "/vms"), ""))
		checks = slices.DeleteFunc(checks, func(check planner.Check) bool {
			return check.Status == planner.CheckOK || check.Name == "guests" && tc.kind != attention.Frozen
		})
		items := attention.Find(attention.Input{State: c.State, Seen: c.Observed, IsFresh: true}).Items
		at := slices.IndexFunc(items, func(i *attention.Item) bool { return i.Kind == tc.kind })
		if at < 0 || len(checks) != 1 {
			t.Errorf("%s: status has %d items, number %d is the fault; doctor finds %+v", name, len(items), at, checks)
		} else if fails := items[at].Severity == "critical" || tc.kind == attention.FenceDevice; fails !=
			(checks[0].Status == planner.CheckFailed) {
			t.Errorf("%s: %s in status, and %s in doctor", name, items[at].Severity, checks[0].Status)
		}
	}
}
