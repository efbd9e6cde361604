package export_test

import (
	"fmt"
	"io"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

func (f *fleet) folder(text string) *spec.Spec {
	return f.load([]wire.ExportFile{{Path: "main.np.hcl", Content: []byte(text)}})
}

func (f *fleet) view(project string) *cloud.View {
	f.made++
	v, err := (&cloud.Cloud{Record: f.rec, Controller: f.ctl}).View(
		auth.Caller{Kind: auth.Local, Role: state.Admin}, project, fmt.Sprint("client-", f.made))
	f.must(err)
	return v
}

// network makes a network, always with the same subnet, and checks its VLAN.
func (f *fleet) network(project string, vlan int) cloud.Network {
	f.t.Helper()
	v, ip := f.view(project), netip.MustParseAddr
	ids, err := v.CreateNetworks(f.t.Context(), []cloud.NewNetwork{{}})
	f.must(err)
	s := cloud.Subnet{
		Network: cloud.Network{ID: ids[0]}, CIDR: netip.MustParsePrefix("10.7.0.0/24"), Gateway: ip("10.7.0.254"),
		Pools:  []cloud.IPRange{{Start: ip("10.7.0.50"), End: ip("10.7.0.60")}},
		Routes: []spec.StaticRoute{{To: "10.8.0.0/16", Via: "10.7.1.9"}},
	}
	s.DNS = []string{"10.7.0.33"}
	_, err = v.CreateSubnets(f.t.Context(), []cloud.Subnet{s})
	f.must(err)
	n, _ := v.Networks().Find("", ids[0])
	if n.Block.SegmentationID != vlan {
		f.t.Fatalf("%s got VLAN %d, want %d", project, n.Block.SegmentationID, vlan)
	}
	return n
}

func (f *fleet) launch(n cloud.Network) *cloud.Server {
	v := f.view(n.Address.Tenant())
	made, err := v.Launch(f.t.Context(), cloud.Launch{
		Name: "vm", Flavor: v.IDOf(tiny), Image: v.IDOf(debian), NICs: []spec.NIC{{Network: n.Address}},
	})
	f.must(err)
	f.rest()
	v.Refresh()
	return v.ServerAt(made[0].Address)
}

// wantTags checks the VLANs of a server's domain.
func (f *fleet) wantTags(s *cloud.Server, want string) {
	f.t.Helper()
	in, ok := f.rec.State().Instances.Get(string(s.Address))
	if !ok {
		f.t.Fatalf("%s doesn't exist", s.Address)
	}
	domain, err := f.world.OpenDirect(f.rec.State().Desired.Index.Hosts[in.Host].Name).InspectDomain(f.t.Context(), s.ID)
	var tags []int
	for _, n := range domain.NICs {
		tags = append(tags, n.VLAN)
	}
	if f.must(err); fmt.Sprint(tags) != want || len(tags) > 0 && in.Host != `host.kvm["b"]` {
		f.t.Errorf("%s has the tags %v on %s, want %s where libvirt sets them", s.Address, tags, in.Host, want)
	}
}

func (f *fleet) wantRefusal(want string, s *spec.Spec) {
	f.t.Helper()
	p, _, err := f.ctl.Plan(f.t.Context(), s, plan.Options{})
	if f.must(err); p.Blocked() == nil || !strings.Contains(fmt.Sprint(p.Errors), want) {
		f.t.Errorf("want %q, got %+v", want, p.Errors)
	}
}

func segment(label string, vlan int) string {
	return fmt.Sprintf("network %q {\nphysical_network = \"trunk\"\nsegmentation_id = %d\n}\n", label, vlan)
}

func TestAVLANHasOneOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const data = "novaplan { stack = \"data\" }\n"
		f := newFleet(t)
		f.apply(f.folder(data + segment("a", 100)))
		shop, lab := f.network("shop", 101), f.network("lab", 102)
		web, db := f.launch(shop), f.launch(lab)
		f.wantTags(web, "[101]")
		f.wantTags(db, "[102]")
		drive, err := reconcile.Images{Images: &disk.Images{}}.ConfigDrive(
			f.rec.State().Desired, db.Have, db.Block().ConfigDrive, disk.Server{})
		f.must(err)
		content, _ := io.ReadAll(drive)
		for _, want := range []string{"10.7.0.50", "10.7.0.254", "10.7.0.33", "10.8.0.0", "10.7.1.9"} {
			if !strings.Contains(string(content), want) {
				t.Errorf("the config drive lacks %s", want)
			}
		}

		f.wantRefusal("stack shop uses it", f.folder(data+segment("a", 101)))
		f.wantRefusal("network.a uses it", f.folder(data+segment("a", 100)+segment("b", 100)))
		f.wantRefusal("needs network_vlan_ranges", f.folder(data+segment("a", 99)))
		f.wantRefusal("stack lab uses it", f.folder(hostStack+"instance \"x\" {\nflavor = flavor[\"m1.tiny\"]\n"+
			"image = image.debian\nnic {\nnetwork = network.lan\nvlan = 102\n}\n}"))
		late := f.put("network", "decided before lab had its network")
		late.Block.Network = &spec.Network{Address: late.Address, PhysicalNetwork: "trunk", SegmentationID: 102}
		if err := f.commit(late); codeOf(err) != string(state.Stale) {
			t.Errorf("a taken VLAN: %v", err)
		}

		f.world.SetIgnoresShutdown("b", db.ID, true) // So it stays until time passes.
		f.must(f.view("lab").Delete(t.Context(), db.ID))
		f.must(f.view("lab").DeleteNetwork(t.Context(), lab.ID))
		f.network("third", 103) // The guest is still shutting down.
		f.rest()
		f.network("third", 102)
		f.must(f.view("lab").Restore(t.Context(), db.ID))
		f.rest()
		f.wantTags(db, "[]")

		_, read := f.handOver()
		read.Networks = []spec.Network{read.Networks[0]}
		read.Networks[0].SegmentationID = 109
		f.wantRefusal("can't change its segmentation_id", read)
	})
}

func TestGuestsHoldTheirVLANsAfterALostRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		f.launch(f.network("shop", 100))
		shelf := f.network("shop", 101)
		p := f.edit(f.launch(shelf).Address)
		p.Task, p.Block.Instance = state.TaskShelve, new(*p.Block.Instance)
		p.Block.Instance.State = spec.Shelved
		f.want(p)
		if err := f.view("shop").DeleteNetwork(t.Context(), shelf.ID); err == nil {
			t.Error("the network of a shelved server was deleted")
		}
		f.stop()
		f.start()
		f.must(f.ctl.Takeover(t.Context(), f.hosts(), nil, "test"))
		f.apply(f.hosts())
		f.network("lab", 102)
		if folder := f.export(); len(f.load(folder.Files).Networks) != 2 {
			t.Errorf("want two networks:\n%s", text(folder.Files))
		}
	})
}

// guestOn returns the block of an instance on a network.
func guestOn(network string) string {
	return "instance \"x\" {\nflavor = flavor[\"m1.tiny\"]\nimage = image.debian\nnic { network = " + network + " }\n}\n"
}

func TestTheFleetGetsASharedVLANBackAfterALostRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		hosts := hostStack + strings.Replace(segment("dmz", 300), "}", "vlan_filtering = true\n}", 1)
		f.apply(f.folder(hosts))
		data := "novaplan { stack = \"data\" }\n" + guestOn("network.dmz")
		f.apply(f.folder(data))
		before, _ := f.rec.State().Instances.Get("data/instance.x")
		f.stop()
		f.start()
		f.must(f.ctl.Takeover(t.Context(), f.folder(hosts), nil, "test"))
		f.apply(f.folder(hosts))

		// The guest stays in the VLAN, another stack may join it, and no other network may have it.
		f.apply(f.folder(data))
		f.apply(f.folder("novaplan { stack = \"ci\" }\n" + guestOn("network.dmz")))
		st := f.rec.State()
		for _, address := range []string{"data/instance.x", "ci/instance.x"} {
			in, ok := st.Instances.Get(address)
			if !ok || in.Address == before.Address && in.UUID != before.UUID {
				t.Fatalf("%s is missing or was replaced: %+v", address, in)
			}
			domain, err := f.world.OpenDirect(st.Desired.Index.Hosts[in.Host].Name).InspectDomain(t.Context(), in.UUID)
			if f.must(err); len(domain.NICs) != 1 || domain.NICs[0].VLAN != 300 {
				t.Errorf("%s has the NICs %+v, want one in VLAN 300", address, domain.NICs)
			}
		}
		f.wantRefusal("uses it", f.folder(hosts+segment("second", 300)))
	})
}

func TestNoGuestJoinsAVLANInWhichATakeoverFindsAnotherStack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		f.launch(f.network("shop", 100))
		f.stop()
		host := f.hosts().Hosts[1].Name
		f.world.SetCondition(host, sim.Down)
		f.start()
		t.Log(f.ctl.Takeover(t.Context(), f.hosts(), nil, "test"))
		f.apply(f.hosts())
		data := "novaplan { stack = \"data\" }\n" + segment("a", 100)
		f.apply(f.folder(data))
		f.world.SetCondition(host, sim.Up)
		time.Sleep(5 * time.Minute)
		f.must(f.ctl.Takeover(t.Context(), f.hosts(), nil, "test"))
		p, _, err := f.ctl.Plan(t.Context(), f.folder(data+guestOn("network.a")), plan.Options{})
		if f.must(err); !strings.Contains(fmt.Sprint(p.Errors), "another stack is in its VLAN") {
			t.Errorf("the plan has the errors %+v", p.Errors)
		}
	})
}
