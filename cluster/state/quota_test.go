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
	m.must(Command{RaiseLevel: &RaiseLevel{Level: LevelTeams}})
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
