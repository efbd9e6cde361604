package status

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// statusWithDomains is the status of one instance that the record has on kvm1, with what domains were seen of it.
func statusWithDomains(on map[spec.Address]observed.Power) *wire.Status {
	in := &state.Instance{Address: "instance.web", UUID: "u", Host: "host.kvm1", Phase: state.Active,
		NICs: []state.NIC{{Name: "nic0", MAC: "52:54:00:00:00:01", IP: "10.0.0.5"}}}
	st := state.State{ClusterID: "c"}
	st.Instances = st.Instances.With("instance.web", in)
	desired := &spec.Spec{Instances: []spec.Instance{{Address: "instance.web", State: spec.Running}}}
	seen := &observed.Fleet{Hosts: map[spec.Address]*observed.Host{}}
	for _, name := range []string{"kvm1", "kvm2"} {
		address := spec.NewAddress("host", name)
		desired.Hosts = append(desired.Hosts, spec.Host{Address: address, Name: name, Mode: spec.ModeActive})
		seen.Hosts[address] = &observed.Host{Reachable: true}
		if power, there := on[address]; there {
			seen.Hosts[address].Domains = []observed.Domain{
				{UUID: "u", Power: power, Cluster: "c", Address: "instance.web"},
			}
		}
	}
	return Build(st, desired, seen, Options{})
}

// TestStatusTellsWhereAGuestRuns, whatever the record says.
func TestStatusTellsWhereAGuestRuns(t *testing.T) {
	const run, off = observed.PowerRunning, observed.PowerOff
	for name, c := range map[string]struct {
		on                map[spec.Address]observed.Power
		host, state, note string
	}{
		"as recorded": {map[spec.Address]observed.Power{"host.kvm1": run}, "kvm1", "running", ""},
		"as recorded, an old copy": {map[spec.Address]observed.Power{"host.kvm1": run, "host.kvm2": off},
			"kvm1", "running", ""},
		"migrated by hand": {map[spec.Address]observed.Power{"host.kvm2": run}, "kvm2", "running", "novaplan resolve"},
		"and its definition is left": {map[spec.Address]observed.Power{"host.kvm1": off, "host.kvm2": run},
			"kvm2", "running", "recorded on kvm1"},
		"twice": {map[spec.Address]observed.Power{"host.kvm1": run, "host.kvm2": run},
			"kvm1", "running", "it runs on kvm1 and on kvm2 at once"},
		"off elsewhere": {map[spec.Address]observed.Power{"host.kvm2": off}, "kvm1", "stopped", ""},
	} {
		t.Run(name, func(t *testing.T) {
			for range 20 { // whatever the order in which hosts are looked through
				in := statusWithDomains(c.on).Instances[0]
				if in.HostName != c.host || in.State != c.state || !strings.Contains(in.Note, c.note) ||
					c.note == "" && in.Note != "" {
					t.Fatalf("%s on %s: %q; want %s on %s: %q", in.State, in.HostName, in.Note, c.state, c.host, c.note)
				}
			}
		})
	}
}

func TestExternalSnapshotShowsAsFrozen(t *testing.T) {
	const root = "/p/np-u-root-2.qcow2"
	var st state.State
	st.Instances = st.Instances.With("instance.web", &state.Instance{Address: "instance.web", UUID: "u",
		Host: "host.kvm1", Phase: state.Active, Generation: 2, Disks: []state.Disk{{Role: "root", Path: root}}})
	desired := &spec.Spec{Instances: []spec.Instance{{Address: "instance.web", State: spec.Running}}}
	for name, c := range map[string]struct {
		disk       string
		generation uint64
		frozen     bool
	}{
		"as recorded":           {root, 2, false},
		"on an overlay":         {"/p/np-u-root-2.pre", 2, true},
		"seen before a rebuild": {"/p/np-u-root.qcow2", 1, false},
	} {
		seen := &observed.Fleet{Hosts: map[spec.Address]*observed.Host{"host.kvm1": {
			Reachable: true, Domains: []observed.Domain{
				{UUID: "u", Power: observed.PowerRunning, Disks: []string{c.disk}, Generation: c.generation},
			},
		}}}
		in := Build(st, desired, seen, Options{}).Instances[0]
		if in.State != "running" || strings.HasPrefix(in.Note, "frozen: ") != c.frozen {
			t.Errorf("%s: %s, %q", name, in.State, in.Note)
		}
	}
}

// TestOneMachineUnderTwoNames: a host block that has another name in the files is still the host where the guest runs.
func TestOneMachineUnderTwoNames(t *testing.T) {
	domains := []observed.Domain{{UUID: "u", Power: observed.PowerRunning, Cluster: "c", Address: "instance.web"}}
	in := &state.Instance{Address: "instance.web", UUID: "u", Host: "host.kvm1", Phase: state.Active}
	var st state.State
	st.Instances = st.Instances.With("instance.web", in)
	seen := &observed.Fleet{Hosts: map[spec.Address]*observed.Host{}}
	for _, a := range []spec.Address{"host.kvm1", "host.node1"} {
		seen.Hosts[a] = &observed.Host{
			Reachable: true, Inventory: state.Inventory{UUID: "one"}, Domains: domains,
		}
	}
	desired := &spec.Spec{
		Hosts:     []spec.Host{{Address: "host.node1", Name: "node1"}},
		Instances: []spec.Instance{{Address: "instance.web", State: spec.Running}},
	}
	for range 20 {
		if out := Build(st, desired, seen, Options{}).Instances[0]; out.Note != "" || out.Host != "host.kvm1" {
			t.Fatalf("on %s: %q", out.Host, out.Note)
		}
	}
}

// TestGuestAddresses: of what a guest has, only what is on its instance's own NICs counts, and what others can reach
// first.
func TestGuestAddresses(t *testing.T) {
	mac := "52:54:00:00:00:01"
	said := func(mac string, ips ...string) (all []planner.GuestAddress) {
		for _, ip := range ips {
			all = append(all, planner.GuestAddress{MAC: mac, IP: netip.MustParseAddr(ip), From: "agent"})
		}
		return all
	}
	for name, c := range map[string]struct {
		told []planner.GuestAddress
		want string
	}{
		"nothing":              {nil, ""},
		"another one":          {said(mac, "fe80::1", "10.0.0.9"), "10.0.0.9"},
		"only its own link":    {said(mac, "fe80::1", "169.254.3.4"), "169.254.3.4 fe80::1"},
		"its containers, too":  {append(said("02:42:00:00:00:01", "172.17.0.1"), said(mac, "10.0.0.5")...), "10.0.0.5"},
		"its containers alone": {said("02:42:00:00:00:01", "172.17.0.1"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := statusWithDomains(nil)
			AddGuestAddresses(s, map[string][]planner.GuestAddress{"u": c.told})
			var got []string
			for _, a := range s.Instances[0].GuestAddresses {
				got = append(got, a.IP)
			}
			if strings.Join(got, " ") != c.want {
				t.Errorf("%v, want %s", got, c.want)
			}
		})
	}
}

// Each of Nova's guests has a folder, which is no further disk unless it is on another file system.
func TestFoldersOfOneFileSystemCountOnce(t *testing.T) {
	desired := &spec.Spec{
		Hosts: []spec.Host{{Address: "host.kvm1", Name: "kvm1"}},
		Pools: []spec.Pool{{Name: "images", Path: "/images"}, {Name: "twin", Path: "/twin"}},
	}
	seen := &observed.Fleet{Hosts: map[spec.Address]*observed.Host{"host.kvm1": {
		Reachable: true, Inventory: state.Inventory{Pools: []state.PoolInventory{
			{Path: "/a/nova/1", CapacityMiB: 1000, AvailableMiB: 900, WrittenMiB: 30, OtherMiB: 70},
			{Path: "/a/nova/2", CapacityMiB: 1000, AvailableMiB: 899, WrittenMiB: 20, OtherMiB: 81},
			{Path: "/b/nova/3", CapacityMiB: 1000, AvailableMiB: 500, WrittenMiB: 200, OtherMiB: 300},
			{Path: "/b/nova/4", CapacityMiB: 1000, AvailableMiB: 500, WrittenMiB: 300, OtherMiB: 200},
			{Path: "/images", CapacityMiB: 1000, AvailableMiB: 900, OtherMiB: 100},
			{Path: "/twin", CapacityMiB: 1000, AvailableMiB: 900, OtherMiB: 100},
		}},
	}}}
	h := Build(state.State{}, desired, seen, Options{}).Hosts[0]
	if h.Disk.Total != 3000 || h.Disk.Foreign != 150 || len(h.Pools) != 6 {
		t.Errorf("%+v in %d pools", h.Disk, len(h.Pools))
	}
}
