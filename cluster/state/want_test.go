package state

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/novaplan/novaplan/spec"
)

const serverA, serverB, keyOfShop spec.Address = "shop/instance.a", "shop/instance.b", "shop/keypair.k"

func newServer(a spec.Address) Put {
	return Put{
		Address: a, ID: string(a), Name: "web", Task: "scheduling", Action: "create",
		Block: Block{Instance: &spec.Instance{Address: a, Name: "web", State: spec.Running}},
	}
}

func wantOf(puts ...Put) Command {
	return Command{Want: &PutObjects{Stack: puts[0].Address.Tenant(), Puts: puts, By: "ann", Request: "req"}}
}

func (m *machine) object(a spec.Address) *Object {
	m.t.Helper()
	o, ok := m.st.Objects.Get(string(a))
	if !ok {
		m.t.Fatalf("no object %s", a)
	}
	return o
}

func (m *machine) deletion(a spec.Address, task string) Command {
	p := m.object(a).Edit()
	p.Delete, p.Task = true, task
	return wantOf(p)
}

func (m *machine) settle(a spec.Address, fault *Fault) {
	m.t.Helper()
	m.must(Command{Settle: &Settle{Stack: a.Tenant(), Outcomes: []Outcome{{a, m.object(a).Version, fault}}}})
}

// planFor returns the approval of a plan that was computed from the record as it is now.
func (m *machine) planFor(ops ...Operation) Command {
	return Command{Approve: &Approve{
		Stack: "shop", Tenant: true, Base: m.st.Head("shop"), Operations: ops, Planned: m.st.Index,
	}}
}

func (m *machine) isWanted(a spec.Address) (found bool) {
	for head := range m.st.Whole().Heads() {
		found = found || head.Address == a
	}
	return found
}

// checkRestorable fails unless a member that starts from a snapshot has the same applied spec.
func (m *machine) checkRestorable() {
	m.t.Helper()
	var saved bytes.Buffer
	if err := Snapshot(m.st, &saved); err != nil {
		m.t.Fatal(err)
	}
	restored, err := Restored(&saved)
	if err != nil || Digest(restored) != Digest(m.st) {
		m.t.Fatalf("the restored record differs: %v", err)
	}
	if diff := cmp.Diff(m.st.Whole(), restored.Whole(), cmpopts.EquateEmpty(),
		cmpopts.IgnoreUnexported(spec.Secret{})); diff != "" {
		m.t.Errorf("the applied spec (-live +restored):\n%s", diff)
	}
}

func machineForClients(t testing.TB) *machine {
	base := fleet(2, 1)
	m := machineWithSpec(t, base)
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelStacks}})
	m.mustRefuse(NotReady, wantOf(newServer(serverA)))
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelClients}})
	base.Quotas = []spec.Quota{{Stack: "shop", Limits: map[spec.Resource]int64{spec.QuotaInstances: 2}}}
	m.approve(base)
	return m
}

// exerciseClients takes objects through their lives.
func exerciseClients(t *testing.T) *machine {
	m := machineForClients(t)
	key := Put{Address: keyOfShop, ID: "k", Block: Block{Keypair: &spec.Keypair{Address: keyOfShop, PublicKey: "ssh"}}}
	a, b := newServer(serverA), newServer(serverB)
	a.Block.Instance.Keypair, a.Block.Instance.Host = keyOfShop, h0
	b.Block.Instance.SameHost = []spec.Address{serverA}
	a.Block.Instance.UserData = spec.Secret{HMAC: []byte("mac"), Sealed: []byte("sealed")}
	b.Block.Instance.UserData = a.Block.Instance.UserData
	m.mustRefuse(Stale, wantOf(a))
	both := wantOf(key, a, b)
	both.Want.ShareUserData()
	m.must(both)
	if got := m.object(serverB).Block.Instance.UserData.Sealed; string(got) != "sealed" ||
		both.Want.Puts[2].Block.Instance.UserData.Sealed != nil {
		t.Errorf("shared user data arrives as %q", got)
	}
	m.mustRefuse(OverQuota, wantOf(newServer("shop/instance.c")))
	m.mustRefuse(Stale, wantOf(a))
	m.mustRefuse(Invalid, m.approval(tenant("shop", 1)))

	m.must(m.planFor(createOp("3-1", serverA, h0)))
	m.run("3-1")
	m.settle(serverA, nil)
	m.settle(serverB, &Fault{Code: "no-valid-host", Message: "no room"})
	if m.isWanted(serverB) || m.object(serverB).Fault.Task != "scheduling" ||
		m.st.Desired.Index.Instances[serverA].Host != "" {
		t.Errorf("after a failure and a success: %+v", m.st.Part("shop").Instances)
	}
	m.must(m.deletion(keyOfShop, ""))
	m.must(m.deletion(serverB, "deleting"))
	m.checkRestorable()
	m.must(m.deletion(serverA, "deleting"))
	if !m.isWanted(keyOfShop) || m.isWanted(serverA) || m.st.Objects.Len() != 2 {
		t.Errorf("a key must stay while its server exists: %+v", m.st.Part("shop"))
	}
	m.must(m.planFor(Operation{ID: "4-1", Action: Terminate, Instance: serverA, From: h0}))
	m.run("4-1")
	m.settle(serverA, nil)
	return m
}

// exerciseExport runs the other commands of levelClients, and ends with a stack that a folder has taken over.
func exerciseExport(t *testing.T) *machine {
	m := machineWithOverrides(t, fleet(2, 0))
	old, fresh := spec.Secret{HMAC: []byte("a"), Sealed: []byte("b")}, spec.Secret{HMAC: []byte("c"),
		Sealed: []byte("d")}
	m.must(Command{CreateToken: &CreateToken{ID: "ab", Role: Operator, Hash: bytes.Repeat([]byte{1}, 32)}})
	for _, suffix := range []string{"AAAAAA", "BBBBBB"} {
		m.must(Command{PutAccessKey: &PutAccessKey{ID: AccessKeyID("ab", suffix), Secret: old, Stack: "shop"}})
	}
	m.must(Command{RevokeAccessKey: &RevokeAccessKey{ID: AccessKeyID("ab", "AAAAAA")}})
	m.must(m.disabling(h1))

	server := newServer(serverA)
	server.ID, server.Block.Instance.UserData = InstanceUUID(testCluster, serverA, 1), old
	m.must(wantOf(server))
	m.must(m.planFor(createOp("2-1", serverA, h0)))
	m.run("2-1")
	m.settle(serverA, nil)
	m.must(Command{Reseal: &Reseal{Secrets: []Resealed{{Was: old.HMAC, Now: fresh}}}})

	folder := m.st.Part("shop")
	folder.Instances[0].Address = "shop/instance.web"
	folder.Moved = []spec.Moved{{From: serverA, To: "shop/instance.web"}}
	export := &HandOver{Manifest: *m.approval(folder).Approve.Manifest, Base: m.st.Head("shop"), Objects: 1}
	m.mustRefuse(Stale, Command{HandOver: export})
	export.Read = m.st.Index
	m.must(Command{HandOver: export})
	return m
}

func TestAnExportedServerKeepsItsName(t *testing.T) {
	m := exerciseExport(t)
	if o := m.object("shop/instance.web"); o.Name != "web" || o.Block.Instance != nil || m.st.OwnedByAPI("shop") ||
		string(m.st.Desired.Index.Instances[o.Address].UserData.Sealed) != "d" {
		t.Errorf("%+v", o)
	}
	m.checkRestorable()
}

func TestObjectsLeaveNothingBehind(t *testing.T) {
	m := exerciseClients(t)
	if m.st.Objects.Len() != 0 || !m.st.IsVacant("shop") || m.st.Revisions.Len() != 3 {
		t.Errorf("%d objects, %d revisions, spec %+v", m.st.Objects.Len(), m.st.Revisions.Len(), m.st.Part("shop"))
	}
	m.take(tenant("shop", 1))
	m.mustRefuse(WrongOwner, wantOf(newServer(serverA)))
	m.must(wantOf(Put{Address: "shop/image.note", ID: "n", Name: "has no block"}))
	if m.st.OwnedByAPI("shop") {
		t.Error("an object without a block took the stack from its folder")
	}
	m.checkRestorable()
}

func TestAPlanIsStaleOnlyIfItsObjectsChanged(t *testing.T) {
	m := machineForClients(t)
	m.must(wantOf(newServer(serverA)))
	plan := m.planFor(createOp("3-1", serverA, h0))
	m.must(m.deletion(serverA, "deleting"))
	m.mustRefuse(Stale, plan)

	m.must(wantOf(newServer(serverA)))
	plan = m.planFor(createOp("3-1", serverA, h0))
	m.must(wantOf(m.object(serverA).Edit()))
	m.mustRefuse(Stale, plan)

	plan = m.planFor(createOp("3-1", serverA, h0))
	m.must(wantOf(newServer(serverB)))
	m.must(plan)
	if ops := m.object(serverA).Change.Operations; len(ops) != 1 {
		t.Errorf("the change has the operations %q", ops)
	}
}

func TestASweepAloneUpdatesTheSpec(t *testing.T) {
	m := machineForClients(t)
	const shared spec.Address = "admin/keypair.k"
	m.must(wantOf(Put{Address: shared, ID: "k", Block: Block{Keypair: &spec.Keypair{Address: shared,
		Sharing: spec.Shared}}}))
	user := newServer(serverA)
	user.Block.Instance.Keypair = shared
	m.must(wantOf(user))
	m.must(m.deletion(shared, ""))
	m.must(m.deletion(serverA, "deleting"))
	m.must(wantOf(Put{Address: "admin/image.note", ID: "n"}))
	if m.checkRestorable(); m.isWanted(shared) {
		t.Error("a deleted key that nobody uses is still in the spec")
	}
}

func TestAFolderNamesOnlyItsOwnUploads(t *testing.T) {
	m := machineForClients(t)
	image := spec.Image{Address: "shop/image.i", Location: "upload:sha256:" + strings.Repeat("a", 64), Format: "raw"}
	m.must(wantOf(Put{Address: image.Address, ID: "i", Block: Block{Image: &image}}))
	folder := tenant("lab", 0)
	folder.Images = []spec.Image{{Address: "lab/image.i", Location: image.Location, Format: "raw"}}
	m.mustRefuse(Invalid, m.approval(folder))
	p := m.object(image.Address).Edit()
	image.Sharing, p.Block.Image = spec.Shared, &image
	m.must(wantOf(p))
	m.take(folder)
}

func TestBadWantsChangeNothing(t *testing.T) {
	m := machineForClients(t)
	edited := func(edit func(*Put, *spec.Instance)) Command {
		p := newServer(serverA)
		edit(&p, p.Block.Instance)
		return Command{Want: &PutObjects{Stack: "shop", Puts: []Put{newServer(serverB), p}}}
	}
	for name, c := range map[string]Command{
		"another stack's address": edited(func(p *Put, _ *spec.Instance) { *p = newServer("lab/instance.a") }),
		"the host stack's":        edited(func(p *Put, _ *spec.Instance) { *p = newServer("instance.a") }),
		"an element":              edited(func(p *Put, _ *spec.Instance) { *p = newServer("shop/instance.a[0]") }),
		"another's block":         edited(func(_ *Put, in *spec.Instance) { in.Address = web0 }),
		"twice":                   edited(func(p *Put, _ *spec.Instance) { *p = newServer(serverB) }),
		"unshared flavor":         edited(func(_ *Put, in *spec.Instance) { in.Flavor = "lab/flavor.secret" }),
		"a hint at a stranger":    edited(func(_ *Put, in *spec.Instance) { in.SameHost = []spec.Address{web0} }),
		"unsealed":                edited(func(_ *Put, in *spec.Instance) { in.UserData.HMAC = []byte("mac") }),
		"too much text": edited(func(p *Put, _ *spec.Instance) {
			p.Name = strings.Repeat("x", MaxObjectText+1)
		}),
	} {
		if m.apply(c) == nil || m.st.Objects.Len() > 0 || m.st.Head("shop") > 0 {
			t.Errorf("%s: it took effect", name)
		}
	}
}

// BenchmarkWant adds one server to a stack of many.
func BenchmarkWant(b *testing.B) {
	for _, n := range []int{1000, 10_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			m := machineForClients(b)
			for first := 0; first < n; first += MaxPuts {
				var puts []Put
				for i := range MaxPuts {
					puts = append(puts, newServer(spec.Address(fmt.Sprint("big/instance.s", first+i))))
				}
				m.must(wantOf(puts...))
			}
			entry := Entry{Index: m.st.Index + 1, Term: 1, At: m.now, Command: wantOf(newServer("big/instance.one"))}
			for b.Loop() {
				if _, r := Apply(m.st, entry); r.Refused != nil {
					b.Fatal(r.Refused)
				}
			}
		})
	}
}
