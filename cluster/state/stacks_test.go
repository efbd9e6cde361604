package state

import (
	"bytes"
	"math"
	"slices"
	"testing"

	"github.com/novaplan/novaplan/spec"
)

func tenant(name string, instances int) *spec.Spec {
	s := fleet(0, instances)
	s.Stack, s.Tenant = name, true
	for i := range s.Instances {
		s.Instances[i].Address = s.Instances[i].Address.In(name)
	}
	return s
}

func exerciseStacks(t *testing.T) *machine {
	base := fleet(2, 1)
	m := machineWithSpec(t, base)
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelContent}})
	m.mustRefuse(NotReady, m.approval(tenant("shop", 1)))
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelStacks}})
	base.Quotas = []spec.Quota{{Stack: "shop", Limits: map[spec.Resource]int64{spec.QuotaInstances: 2}}}
	m.approve(base)

	late := m.approval(tenant("shop", 1))
	m.approve(tenant("shop", 2), createOp("3-1", web0.In("shop"), h0), createOp("3-2", web1.In("shop"), h1))
	m.mustRefuse(Stale, late)
	m.approve(tenant("ci", 3))
	m.run("3-1")
	m.must(Command{Cancel: &Cancel{Operations: []string{"3-2"}, Reason: CancelledByHand}})
	m.mustRefuse(OverQuota, m.approval(tenant("shop", 3)))

	foreign := tenant("shop", 1)
	foreign.Instances[0].Address = web0
	m.mustRefuse(Invalid, m.approval(foreign))
	disguised := m.approval(base)
	disguised.Approve.Stack, disguised.Approve.Tenant, disguised.Approve.Request = "ci", true, ""
	disguised.Approve.Base = m.st.Head("ci")
	m.mustRefuse(Invalid, disguised)

	hash := bytes.Repeat([]byte{1}, 32)
	m.mustRefuse(Invalid, Command{CreateToken: &CreateToken{ID: "a", Role: Admin, Hash: hash, Tenant: "shop"}})
	m.must(Command{CreateToken: &CreateToken{ID: "a", Role: Operator, Hash: hash, Tenant: "shop"}})
	return m
}

func TestStacksHaveTheirOwnRevisionsAndEvents(t *testing.T) {
	m := exerciseStacks(t)
	var kinds []string
	for _, e := range m.st.History.All() {
		if e.Owner() == "shop" {
			kinds = append(kinds, e.Kind)
		}
	}
	if want := []string{"revision", "operation", "cancel"}; !slices.Equal(slices.Compact(kinds), want) {
		t.Errorf("events of shop: %q, want %q", kinds, want)
	}
	for range MaxRevisions + 5 {
		m.approve(tenant("ci", 1))
	}
	if n := m.st.Revisions.Len(); n != MaxRevisions+3 || m.st.Head("") != 2 || m.st.Head("shop") != 3 {
		t.Errorf("%d revisions, heads %v", n, m.st.Heads())
	}
	if n := len(m.st.Whole().Instances); n != 4 {
		t.Errorf("%d instances are wanted", n)
	}
}

func TestQuotaUsageResistsOddSizes(t *testing.T) {
	s := tenant("shop", 0)
	for i, size := range []spec.MiB{math.MaxInt64, math.MaxInt64, -5} {
		s.Volumes = append(s.Volumes, spec.Volume{Address: spec.Address("shop/volume.v").Index(i), Size: size})
	}
	if got := (State{Desired: NewDesired(s)}).QuotaUsage(nil)["shop"][spec.QuotaDisk]; got != math.MaxInt64 {
		t.Errorf("disk in use: %d", got)
	}
}

func TestQuotaUsageCountsWhatMayComeBack(t *testing.T) {
	s := tenant("shop", 2)
	s.Instances[0].Backup = &spec.Backup{Keep: 2}
	st := State{Desired: NewDesired(s)}
	resized := &Instance{Address: web0.In("shop"), UUID: "now", Kept: &Kept{Size: Size{VCPUs: 8}}}
	st.Instances = st.Instances.With(string(resized.Address), resized)
	for name, of := range map[string]string{"shop/snapshot.a": "now", "shop/snapshot.b": "a former life"} {
		st.Snapshots = st.Snapshots.With(name, &DiskSnapshot{Address: spec.Address(name), ScheduledFor: of})
	}
	undelete := Operation{Action: Create, Instance: web1.In("shop"), Build: &Instance{Size: Size{VCPUs: 16}}}
	if got := st.QuotaUsage([]Operation{undelete})["shop"]; got[spec.QuotaVCPUs] != 24 ||
		got[spec.QuotaSnapshots] != 3 {
		t.Errorf("%v", got)
	}
}
