package planner

import (
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// TestTheFirstPoolIsForNewInstances adds pools to a fleet that had none.
func TestTheFirstPoolIsForNewInstances(t *testing.T) {
	s := fleetSpec(2, many("web", "small", 2)...)
	s.Pools, s.Volumes = nil, []spec.Volume{{Address: "volume.data", Name: "data", Size: 1024}}
	s.Instances[1].Attach = []spec.Attach{{Volume: "volume.data"}}
	w := newTestFleet(t, s)
	for a, o := range w.obs.Hosts {
		o.Inventory.Pools = []state.PoolInventory{
			{Path: state.DefaultPool, CapacityMiB: 1 << 20}, {Path: "/ssd", CapacityMiB: 1 << 20},
			{Path: "/hdd", CapacityMiB: 1 << 20},
		}
		w.recordHost(a)
	}
	w.converge(s)
	ssd := spec.Pool{Address: "pool.ssd", Name: "ssd", Type: spec.PoolDir, Path: "/ssd"}
	one := edit(s, func(s *spec.Spec) {
		s.Pools = []spec.Pool{ssd}
		s.Instances = append(s.Instances, inst("db", "small"))
	})
	if p := w.converge(one); p.Summary.Create != 1 || len(p.Errors) > 0 {
		t.Errorf("%+v", p.Changes)
	}
	for address, want := range map[string]string{
		"instance.web[0]": state.DefaultPool, "instance.web[1]": state.DefaultPool, "instance.db": "/ssd",
	} {
		if in, _ := w.st.Instances.Get(address); in.Pool.Dir() != want {
			t.Errorf("%s is in %s, want %s", address, in.Pool.Dir(), want)
		}
	}
	if c := CapacityOf(w.st, w.obs, ""); c.Pool != ssd.Path {
		t.Errorf("the room is counted in %s, which gets no new instance", c.Pool)
	}
	// Naming the pool moves the disks, if it has room.
	named := edit(one, func(s *spec.Spec) {
		s.Instances[0].Pool, s.Volumes = ssd.Address, []spec.Volume{
			{Address: "volume.data", Name: "data", Size: 1024, Pool: ssd.Address},
		}
	})
	p := w.plan(named, plan.Options{})
	if len(p.Errors) > 0 || len(p.Operations) != 2 || p.Operations[0].Action != state.MoveDisks ||
		p.Operations[1].Volume == nil || p.Summary.Interrupt > 0 {
		t.Errorf("%+v %+v", p.Changes, p.Errors)
	}
	p = w.plan(edit(named, func(s *spec.Spec) {
		s.Pools = append(slices.Clone(s.Pools), spec.Pool{Address: "pool.nvme", Type: spec.PoolDir, Path: "/nvme"})
		s.Instances[0].Pool, s.Instances[2].Pool = "pool.nvme", ssd.Address
		s.Volumes = []spec.Volume{{Address: "volume.data", Name: "data", Size: 1024, Pool: "pool.nvme"}}
	}), plan.Options{})
	if len(p.Errors) != 2 || p.Errors[0].Code != plan.CodeUnsupported || p.Errors[1].Code != plan.CodeVolume {
		t.Errorf("%+v", p.Errors)
	}
	// The messages suggest lines that keep the disks where they are.
	for _, m := range p.Errors {
		if text := strings.Join(m.Detail, "\n"); !strings.Contains(text, "pool \"libvirt\" {\n  path = \""+
			state.DefaultPool+"\"\n}") || !strings.HasSuffix(text, "\npool = pool.libvirt") {
			t.Errorf("%s", text)
		}
	}
	as := edit(named, func(s *spec.Spec) {
		s.Pools = append(slices.Clone(s.Pools),
			spec.Pool{Address: "pool.libvirt", Name: "libvirt", Type: spec.PoolDir, Path: state.DefaultPool})
		s.Instances[0].Pool, s.Instances[1].Pool, s.Instances[2].Pool = "pool.libvirt", "pool.libvirt", "pool.ssd"
		s.Volumes = []spec.Volume{{Address: "volume.data", Name: "data", Size: 1024, Pool: "pool.libvirt"}}
	})
	if p := w.plan(as, plan.Options{}); !effectsOf(p).Empty() || len(p.Errors) > 0 {
		t.Errorf("%+v %+v", p.Changes, p.Errors)
	}
	// They leave a draining host like others.
	w.converge(edit(one, func(s *spec.Spec) { s.Hosts[0].Mode = spec.ModeDrain }))
}

// TestPoolIsCalledShared: changing a pool's shared attribute moves no disk. The plan explains the effect on its
// instances and refuses impossible cases.
func TestPoolIsCalledShared(t *testing.T) {
	as := func(shared bool, instances ...spec.Instance) *spec.Spec {
		s := fleetSpec(2, instances...)
		s.Pools = []spec.Pool{{Address: "pool.p", Name: "p", Type: spec.PoolDir, Path: "/p", Shared: shared}}
		return s
	}
	for _, c := range []struct {
		shared bool // before the edit
		first  int64
		says   string
		blocks bool
	}{
		{false, 1 << 20, "pool.p is marked as shared now: every host must see its disks: instance.a", false},
		{true, 1 << 20, "pool.p is no longer marked as shared: its disks count as local: instance.a",
			false},
		{false, 1 << 19, "pool.p can't be shared: on h1 it has 524288 MiB, and on h2 it has 1048576 MiB", true},
	} {
		w := newTestFleet(t, as(c.shared, inst("a", "small")))
		for a, capacity := range map[spec.Address]int64{"host.h1": c.first, "host.h2": 1 << 20} {
			w.obs.Hosts[a].Inventory.Pools = []state.PoolInventory{
				{Path: "/p", CapacityMiB: capacity, AvailableMiB: capacity},
			}
			w.recordHost(a)
		}
		w.converge(as(c.shared, inst("a", "small")))
		p := w.plan(as(!c.shared, inst("a", "small")), plan.Options{})
		if got := messageText(append(p.Errors, p.Warnings...), plan.CodePoolShared); !strings.HasPrefix(got, c.says) ||
			(p.Blocked() != nil) != c.blocks {
			t.Errorf("%q, blocked %+v\nwant %q", got, p.Blocked(), c.says)
		}
		w.converge(as(c.shared))
		if p := w.plan(as(!c.shared), plan.Options{}); messageText(append(p.Errors, p.Warnings...), plan.CodePoolShared) != "" {
			t.Errorf("of an empty pool it says %+v %+v", p.Errors, p.Warnings)
		}
	}
}
