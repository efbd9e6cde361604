package planner

import (
	"fmt"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// wired returns a spec with a list of networks, one per bridge, and an instance on the network at each index in on.
func wired(bridges []int, on ...int) *spec.Spec {
	s := fleetSpec(1)
	s.Networks = nil
	for i, n := range bridges {
		s.Networks = append(s.Networks, spec.Network{
			Address: spec.Address("network.n").Index(i), Name: fmt.Sprint("n-", i), Bridge: fmt.Sprint("br", n),
			CIDR: fmt.Sprintf("10.%d.0.0/24", n),
		})
	}
	for i, n := range on {
		in := inst(fmt.Sprint("i", i), "small")
		in.NICs, in.TrashRetention = []spec.NIC{{Network: spec.Address("network.n").Index(n)}}, time.Hour
		s.Instances = append(s.Instances, in)
	}
	return s
}

// TestNetworksInAList: a NIC stays in its network when the network's index changes, also for instances that are
// restored later.
func TestNetworksInAList(t *testing.T) {
	first := wired([]int{10, 20}, 0, 1, 0)
	w := newTestFleet(t, first)
	for _, o := range w.obs.Hosts {
		o.Inventory.Bridges = []string{"br10", "br20", "br30", "br5"}
	}
	w.recordHost("host.h1")
	w.converge(first)
	last, _ := w.st.Instances.Get("instance.i2")
	with := *last
	with.Disks = []state.Disk{{Role: "root", Path: "/p/root.qcow2"}}
	w.st.Instances = w.st.Instances.With("instance.i2", &with)
	w.converge(edit(first, func(s *spec.Spec) {
		s.Instances = s.Instances[:2]
		s.Instances[1].State = spec.Shelved
	}))

	later := wired([]int{5, 10, 20}, 1, 2, 1)
	p := w.plan(edit(later, func(s *spec.Spec) {
		s.Instances = s.Instances[:2]
		s.Instances[1].State = spec.Shelved
	}), plan.Options{})
	if len(p.Changes) != 1 || !effectsOf(p).Empty() || len(p.Errors)+len(p.Warnings) > 0 {
		t.Errorf("one more network in front: %+v %+v %+v", p.Changes, p.Errors, p.Warnings)
	}
	w.converge(edit(later, func(s *spec.Spec) { s.Instances = s.Instances[:2] }))
	w.approve(later, plan.Options{Asks: []plan.Ask{{Action: plan.AskUndelete, Instance: "instance.i2"}}})
	w.run()
	w.checkConverged()
	for a, want := range map[string]spec.Address{
		"instance.i0": "network.n[1]", "instance.i1": "network.n[2]", "instance.i2": "network.n[1]",
	} {
		if in, _ := w.st.Instances.Get(a); in == nil || in.NICs[0].Network != want {
			t.Errorf("%s: %+v, want %s", a, in, want)
		}
	}

	// A reference by index means the network that now has that index, and the plan says so.
	w.plugIn("br10")
	p = w.plan(wired([]int{10, 20}, 1, 1, 0), plan.Options{})
	if len(p.Errors) > 0 || p.Changes[0].Address != "instance.i0" ||
		p.Changes[0].Attributes[0] != (plan.AttributeChange{Name: "nic0 bridge", Old: "br10", New: "br20"}) ||
		p.Changes[0].Reason.Code != plan.ReasonNetwork {
		t.Errorf("from br10 to br20: %+v %+v", p.Changes, p.Errors)
	}
	p = w.plan(wired([]int{5, 30, 20}, 1, 2, 1), plan.Options{})
	if len(p.Errors) > 0 || p.Changes[0].Address != "network.n[1]" ||
		p.Changes[0].Attributes[0] != (plan.AttributeChange{Name: "bridge", Old: "br10", New: "br30"}) {
		t.Errorf("another bridge in the same block: %+v %+v", p.Changes, p.Errors)
	}
}
