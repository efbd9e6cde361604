package planner

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Another stack's spec can add instances, but terminates none of the existing ones.
func TestAnotherStackEndsNothing(t *testing.T) {
	s := fleetSpec(2, inst("db", "small"), inst("web", "small"))
	s.Stack = "base"
	w := newTestFleet(t, s)
	w.converge(s)
	other := fleetSpec(2, inst("prometheus", "small"))
	other.Stack = "monitoring"
	m := w.plan(other, plan.Options{}).Blocked()
	if m == nil || m.Code != plan.CodeOtherStack ||
		!strings.HasSuffix(m.Summary, "belongs to stack base: instance.db, instance.web") {
		t.Errorf("%+v", m)
	}
	renamed := *s
	renamed.Stack = "monitoring"
	w.converge(&renamed)
	less := fleetSpec(2, inst("db", "small"))
	less.Stack = "monitoring"
	if p := w.converge(less); p.Summary.Terminate != 1 {
		t.Errorf("%+v", p.Errors)
	}
}

// tenantSpec returns the spec of a tenant with the instances, which get its prefix.
func tenantSpec(name string, instances ...spec.Instance) *spec.Spec {
	s := &spec.Spec{Fleet: "default", Stack: name, Tenant: true, Instances: slices.Clone(instances)}
	for i := range s.Instances {
		s.Instances[i].Address = s.Instances[i].Address.In(name)
	}
	return s
}

// sharedFleet has instance.db in the host stack, and two instance.web in each of the tenants ci and shop.
func sharedFleet(t *testing.T) (w *testFleet, base, shop *spec.Spec) {
	base, shop = fleetSpec(3, inst("db", "small")), tenantSpec("shop", many("web", "two", 2)...)
	base.Quotas = []spec.Quota{{Stack: "shop", PhysicalNetworks: []string{"shop"}}}
	w = newTestFleet(t, base)
	w.converge(base)
	w.converge(shop)
	w.converge(tenantSpec("ci", many("web", "small", 2)...))
	return w, base, shop
}

func subjects(p *plan.Plan) (all []string) {
	for _, op := range p.Operations {
		all = append(all, fmt.Sprint(op.Action, " ", op.Subject()))
	}
	return all
}

func wantSubjects(t *testing.T, p *plan.Plan, want ...string) {
	t.Helper()
	if got := subjects(p); !slices.Equal(got, want) || len(p.Errors) > 0 {
		t.Errorf("got %q and %+v, want %q", got, p.Errors, want)
	}
}

func TestDestroyOfATenantEndsOnlyItsOwn(t *testing.T) {
	w, base, _ := sharedFleet(t)
	if m := w.plan(base, plan.Options{Destroy: true}).Blocked(); m == nil || !strings.HasSuffix(m.Summary, ": ci, shop") {
		t.Errorf("destroy of the host stack: %+v", m)
	}
	db := plan.Options{Destroy: true, Target: []spec.Address{"instance.db"}}
	wantSubjects(t, w.plan(base, db), "terminate instance.db")
	if p := w.plan(fleetSpec(0), db); p.Blocked() == nil {
		t.Error("a folder without hosts may destroy the host stack's instances")
	}
	one := plan.Options{Destroy: true, Tenant: "shop", Target: []spec.Address{"instance.web[1]"}}
	wantSubjects(t, w.plan(w.st.Whole(), one), "terminate shop/instance.web[1]")
	p := w.approve(w.st.Whole(), plan.Options{Destroy: true, Tenant: "shop"})
	wantSubjects(t, p, "terminate shop/instance.web[0]", "terminate shop/instance.web[1]")
	if p.Summary.Existing != 2 {
		t.Errorf("%d instances count as the stack's", p.Summary.Existing)
	}
	if err := CheckNotEmpty(w.st, tenantSpec("ci")); err == nil {
		t.Error("an empty spec may end a tenant's instances")
	}
}

func TestDrainMovesEverybodysGuestsAndNothingElse(t *testing.T) {
	w, base, shop := sharedFleet(t)
	w.converge(edit(shop, func(s *spec.Spec) { s.Instances[0].Locked = "audit" }))
	in, _ := w.st.Instances.Get("shop/instance.web[1]")
	w.domain(in).Power = observed.PowerOff // Starting it is the tenant's business.
	from := w.at("shop/instance.web[0]")
	p := w.approve(edit(base, func(s *spec.Spec) {
		s.Hosts[slices.IndexFunc(s.Hosts, func(h spec.Host) bool { return h.Address == from })].Mode = spec.ModeDrain
	}), plan.Options{})
	if slices.ContainsFunc(p.Operations, func(op state.Operation) bool { return op.Action != state.Migrate }) {
		t.Errorf("%q", subjects(p))
	}
	if other := w.plan(tenantSpec("new", inst("a", "small")), plan.Options{}); len(other.Cancel) > 0 ||
		slices.ContainsFunc(other.Changes, func(ch plan.Change) bool { return ch.Action == plan.ActContinue }) {
		t.Errorf("a tenant's plan has others' work: %+v", other)
	}
	for _, o := range w.obs.Hosts {
		o.Reachable = false
	}
	if own := w.plan(w.st.Part("shop"), plan.Options{}); len(own.Cancel) > 0 {
		t.Errorf("a tenant withdraws the moves of a drain: %q", own.Cancel)
	}
	w.run()
	if left := w.st.Residents(from); len(left) > 0 {
		t.Errorf("%s keeps %s", from, left)
	}
}

func TestGuestsOfAStackWithoutASpecAreLeftAlone(t *testing.T) {
	w, base, _ := sharedFleet(t)
	lost := newTestFleet(t, base)
	lost.obs = w.obs
	restore := &state.RecordFound{}
	for _, in := range w.st.Instances.All() {
		restore.Instances = append(restore.Instances, *in)
	}
	for a := range w.obs.Hosts {
		lost.recordHost(a)
	}
	lost.must(state.Command{Restore: restore})
	wantSubjects(t, lost.approve(base, plan.Options{}))
	if m := lost.plan(edit(base, func(s *spec.Spec) { s.Networks = nil }), plan.Options{}).Blocked(); m == nil ||
		!strings.Contains(m.Summary, "network.n can't go: it is used by ci/") {
		t.Errorf("the network of their guests may go: %+v", m)
	}
	wantSubjects(t, Compute(lost.st, lost.obs, lost.now(), plan.Options{Unasked: true}))
	p := lost.plan(edit(base, func(s *spec.Spec) {
		for i := range s.Hosts {
			s.Hosts[i].Mode = spec.ModeDrain
		}
	}), plan.Options{})
	if !slices.ContainsFunc(p.Errors, func(m plan.Message) bool { return m.Address == "ci/instance.web[0]" }) {
		t.Errorf("a drain is silent about guests that stay: %+v", p.Errors)
	}
}

func TestDriftIsRepairedInAllStacks(t *testing.T) {
	w, base, shop := sharedFleet(t)
	for _, a := range []string{"ci/instance.web[0]", "shop/instance.web[0]"} {
		in, _ := w.st.Instances.Get(a)
		w.domain(in).Power = observed.PowerOff
	}
	wantSubjects(t, w.plan(base, plan.Options{}))
	wantSubjects(t, w.plan(shop, plan.Options{}), "start shop/instance.web[0]")
	wantSubjects(t, Compute(w.st, w.obs, w.now(), plan.Options{Unasked: true}),
		"start ci/instance.web[0]", "start shop/instance.web[0]")
}

func TestOneOffCommandsOfStacks(t *testing.T) {
	w, _, _ := sharedFleet(t)
	ask := func(tenant string, action plan.AskAction, a spec.Address) *plan.Plan {
		return Compute(w.st, w.obs, w.now(), plan.Options{Tenant: tenant, Asks: []plan.Ask{{Action: action, Instance: a}}})
	}
	wantSubjects(t, ask("shop", plan.AskReboot, "instance.web[0]"), "reboot shop/instance.web[0]")
	wantSubjects(t, ask("", plan.AskReboot, "shop/instance.web[0]"), "reboot shop/instance.web[0]")
	for _, a := range []spec.Address{"ci/instance.web[0]", "instance.db"} {
		if p := ask("shop", plan.AskReboot, a); p.Blocked() == nil || len(p.Operations) > 0 {
			t.Errorf("shop reboots %s: %q", a, subjects(p))
		}
	}
	if p := ask("", plan.AskDiscard, "shop/snapshot.none"); p.Blocked() == nil {
		t.Error("the fleet's operators don't hear that a command has failed")
	}
	if p := ask("shop", plan.AskSnapshot, "instance.web[0]"); p.Operations[0].Snapshot.Address != "shop/snapshot.web-1" {
		t.Errorf("%+v", p.Operations[0].Snapshot)
	}
}

func TestConflictsBetweenStacks(t *testing.T) {
	w, base, shop := sharedFleet(t)
	shop.Networks = []spec.Network{{Address: "shop/network.own", PhysicalNetwork: "shop"}}
	w.converge(shop)
	taken, _ := w.st.Instances.Get("ci/instance.web[0]")
	withNIC := func(n spec.NIC) *spec.Spec {
		n.Network = "network.n"
		in := inst("new", "small")
		in.NICs = []spec.NIC{n}
		return tenantSpec("new", in)
	}
	withFlavors := func(change func([]spec.Flavor) []spec.Flavor) *spec.Spec {
		return edit(base, func(s *spec.Spec) { s.Flavors = change(slices.Clone(s.Flavors)) })
	}
	for want, s := range map[string]*spec.Spec{
		"flavor.two can't go: it is used by shop/instance.web[0], shop/instance.web[1]": withFlavors(
			func(f []spec.Flavor) []spec.Flavor { return slices.Delete(f, 2, 3) }),
		"flavor.two can't be changed": withFlavors(func(f []spec.Flavor) []spec.Flavor { f[2].RAM++; return f }),
		"flavor.two must stay shared": withFlavors(
			func(f []spec.Flavor) []spec.Flavor { f[2].Sharing = spec.Private; return f }),
		"pool.p can't go":              edit(base, func(s *spec.Spec) { s.Pools = nil }),
		"the fleet has a stack shop":   edit(base, func(s *spec.Spec) { s.Stack = "shop" }),
		"not an address of stack shop": edit(shop, func(s *spec.Spec) { s.Instances[0].Address = "instance.db" }),
		"refers to instance.db, which no": edit(shop, func(s *spec.Spec) {
			s.Instances[0].SameHost = []spec.Address{"instance.db"}
		}),
		"can't be on bridge br0": edit(base, func(s *spec.Spec) {
			s.Hosts[0].BridgeMappings = map[string]string{"shop": "br0"}
		}),
		"can't name a bridge": edit(shop, func(s *spec.Spec) {
			s.Networks = []spec.Network{{Address: "shop/network.own", Bridge: "br0"}}
		}),
		"from the servers' own disks": edit(shop, func(s *spec.Spec) {
			s.Images = []spec.Image{{Address: "shop/image.key", Location: "/etc/novaplan/key"}}
		}),
		"can't be forgotten": edit(shop, func(s *spec.Spec) {
			s.Removed = []spec.Removed{{From: "shop/instance.x"}}
		}),
		"can't use other addresses":                         withNIC(spec.NIC{PortSecurity: spec.PortSecurityOff}),
		taken.NICs[0].IP + " belongs to a guest of another": withNIC(spec.NIC{FixedIP: taken.NICs[0].IP}),
		"it belongs to a guest of another":                  withNIC(spec.NIC{MAC: taken.NICs[0].MAC}),
	} {
		p := w.plan(s, plan.Options{})
		if len(p.Operations) > 0 || len(p.Errors) == 0 || !strings.Contains(p.Errors[0].Summary, want) {
			t.Errorf("want %q, got %q and %+v", want, subjects(p), p.Errors)
		}
	}
	if p := w.plan(base, plan.Options{Tenant: "shop"}); p.Blocked() == nil {
		t.Error("a tenant may propose the host stack's spec")
	}
}

func TestTenantsDisksStayWhenAPoolIsAdded(t *testing.T) {
	w, base, _ := sharedFleet(t)
	w.converge(edit(base, func(s *spec.Spec) {
		s.Pools = append(slices.Clip(s.Pools), spec.Pool{Address: "pool.q", Name: "q", Type: spec.PoolDir, Path: "/q"})
		s.Instances[0].Pool = "pool.p"
	}))
	wantSubjects(t, Compute(w.st, w.obs, w.now(), plan.Options{Unasked: true}))
}

func TestQuota(t *testing.T) {
	w, base, shop := sharedFleet(t)
	limit := func(limits map[spec.Resource]int64) {
		w.converge(edit(base, func(s *spec.Spec) { s.Quotas = []spec.Quota{{Stack: "shop", Limits: limits}} }))
	}
	limit(map[spec.Resource]int64{spec.QuotaInstances: 3, spec.QuotaRAM: 6144, spec.QuotaSnapshots: 0})
	p := w.plan(tenantSpec("shop", many("web", "two", 4)...), plan.Options{})
	want := []string{"instances: 4 wanted, 3 allowed, 2 in use", "ram: 8 GiB wanted, 6 GiB allowed, 4 GiB in use"}
	if m := p.Blocked(); m == nil || m.Code != plan.CodeQuota || !slices.Equal(m.Detail[:2], want) || !p.Empty() {
		t.Errorf("%+v", p)
	}
	snapshot := plan.Options{Tenant: "shop", Asks: []plan.Ask{{Action: plan.AskSnapshot, Instance: "instance.web[0]"}}}
	if m := Compute(w.st, w.obs, w.now(), snapshot).Blocked(); m == nil || m.Code != plan.CodeQuota {
		t.Errorf("a snapshot beyond the quota: %+v", m)
	}
	limit(map[spec.Resource]int64{spec.QuotaDisk: 1 << 20})
	unsized := tenantSpec("shop", many("web", "two", 3)...)
	unsized.Flavors = []spec.Flavor{{Address: "shop/flavor.any", VCPUs: 1, RAM: 1024}}
	unsized.Instances[2].Flavor = "shop/flavor.any"
	if m := w.plan(unsized, plan.Options{}).Blocked(); m == nil || !strings.Contains(m.Summary, "no disk size") {
		t.Errorf("a disk of unknown size: %+v", m)
	}
	limit(map[spec.Resource]int64{spec.QuotaInstances: 1})
	wantSubjects(t, w.plan(edit(shop, func(s *spec.Spec) { s.Instances[0].State = spec.Stopped }), plan.Options{}),
		"stop shop/instance.web[0]")
}

func TestImageDigestsAreNotTakenFromOtherStacks(t *testing.T) {
	w, _, _ := sharedFleet(t)
	withImage := func(tenant, digest string) *spec.Spec {
		s := w.st.Part(tenant)
		s.Images = []spec.Image{
			{Address: spec.Address("image.app").In(tenant), Location: "https://example.org/app", Digest: digest},
		}
		return s
	}
	w.converge(withImage("ci", "sha256:"+strings.Repeat("c", 64)))
	if got := Propose(w.st, withImage("shop", ""), plan.Options{}).Part("shop").Images[0].Digest; got != "" {
		t.Errorf("shop's image has the digest %s", got)
	}
}

func TestRescueTakesNoImageThatBecamePrivate(t *testing.T) {
	base, shop := fleetSpec(1), tenantSpec("shop", inst("db", "small"))
	db := &shop.Instances[0]
	shop.Volumes = []spec.Volume{{Address: "shop/volume.sys", Name: "sys", Size: 2048, Image: db.Image}}
	db.Image, db.Attach = "", []spec.Attach{{Volume: "shop/volume.sys", Boot: true}}
	w := newTestFleet(t, base)
	w.converge(base)
	w.converge(shop)
	shop = edit(shop, func(s *spec.Spec) {
		s.Volumes = slices.Clone(s.Volumes)
		s.Volumes[0].Image = ""
	})
	w.converge(shop)
	rescued := edit(shop, func(s *spec.Spec) { s.Instances[0].State = spec.Rescued })
	wantSubjects(t, w.plan(rescued, plan.Options{}), "rescue shop/instance.db")
	w.converge(edit(base, func(s *spec.Spec) {
		s.Images = slices.Clone(s.Images)
		s.Images[0].Sharing = spec.Private
	}))
	if p := w.plan(rescued, plan.Options{}); len(p.Errors) != 1 || !strings.Contains(p.Errors[0].Summary, "rescue_image") {
		t.Errorf("got %q and %+v", subjects(p), p.Errors)
	}
}
