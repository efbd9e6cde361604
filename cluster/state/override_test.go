package state

import (
	"bytes"
	"reflect"
	"slices"
	"testing"

	"github.com/novaplan/novaplan/spec"
)

func machineWithOverrides(t *testing.T, s *spec.Spec) *machine {
	for i := range s.Hosts {
		s.Hosts[i].URI = "sim://" + s.Hosts[i].Name
	}
	m := machineWithSpec(t, s)
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelClients}})
	return m
}

// setting returns the command that makes or replaces the one object of a kind with a name.
func (m *machine) setting(kind, name string, o Override) Command {
	p := Put{Address: spec.NewAddress(kind, name), ID: name, Name: name, Override: &o, Action: "set"}
	if old, ok := m.st.Objects.Get(string(p.Address)); ok {
		p.Version = old.Version
	}
	return Command{Want: &PutObjects{Puts: []Put{p}, By: "ann"}}
}

func (m *machine) disabling(host spec.Address) Command {
	return m.setting(KindService, host.Label(), Override{Hosts: []HostRef{RefTo(m.st.Desired.Index.Hosts[host])}})
}

func TestDisabledHostStartsNothingUntilItIsEnabled(t *testing.T) {
	s := fleet(2, 1)
	m := machineWithOverrides(t, s)
	m.approve(nil, createOp("1", web0, h0))
	stale := m.disabling(h0)
	m.must(m.disabling(h0))
	m.mustRefuse(Stale, stale)
	m.mustRefuse(NoCapacity, start("1"))

	m.approve(s)
	if o := m.st.Disabled(h0); o == nil || o.Override.By != "ann" || m.st.Disabled(h1) != nil ||
		m.st.Whole().Hosts[0].Mode != spec.ModeActive {
		t.Fatalf("after an apply: %+v, and the spec has %+v", o, m.st.Whole().Hosts)
	}
	enable := m.disabling(h0)
	enable.Want.Puts[0].Delete = true
	m.must(enable)
	m.run("1")
}

func TestDisablingHasAClientsServerPlacedAgain(t *testing.T) {
	m := machineWithOverrides(t, fleet(2, 0))
	a := spec.Address("shop/instance.a")
	m.must(Command{Want: &PutObjects{Stack: "shop", Puts: []Put{{
		Address: a, ID: "a", Task: "scheduling",
		Block: Block{Instance: &spec.Instance{Address: a, State: spec.Running}},
	}}}})
	placed := func(id string, planned uint64) Command {
		return Command{Approve: &Approve{
			Stack: "shop", Tenant: true, Base: m.st.Head("shop"), Planned: planned,
			Operations: []Operation{createOp(id, a, h0)},
		}}
	}
	before := m.st.Index
	m.must(placed("1", before))
	m.must(m.disabling(h0))
	if op := m.op("1"); op.Phase != Cancelled || op.Error != NoLongerPlanned {
		t.Errorf("the create is %s: %s", op.Phase, op.Error)
	}
	m.mustRefuse(Stale, placed("2", before))
}

func TestReferencesFollowTheMachine(t *testing.T) {
	ref := []HostRef{{Name: "kvm-1", URI: "sim://b"}}
	for name, c := range map[string]struct {
		hosts []spec.Host
		want  spec.Address
	}{
		"renamed": {[]spec.Host{{Address: "host.new", Name: "new", URI: "sim://b"}}, "host.new"},
		"new URI": {[]spec.Host{{Address: "host.b", Name: "kvm-1", URI: "sim://tls"}}, "host.b"},
		"shifted": {[]spec.Host{
			{Address: "host.kvm[0]", Name: "kvm-0", URI: "sim://b"},
			{Address: "host.kvm[1]", Name: "kvm-1", URI: "sim://c"},
		}, "host.kvm[0]"},
		"left a list": {[]spec.Host{{Address: "host.kvm[1]", Name: "kvm-1", URI: "sim://c"}}, ""},
	} {
		st := State{Desired: NewDesired(&spec.Spec{Hosts: c.hosts})}
		st.Objects = st.Objects.With(KindService+".b", &Object{Override: &Override{Hosts: ref}})
		for _, h := range c.hosts {
			if disabled := st.Disabled(h.Address) != nil; disabled != (h.Address == c.want) {
				t.Errorf("%s: %s is disabled: %t", name, h.Address, disabled)
			}
		}
	}
}

func TestClientsQuotaHoldsUntilTheFolderStatesOne(t *testing.T) {
	s := fleet(2, 0)
	m := machineWithOverrides(t, s)
	limits := func(n int64) map[spec.Resource]int64 { return map[spec.Resource]int64{spec.QuotaInstances: n} }
	m.mustRefuse(Invalid, m.setting(KindQuota, "shop", Override{Limits: limits(-1)}))
	m.must(m.setting(KindQuota, "shop", Override{Limits: limits(1)}))
	m.mustRefuse(OverQuota, m.approval(tenant("shop", 2)))
	m.approve(tenant("shop", 1))
	s.Quotas = []spec.Quota{{Stack: "shop", Limits: limits(3)}}
	m.approve(s)
	m.approve(tenant("shop", 3))
	m.mustRefuse(OverQuota, m.approval(tenant("shop", 4)))
}

func TestOverridesSurviveASnapshotOutsideTheSpec(t *testing.T) {
	m := machineWithOverrides(t, fleet(2, 1))
	m.approve(tenant("shop", 1))
	folder := m.st.Part("")
	m.must(m.disabling(h1))
	m.must(m.setting(KindAggregate, "ssd", Override{
		Hosts: []HostRef{RefTo(&folder.Hosts[0])}, Metadata: map[string]string{"ssd": "true"},
	}))
	m.must(m.setting(KindQuota, "shop", Override{Limits: map[spec.Resource]int64{spec.QuotaRAM: 1}}))
	m.mustRefuse(Invalid, m.setting("host", "h0", Override{}))
	m.mustRefuse(Invalid, m.setting(KindService, "none", Override{}))

	var file bytes.Buffer
	if err := Snapshot(m.st, &file); err != nil {
		t.Fatal(err)
	}
	st, err := Restored(&file)
	if err != nil {
		t.Fatal(err)
	}
	if Digest(st) != Digest(m.st) || !reflect.DeepEqual(st.Desired, m.st.Desired) ||
		!reflect.DeepEqual(st.Part(""), folder) {
		t.Errorf("restored %+v, had %+v", st.Whole(), m.st.Whole())
	}
	if all := st.Aggregates(); len(all) != 1 || !slices.Equal(all[0].Hosts, []spec.Address{h0}) ||
		st.Disabled(h1) == nil || st.QuotaOf("shop").Limits[spec.QuotaRAM] != 1 {
		t.Errorf("aggregates %+v, quotas %+v", all, st.Quotas())
	}
}
