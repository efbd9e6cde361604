package planner

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/property"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/external"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// hardwareFlavor has extra specs that are written as "key=value key=value".
func hardwareFlavor(name string, vcpus int, ram spec.MiB, specs string) spec.Flavor {
	f := spec.Flavor{Address: spec.NewAddress("flavor", name), Name: name, VCPUs: vcpus, RAM: ram, Disk: 1024,
		ExtraSpecs: map[string]string{}}
	for pair := range strings.FieldsSeq(specs) {
		key, value, _ := strings.Cut(pair, "=")
		f.ExtraSpecs[key] = value
	}
	return f
}

const (
	pins         = "hw:cpu_policy=dedicated "
	pages        = "hw:mem_page_size=2MB "
	gpu          = "pci_passthrough:alias=gpu:1 "
	cellPagesMiB = 2048
)

// withHardware gives each host two cells, each with one shared CPU, three dedicated ones and huge pages, and one GPU.
func withHardware(t failer, s *spec.Spec) (*testFleet, *spec.Spec) {
	s = flavored(s, hardwareFlavor("pin1", 1, 1024, pins), hardwareFlavor("pin2", 2, 1024, pins),
		hardwareFlavor("pin3", 3, 1024, pins), hardwareFlavor("pin6", 6, 1024, pins+"hw:numa_nodes=2"),
		hardwareFlavor("huge", 1, 2048, pages), hardwareFlavor("gpu", 1, 1024, gpu),
		hardwareFlavor("wide", 3, 1024, ""),
		hardwareFlavor("fat", 1, 12288, ""), hardwareFlavor("odd", 1, 1024, "pci_passthrough:alias=none:1"))
	s.Scheduler.PCIAliases = []hardware.Alias{{Name: "gpu", Vendor: "10de", Product: "0001"}}
	topology := &hardware.Topology{Devices: []hardware.Device{
		{Address: "0000:01:00.0", Vendor: "10de", Product: "0001", Type: hardware.TypePCI, IOMMUGroup: 1},
	}}
	for id := range 2 {
		topology.Cells = append(topology.Cells, hardware.Cell{ID: id, Socket: id, MemoryMiB: 8192,
			Cores: []hardware.CPUSet{{4 * id}, {4*id + 1}, {4*id + 2}, {4*id + 3}},
			Pages: []hardware.PagePool{{SizeKiB: 4, Total: 6144 << 8}, {SizeKiB: 2048, Total: cellPagesMiB / 2}}})
	}
	w := newTestFleet(t, s)
	for i := range s.Hosts {
		h := &s.Hosts[i]
		h.Hardware = hardware.Config{SharedSet: hardware.CPUSet{0, 4}, DedicatedSet: hardware.CPUSet{1, 2, 3, 5, 6, 7},
			DeviceSpecs: []hardware.DeviceSpec{{Vendor: "10de"}}}
		w.obs.Hosts[h.Address].Inventory.Topology = topology
		w.recordHost(h.Address)
	}
	return w, s
}

// checkHardware checks, without the code under test, that no CPU, page or device is held twice.
func (w *testFleet) checkHardware() {
	owners, paged := map[string]spec.Address{}, map[string]map[spec.Address]int64{}
	hold := func(host, in spec.Address, a *hardware.Assignment) {
		if a == nil {
			return
		}
		take := func(thing any) {
			key := fmt.Sprint(host, " ", thing)
			if other := owners[key]; other != "" && other != in {
				w.t.Fatalf("%s and %s hold %s", other, in, key)
			}
			owners[key] = in
		}
		for _, d := range a.Devices {
			take(d.Address)
		}
		for k, c := range a.Cells {
			for _, cpu := range slices.Concat(c.Pins, c.Reserved) {
				take(cpu)
			}
			if key := fmt.Sprint(host, " ", c.HostCell); c.HugePageKiB != 0 {
				if paged[key] == nil {
					paged[key] = map[spec.Address]int64{}
				}
				paged[key][in] = max(paged[key][in], a.Needs.Cells[k].MemoryMiB)
			}
		}
	}
	for _, in := range w.st.Instances.All() {
		if size := in.Nominal(); size != size.WithNeeds(in.Assignment.Asked()) {
			w.t.Fatalf("%s has the size %+v and holds %v", in.Address, size, in.Assignment)
		}
		hold(in.Host, in.Address, in.Assignment)
		hold(in.Host, in.Address, in.KeptAssignment())
	}
	for _, op := range w.st.Running() {
		hold(cmp.Or(op.To, op.From), op.Instance, op.Assignment)
		hold(op.To, op.Instance, op.KeptAssignment)
	}
	for cell, byGuest := range paged {
		left := int64(cellPagesMiB)
		for _, mib := range byGuest {
			if left -= mib; left < 0 {
				w.t.Fatalf("the pages of %s are overcommitted: %v", cell, byGuest)
			}
		}
	}
}

// guests returns the instances g0, g1, ... for words such as "pin2" or "pin2@h1".
func guests(words string) (all []spec.Instance) {
	for k, word := range strings.Fields(words) {
		flavor, host, isPinned := strings.Cut(word, "@")
		in := inst(fmt.Sprint("g", k), flavor)
		in.Keypair = spec.NewAddress("keypair", in.Name)
		if isPinned {
			in.Host = spec.NewAddress("host", host)
		}
		if word != "-" {
			all = append(all, in)
		}
	}
	return all
}

// outline returns the operations on instances, with a "<" for each that one waits for, and then the messages.
func outline(p *plan.Plan) (operations, messages string) {
	var words []string
	for _, op := range p.Operations {
		if op.Instance != "" {
			words = append(words, strings.Repeat("<", len(op.After))+cmp.Or(string(op.Kind), string(op.Action)))
		}
	}
	for _, m := range slices.Concat(p.Errors, p.Warnings) {
		messages += fmt.Sprintln(m.Code, m.Summary, m.Detail)
	}
	for _, u := range p.Unplaced {
		messages += fmt.Sprintln(u.Reason.Message)
	}
	return strings.Join(words, " "), messages
}

func TestHardwarePlans(t *testing.T) {
	drain := func(s *spec.Spec) { s.Hosts[0].Mode = spec.ModeDrain }
	suspend := func(s *spec.Spec) { s.Instances[0].State = spec.Suspended }
	for _, c := range []struct {
		name                string
		hosts               int
		before, after       string
		change              func(*spec.Spec)
		operations, message string
	}{
		{"pinned vCPUs take no shared ones", 1, "", "pin6 small small",
			func(s *spec.Spec) { s.Scheduler.Ratios.CPU = 1 }, "create create create", ""},
		{"unpinned vCPUs take no dedicated ones", 1, "", "wide", nil, "", "1 short of vCPUs"},
		{"huge pages take no ordinary memory", 1, "fat", "fat huge huge", nil, "create create", ""},
		{"ordinary memory takes no huge pages", 1, "fat", "fat small", nil, "", "1 short of memory"},
		{"pages run out", 1, "huge huge", "huge huge huge", nil, "", "1 without room in NUMA cells"},
		{"devices run out, whatever the filters", 1, "gpu", "gpu gpu",
			func(s *spec.Spec) { s.Scheduler.Filters = []string{"ram"} }, "", "1 short of PCI devices"},
		{"an unknown alias", 1, "", "odd", nil, "", "can't have the hardware"},
		{"small guests leave room in the cells", 1, "", "pin1 pin1 pin2 pin2", nil, "create create create create", ""},
		{"the search finds hosts", 2, "", "pin3 pin3 pin6", nil, "create create create", ""},
		{"sums are a proof", 1, "", "pin6 pin1", nil, "create", "need 7 dedicated CPUs"},
		{"packing is no proof", 1, "", "pin2 pin2 pin2", nil, "create create", "there may be one"},
		{"an arrival waits for its CPUs", 1, "pin6", "- pin1", nil, "terminate <create", ""},
		{"a swap takes free CPUs", 2, "pin3@h1 pin3@h2", "pin3@h2 pin3@h1", nil, "live live", ""},
		{"a swap of full hosts hops", 3, "pin6@h1 pin6@h2", "pin6@h2 pin6@h1", nil, "live <live <<live", ""},
		{"a swap without a third host", 2, "pin6@h1 pin6@h2", "pin6@h2 pin6@h1", nil, "", plan.CodeNoOrder},
		{"a drain pins anew", 2, "pin3@h1 pin3@h2", "pin3 pin3", drain, "live", ""},
		{"a device holds up a drain", 2, "gpu@h1 small@h1", "gpu small", drain, "", "migrate -cold"},
		{"a resize moves a device cold", 2, "gpu@h1 pin6@h1", "pin1 pin6", nil, "cold <resize", ""},
		{"a resize reuses its own CPUs", 1, "pin3", "pin6", nil, "resize", ""},
		{"only the extra specs change", 1, "small pin1", "pin1 small", nil, "resize resize", ""},
		{"a resize without room", 1, "pin6 small", "pin6 pin1", nil, "", "keeps its size"},
		{"no suspend with a device", 1, "gpu", "gpu", suspend, "", "can't be suspended"},
		{"nor from the start", 1, "", "gpu", suspend, "", "can't be suspended"},
		{"a narrowed dedicated set", 1, "pin6", "pin6",
			func(s *spec.Spec) { s.Hosts[0].Hardware.DedicatedSet = hardware.CPUSet{1} }, "", "g0 keeps hardware"},
		{"another shared set", 1, "small", "small",
			func(s *spec.Spec) { s.Hosts[0].Hardware.SharedSet = hardware.CPUSet{0} }, "redefine", ""},
		{"N+1", 2, "pin6@h1 pin1@h2", "pin6 pin1",
			func(s *spec.Spec) { s.Scheduler.Survive = &spec.Survive{Loss: spec.LoseHost} }, "", "can't be absorbed"},
		{"a rebuild keeps the hardware", 1, "small", "small", func(s *spec.Spec) {
			s.Images = append(s.Images, spec.Image{Address: "image.j", Name: "j", Location: "/j", Format: "qcow2",
				Properties: map[string]string{"hw_cpu_policy": "dedicated"}})
			s.Instances[0].Image = "image.j"
		}, "", "asks for other hardware"},
	} {
		t.Run(c.name, func(t *testing.T) {
			w, s := withHardware(t, fleetSpec(c.hosts, guests(c.before)...))
			w.converge(s)
			s = edit(s, func(s *spec.Spec) { s.Instances = guests(c.after) })
			if c.change != nil {
				c.change(s)
			}
			operations, messages := outline(w.approve(s, plan.Options{}))
			if operations != c.operations || !strings.Contains(messages, c.message) ||
				c.message == "" && messages != "" {
				t.Fatalf("got %q and %q, want %q and %q", operations, messages, c.operations, c.message)
			}
			if p := w.replan(); len(p.Operations)+len(p.Cancel) > 0 {
				t.Fatalf("while it is pending: %+v, withdrawn %v", p.Changes, p.Cancel)
			}
			w.run()
			w.checkHardware()
			if p := w.replan(); !p.Empty() {
				t.Errorf("second plan: %+v", p.Changes)
			}
		})
	}
}

func TestRetryGetsOtherHardware(t *testing.T) {
	w, s := withHardware(t, fleetSpec(2, guests("pin3@h2")...))
	w.converge(s)
	id := w.approve(edit(s, func(s *spec.Spec) { s.Instances = guests("pin3@h2 pin3") }), plan.Options{}).Operations[0].ID
	w.must(state.Command{Start: &state.Start{Operation: id, Epoch: 1}})
	op, _ := w.st.Operations.Get(id)
	retry := PlanRetry(w.st, w.obs, w.now(), op, external.Answers{})
	retarget := func(a *hardware.Assignment) state.Command {
		return state.Command{Retarget: &state.Retarget{Operation: id, Epoch: 1, To: retry.Host, Assignment: a}}
	}
	refusals := map[*hardware.Assignment]state.RefusalCode{nil: state.WrongPhase, op.Assignment: state.NoCapacity}
	for a, code := range refusals {
		if refused := w.apply(retarget(a)); refused == nil || refused.Code != code {
			t.Fatalf("with %v: %v, want %s", a, refused, code)
		}
	}
	w.must(retarget(retry.Assignment))
	w.finish(id)
	w.checkHardware()
	w.checkConverged()
}

func TestRevertFindsItsHardwareAfterAMove(t *testing.T) {
	w, s := withHardware(t, fleetSpec(2, guests("pin1@h1 pin3@h2")...))
	w.converge(s)
	with := func(words string) *spec.Spec {
		return edit(s, func(s *spec.Spec) {
			s.Instances = guests(words)
			s.Instances[0].Resize = manualResize(spec.ConfirmResize)
		})
	}
	w.converge(with("small@h1 pin3@h2"))
	w.converge(with("small@h2 pin3@h2"))
	if p := w.plan(with("small@h2 pin3@h2 pin3@h2"), plan.Options{}); len(p.Unplaced) != 1 {
		t.Fatalf("the kept CPU is given away: %+v", p.Changes)
	}
	w.approve(with("small@h2 pin3@h2"), plan.Options{Asks: []plan.Ask{{Action: plan.AskRevert, Instance: "instance.g0"}}})
	w.run()
	w.checkHardware()
	if in, _ := w.st.Instances.Get("instance.g0"); in.Flavor != "flavor.pin1" || len(in.Assignment.HeldCPUs()) != 1 {
		t.Fatalf("after the revert: %s with %v", in.Flavor, in.Assignment)
	}
	w.converge(with("pin1@h2 pin3@h2"))
	if operations, _ := outline(w.converge(with("small@h2 pin3@h2"))); operations != string(state.Revertible) {
		t.Errorf("a second resize: %q", operations)
	}
}

func TestHardwareInMaintenance(t *testing.T) {
	w, s := withHardware(t, fleetSpec(3, guests("pin3@h1 pin3@h1 pin3@h2 huge@h1")...))
	w.converge(s)
	s = edit(s, func(s *spec.Spec) { s.Instances = guests("pin3 pin3 pin3 huge") })
	w.converge(s)
	want := map[string][2]int{"pin3": {3, 1}, "huge": {5, 3}, "gpu": {3, 2}}
	for _, f := range CapacityOf(w.st, w.obs, "").Flavors {
		if n, ok := want[f.Flavor]; ok && n != [2]int{f.Now, f.OneHostLost} {
			t.Errorf("capacity %+v, want %v", f, n)
		}
	}
	if p := w.plan(s, plan.Options{Roll: &plan.RollOptions{}}); len(p.Waves) != 3 {
		t.Errorf("two hosts are needed at any time, but: %+v %+v", p.Waves, p.Errors)
	}
	if p := w.approve(s, plan.Options{Rebalance: &spec.Rebalance{}}); len(p.Operations) == 0 {
		t.Errorf("nothing is rebalanced: %+v", p.Errors)
	}
	w.run()
	w.checkHardware()
	w.obs.Hosts["host.h2"].Reachable = false
	w.approve(edit(s, func(s *spec.Spec) { s.Hosts[1].Mode = spec.ModeFenced }), plan.Options{})
	w.run()
	if w.checkHardware(); len(w.st.Residents("host.h2")) > 0 {
		t.Error("h2 isn't evacuated")
	}
}

func TestHardwareOfTenants(t *testing.T) {
	w, s := withHardware(t, fleetSpec(2))
	w.converge(s)
	shop := tenantSpec("shop", inst("render", "gpu"))
	w.converge(shop)
	p := w.converge(edit(s, func(s *spec.Spec) { s.Hosts[0].Mode = spec.ModeDrain }))
	if operations, _ := outline(p); operations != "cold" || len(p.Operations[0].Assignment.Devices) != 1 {
		t.Fatalf("the drain: %+v", p.Operations)
	}
	own := hardwareFlavor("own", 1, 1024, "")
	own.Address = own.Address.In("shop")
	shop = flavored(shop, own)
	shop.Instances[0].Flavor = own.Address
	w.converge(shop)
	shop.Flavors[0].ExtraSpecs = map[string]string{"hw:cpu_policy": "dedicated"}
	if operations, _ := outline(w.plan(shop, plan.Options{})); operations != "resize" {
		t.Errorf("an edited flavor gives a folder's guest %q", operations)
	}
	in := &shop.Instances[0]
	w.st.Objects = w.st.Objects.With(string(in.Address),
		&state.Object{Address: in.Address, Block: state.Block{Instance: in}})
	if operations, _ := outline(w.plan(shop, plan.Options{})); operations != "" {
		t.Errorf("an edited flavor gives a client's server %q", operations)
	}
}

func TestTenantsOwnFlavorGetsNoDevices(t *testing.T) {
	w, s := withHardware(t, fleetSpec(1))
	w.converge(s)
	own := hardwareFlavor("own", 1, 1024, gpu)
	own.Address = own.Address.In("shop")
	rev, chunks, err := state.EncodeSpec(flavored(tenantSpec("shop"), own))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range chunks {
		w.must(state.Command{PutChunk: &state.PutChunk{Digest: c.Digest, Data: c.Data}})
	}
	refused := w.apply(state.Command{Approve: &state.Approve{Stack: "shop", Tenant: true, Manifest: rev}})
	if refused == nil || !strings.Contains(refused.Message, "PCI devices") {
		t.Errorf("the approval: %v", refused)
	}
}

func TestRebuildComparesTheHardwareThatAGuestHas(t *testing.T) {
	pinning := map[string]string{"hw_cpu_policy": "dedicated"}
	for name, built := range map[string]map[string]string{"ignored": nil, "in effect": pinning} {
		w, s := withHardware(t, fleetSpec(1, guests("small")...))
		for _, properties := range []map[string]string{built, pinning} {
			w.converge(edit(s, func(s *spec.Spec) {
				s.Images = slices.Clone(s.Images)
				s.Images[0].Properties = properties
			}))
		}
		p := w.plan(edit(s, func(s *spec.Spec) {
			s.Images = []spec.Image{{Address: "image.j", Name: "j", Location: "/j", Format: "qcow2", Properties: built}}
			s.Instances[0].Image = "image.j"
		}), plan.Options{})
		if operations, messages := outline(p); operations != "rebuild" {
			t.Errorf("%s: %q, %s", name, operations, messages)
		}
	}
}

func TestGuestsReturnToOtherHardware(t *testing.T) {
	for _, how := range []string{"undelete", "unshelve"} {
		w, s := withHardware(t, fleetSpec(1, guests("pin3 huge")...))
		s.Instances[0].TrashRetention = time.Hour
		w.converge(s)
		built, _ := w.st.Instances.Get("instance.g0")
		var stamped state.Instance // as a takeover finds it
		if stamp, _ := json.Marshal(built); json.Unmarshal(stamp, &stamped) != nil {
			t.Fatalf("the stamp %s", stamp)
		}
		stamped.Disks = []state.Disk{{Role: "root", Path: built.Pool.Dir() + "/g0.qcow2", Format: "qcow2"}}
		w.must(state.Command{Restore: &state.RecordFound{Instances: []state.Instance{stamped}}})
		with := func(words string) *spec.Spec { return edit(s, func(s *spec.Spec) { s.Instances = guests(words) }) }
		var o plan.Options
		for _, others := range []string{"huge", "huge pin2"} {
			away := with("pin3 " + others)
			away.Instances[0].State = spec.Shelved
			if how == "undelete" {
				away.Instances, o.Asks = away.Instances[1:], []plan.Ask{{Action: plan.AskUndelete, Instance: "instance.g0"}}
			}
			w.converge(away)
		}
		if operations, messages := outline(w.approve(with("pin3 huge pin2"), o)); operations != how {
			t.Fatalf("%s: %q, %s", how, operations, messages)
		}
		w.run()
		w.checkHardware()
		size, used := w.st.DedicatedOn("host.h1", &w.obs.Hosts["host.h1"].Inventory)
		if size != (state.Usage{VCPUs: 6, MemoryMiB: 4096}) || used != (state.Usage{VCPUs: 5, MemoryMiB: 2048}) {
			t.Errorf("%s: %+v of %+v are in use", how, used, size)
		}
	}
}

func TestMakeRoomFreesHardware(t *testing.T) {
	w, s := withHardware(t, fleetSpec(2, guests("pin3@h1 pin3@h2")...))
	w.converge(s)
	w.converge(edit(s, func(s *spec.Spec) { s.Instances = guests("pin3 pin3") }))
	p := w.approve(edit(s, func(s *spec.Spec) { s.Instances = guests("pin3 pin3 pin6") }), plan.Options{MakeRoom: true})
	if operations, messages := outline(p); operations != "live <create" {
		t.Fatalf("%q, %s", operations, messages)
	}
	w.run()
	w.checkHardware()
}

func BenchmarkHardware(b *testing.B) {
	w, s := withHardware(b, fleetSpec(200, guests(strings.Repeat("pin1 pin2 small huge gpu ", 200))...))
	for b.Loop() {
		if p := w.plan(s, plan.Options{}); p.Summary.Create != 1000 {
			b.Fatalf("%+v", p.Summary)
		}
	}
}

func TestHostsWithFreeDevicesAreSpared(t *testing.T) {
	w, s := withHardware(t, fleetSpec(2, guests("small")...))
	s.Hosts[1].Hardware.DeviceSpecs = nil
	if w.converge(s); w.at("instance.g0") != "host.h2" {
		t.Error("a plain guest takes the room beside a GPU")
	}
}

// TestHardwareIsNeverHeldTwice is TestPlansAreSafeAndConverge with flavors that ask for hardware, and change their
// minds. Some plans are made while the last one is under way.
func TestHardwareIsNeverHeldTwice(t *testing.T) {
	tier.Of(t, tier.CI, tier.All)
	specs := rapid.SampledFrom([]string{"", pins, pins, pages, pins + pages, gpu, pins + gpu, "hw:numa_nodes=1",
		pins + "hw:emulator_threads_policy=isolate"})
	property.Check(t, func(r *rapid.T) {
		w, s := withHardware(r, randomFleet(r))
		for round := range rapid.IntRange(1, 5).Draw(r, "rounds") {
			s = flavored(mutate(r, s, round))
			for k, f := range s.Flavors[:5] {
				if round == 0 || rapid.IntRange(0, 5).Draw(r, "edit") == 0 {
					s.Flavors[k] = hardwareFlavor(f.Name, min(f.VCPUs, 2), min(f.RAM, 2048), specs.Draw(r, "specs"))
				}
			}
			checkDeterminism(r, w, s, plan.Options{})
			_, messages := outline(w.approve(s, plan.Options{}))
			if rapid.IntRange(0, 3).Draw(r, "interrupted") == 0 {
				w.runAtRandom(r, rapid.IntRange(0, 8).Draw(r, "steps"))
				w.approve(s, plan.Options{})
				w.runAtRandom(r, forever)
				_, messages = outline(w.approve(s, plan.Options{}))
			}
			w.convergeAtRandom(r, s, plan.Options{})
			// What a resize gives back is only there for the next plan.
			if again := w.replan(); !again.Empty() && messages == "" {
				r.Fatalf("second plan: %+v", again.Changes)
			}
		}
	})
}

func TestGuestsWithHardwareAreSpread(t *testing.T) {
	for _, by := range []spec.Measure{"", spec.ByPromise, spec.ByLoad} {
		w, s := withHardware(t, flavored(fleetSpec(3, many("db", "both", 3)...), hardwareFlavor("both", 1, 1024, pins+pages)))
		if by != "" {
			w.converge(drain(drain(s, "h2", spec.ModeDrain), "h3", spec.ModeDrain))
		}
		if w.converge(s); by != "" {
			first := w.maintain(plan.Options{Rebalance: &spec.Rebalance{By: by}}).Balance.Hosts[0]
			if w.run(); first.Before.DedicatedCPUs != 50 || first.After.HugePages != 25 {
				t.Errorf("by %s: %+v", by, first)
			}
		}
		for _, h := range s.Hosts {
			if guests := w.st.Residents(h.Address); len(guests) != 1 {
				t.Errorf("rebalanced by %q: %s has %v", by, h.Name, guests)
			}
		}
	}
}
