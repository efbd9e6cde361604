package state

import (
	"crypto/rand"
	"fmt"
	"testing"
	"time"

	"github.com/novaplan/novaplan/spec"
)

func machineWithQuota(t *testing.T, limits map[spec.Resource]int64) *machine {
	base := fleet(2, 0)
	m := machineWithSpec(t, base)
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelTeams}})
	base.Quotas = []spec.Quota{{Stack: spec.AllTenants, Limits: limits}}
	base.Pools = []spec.Pool{{Address: "pool.p", Path: "/p"}, {Address: "pool.q", Path: "/q"}}
	m.approve(base)
	return m
}

func TestRevisionsAndLooseChunksAreBounded(t *testing.T) {
	m := machineWithQuota(t, map[spec.Resource]int64{spec.QuotaSpecSize: 1})
	large := func(bytes int) *spec.Spec {
		s, noise := tenant("shop", 1), make([]byte, bytes)
		rand.Read(noise)
		s.Instances[0].UserData = spec.Secret{HMAC: noise[:32], Sealed: noise}
		return s
	}
	for range 6 {
		m.approve(large(1_000_000))
	}
	if n := m.st.Revisions.Len(); n != 2+revisionRoom || m.st.ChunkSweep() != nil {
		t.Errorf("%d revisions, sweep %v", n, m.st.ChunkSweep())
	}
	kept := m.st.Chunks.Len()
	m.approval(large(maxLooseBytes))
	if m.must(m.st.ChunkSweep()[0]); m.st.Chunks.Len() != kept {
		t.Errorf("%d chunks, want %d", m.st.Chunks.Len(), kept)
	}
}

func TestClientsAreBoundLikeFolders(t *testing.T) {
	m := machineWithQuota(t, map[spec.Resource]int64{spec.QuotaAddresses: 1, spec.QuotaTrash: 1})
	port := func(n string) Command {
		return wantOf(Put{Address: spec.Address("shop/port.p" + n), ID: n,
			Attributes: map[string]string{PortNetwork: "network.lan", PortIP: "10.0.0." + n}})
	}
	m.must(port("1"))
	m.mustRefuse(OverQuota, port("2"))
	elsewhere := newServer(serverA)
	elsewhere.Block.Instance.Pool = "pool.q"
	m.mustRefuse(OverQuota, wantOf(elsewhere))
	m.must(wantOf(newServer(serverA)))

	st := m.st
	for i := range maxTrashEntries + 1 {
		st.Trash = st.Trash.With(fmt.Sprint(i), &Trash{Instance: serverA, Expires: st.Time.Add(time.Hour)})
	}
	o, _ := st.Objects.Get(string(serverA))
	rebuild, remove := o.Edit(), o.Edit()
	rebuild.Task, remove.Delete = TaskRebuild, true
	for _, p := range []Put{newServer("shop/instance.new"), rebuild, remove} {
		_, r := Apply(st, Entry{Index: st.Index + 1, Term: st.Term, At: m.now, Command: wantOf(p)})
		if full := r.Refused != nil && r.Refused.Code == OverQuota; full == p.Delete {
			t.Errorf("%+v with a full trash: %v", p, r.Refused)
		}
	}
}

func TestObjectBytesAreBounded(t *testing.T) {
	m := machineWithQuota(t, map[spec.Resource]int64{spec.QuotaSpecSize: 1})
	large := func(tenant string, from, to int) Command {
		var puts []Put
		data := spec.Secret{HMAC: []byte("h"), Sealed: make([]byte, 64_000)}
		for i := from; i < to; i++ {
			p := newServer(spec.NewAddress("instance", fmt.Sprint("s", i)).In(tenant))
			p.Block.Instance.UserData, puts = data, append(puts, p)
		}
		c := wantOf(puts...)
		c.Want.ShareUserData()
		return c
	}
	m.must(large("shop", 0, 262))
	m.mustRefuse(OverQuota, large("shop", 262, 263))
	m.must(large("shop2", 0, 1))
	if u := m.st.usageUnder("shop/", nil); len(u) != 1 || u["shop"][spec.QuotaInstances] != 262 {
		t.Errorf("the usage of one stack: %v", u)
	}

	o, _ := m.st.Objects.Get("shop/instance.s0")
	remove := o.Edit()
	remove.Delete = true
	m.must(wantOf(remove))
	st := m.st
	st.Trash = st.Trash.With(o.ID, &Trash{Instance: o.Address, Object: o, Expires: st.Time.Add(time.Hour)})
	entry := Entry{Index: st.Index + 1, Term: st.Term, At: m.now, Command: large("shop", 262, 263)}
	if _, r := Apply(st, entry); r.Refused == nil {
		t.Error("a server in the trash takes no room")
	}
	m.must(entry.Command)
}

func TestDrainCapsTimeouts(t *testing.T) {
	type limits = map[spec.Resource]int64
	for _, c := range []struct {
		instance, host spec.Address
		limits         limits
		want           time.Duration
	}{
		{serverA, "host.draining", limits{spec.QuotaMaxTimeout: 120}, 2 * time.Minute},
		{serverA, "host.draining", limits{spec.QuotaMaxTimeout: 0}, spec.DefaultShutdownTimeout},
		{serverA, "host.draining", limits{spec.QuotaMaxTimeout: 120, spec.QuotaHoldHosts: 1}, time.Hour},
		{serverA, "host.draining", nil, time.Hour},
		{serverA, "host.active", limits{spec.QuotaMaxTimeout: 120}, time.Hour},
		{"instance.db", "host.draining", limits{spec.QuotaMaxTimeout: 120}, time.Hour},
	} {
		var st State
		st.Desired = NewDesired(&spec.Spec{
			Hosts:  []spec.Host{{Address: "host.draining", Mode: spec.ModeDrain}, {Address: "host.active"}},
			Quotas: []spec.Quota{{Stack: spec.AllTenants, Limits: c.limits}},
		})
		if got := st.CapTimeout(&Instance{Address: c.instance, Host: c.host}, time.Hour); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestOperationsAloneCannotExceedAQuota(t *testing.T) {
	m := machineWithQuota(t, map[spec.Resource]int64{spec.QuotaInstances: 1})
	m.must(Command{RaiseLevel: &RaiseLevel{Level: Level}})
	m.approve(tenant("bank", 1))
	m.approve(tenant("shop", 1))
	create := func(a spec.Address) Command { // by the host stack, for a tenant
		return Command{Approve: &Approve{Stack: "default", Base: m.st.Head(""), Operations: []Operation{{
			ID: OperationID(m.st, 1), Action: Create, Instance: a, To: m.st.Whole().Hosts[0].Address,
			Build: &Instance{Address: a},
		}}}}
	}
	m.must(create(tenant("shop", 1).Instances[0].Address))
	m.mustRefuse(OverQuota, create("shop/instance.other"))
}
