package planner

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// rack returns a fleet whose hosts are a list of these names, with a guest pinned to each that has one.
func rack(w *testFleet, names, guests []string) *spec.Spec {
	s := fleetSpec(0)
	s.Pools[0].Shared = false
	seen := map[spec.Address]*observed.Host{}
	for i, name := range names {
		s.Hosts = append(s.Hosts, spec.Host{
			Address: spec.Address("host.kvm").Index(i), Name: name, Mode: spec.ModeActive, URI: "sim://" + name,
		})
		if w != nil {
			seen[s.Hosts[i].Address] = w.machine(name)
		}
	}
	for _, guest := range guests {
		s.Instances = append(s.Instances, inst(guest, "small"))
	}
	if w != nil {
		for _, h := range w.st.HostsAs(s).Desired.Spec.Hosts { // like a controller, also observe hosts that are leaving
			if seen[h.Address] == nil {
				seen[h.Address] = w.machine(h.Name)
			}
		}
		w.obs.Hosts = seen
	}
	return s
}

// machine returns the observation of the named host.
func (w *testFleet) machine(name string) *observed.Host {
	for _, o := range w.obs.Hosts {
		if o.Inventory.UUID == name {
			return o
		}
	}
	inv := state.Inventory{
		UUID: name, VCPUs: 8, MemoryMiB: 16384, Arch: "x86_64", VirtTypes: []string{"kvm"}, Bridges: []string{"br0"},
		Pools: []state.PoolInventory{{Path: "/p", CapacityMiB: 1 << 30, AvailableMiB: 1 << 30}},
	}
	return &observed.Host{Reachable: true, LastSeen: testTime, Inventory: inv}
}

// TestHostLeavesTheMiddle: hosts are identified by machine, so editing the list moves no guest, and the removed host is
// released.
func TestHostLeavesTheMiddle(t *testing.T) {
	first := rack(nil, []string{"kvm1", "kvm2", "kvm3"}, []string{"a", "b"})
	first.Instances[0].Host, first.Instances[1].Host = "host.kvm[0]", "host.kvm[2]"
	w := newTestFleet(t, fleetSpec(0))
	w.st.Desired = state.NewDesired(fleetSpec(0))
	for i := range first.Hosts {
		h := &first.Hosts[i]
		w.obs.Hosts[h.Address] = w.machine(h.Name)
		w.recordHost(h.Address)
	}
	w.converge(first)

	// With a guest on it, it can't leave.
	s := rack(w, []string{"kvm2", "kvm3"}, []string{"a", "b"})
	if p := w.plan(s, plan.Options{}); p.Blocked() == nil || p.Blocked().Code != plan.CodeHostHoldsGuests {
		t.Fatalf("kvm1 left with its guest: %+v", p)
	}

	s = rack(w, []string{"kvm1", "kvm3"}, []string{"a", "b"})
	p := w.converge(s)
	if len(p.Operations) != 1 || p.Operations[0].Action != state.Unclaim || p.Operations[0].From != `host.kvm["kvm2"]` {
		t.Errorf("%+v", p.Changes)
	}
	if a, b := w.at("instance.a"), w.at("instance.b"); a != "host.kvm[0]" || b != "host.kvm[1]" {
		t.Errorf("a is on %s and b on %s", a, b)
	}

	// It returns at another index, along with a new host.
	gone := w.obs.Hosts[`host.kvm["kvm2"]`]
	gone.Claimed, gone.Inventory.Owner = false, ""
	s = rack(w, []string{"kvm0", "kvm1", "kvm2", "kvm3"}, []string{"a", "b"})
	if p = w.converge(s); len(p.Operations) != 2 || w.at("instance.b") != "host.kvm[3]" {
		t.Errorf("%+v, b is on %s", p.Changes, w.at("instance.b"))
	}
}

// TestHostsWait: running operations refer to hosts by their old addresses, so renumbering must wait.
func TestHostsWait(t *testing.T) {
	first := rack(nil, []string{"kvm1", "kvm2"}, []string{"a"})
	w := newTestFleet(t, fleetSpec(0))
	for i := range first.Hosts {
		w.obs.Hosts[first.Hosts[i].Address] = w.machine(first.Hosts[i].Name)
		w.recordHost(first.Hosts[i].Address)
	}
	w.converge(first)
	p := w.approve(first, plan.Options{Asks: []plan.Ask{{Action: plan.AskReboot, Instance: "instance.a"}}})
	if r := w.start(p.Operations[0].ID); r != nil {
		t.Fatal(r)
	}
	s := rack(nil, []string{"kvm0", "kvm1", "kvm2"}, []string{"a"})
	if m := w.plan(s, plan.Options{}).Blocked(); m == nil || m.Code != plan.CodeListShifted {
		t.Errorf("%+v", m)
	}
	w.finish(p.Operations[0].ID)
	w.converge(rack(w, []string{"kvm0", "kvm1", "kvm2"}, []string{"a"}))
}
