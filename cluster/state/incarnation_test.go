package state

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/spec"
)

// TestEndedLives: an incarnation ends when its instance leaves the record, even if it was renamed meanwhile.
func TestEndedLives(t *testing.T) {
	m := machineWithSpec(t, fleet(2, 2))
	m.approve(nil, createOp("1", web0, h0), createOp("2", web1, h0))
	m.run("1")
	m.must(start("2"))
	of := func(a spec.Address, n uint32) string { return InstanceUUID(testCluster, a, n) }
	if got := m.st.EndedLives(); len(got) > 0 {
		t.Errorf("over, while both live: %v", got)
	}
	s := fleet(2, 0)
	s.Moved = []spec.Moved{{From: "instance.web", To: "instance.www"}}
	m.approve(s)
	m.must(finish("2", "it was never defined"))
	if diff := cmp.Diff(map[string]bool{of(web1, 1): true}, m.st.EndedLives()); diff != "" {
		t.Errorf("after a create failed (-want +got):\n%s", diff)
	}
	m.approve(nil, actionOp("3", Terminate, "instance.www[0]"))
	m.run("3")
	if diff := cmp.Diff(map[string]bool{of(web0, 1): true, of(web1, 1): true}, m.st.EndedLives()); diff != "" {
		t.Errorf("after a terminate (-want +got):\n%s", diff)
	}
}

// TestALifeIsNotGivenTwice: an instance that is renamed during its create and retried on another host carries its old
// address's incarnation count. The new address may have a higher count.
func TestALifeIsNotGivenTwice(t *testing.T) {
	const db = spec.Address("instance.db")
	m := machineWithSpec(t, fleet(2, 1))
	for _, id := range []string{"1", "2"} {
		m.approve(nil, createOp("create-"+id, db, h0), actionOp("terminate-"+id, Terminate, db))
		m.run("create-" + id)
		m.run("terminate-" + id)
	}
	m.approve(nil, createOp("3", web0, h0))
	m.must(start("3"))
	s := fleet(2, 0)
	s.Moved = []spec.Moved{{From: web0, To: db}}
	m.approve(s)
	m.must(Command{Retarget: &Retarget{Operation: "3", Epoch: 1, To: h1, Error: "no space"}})
	m.must(finish("3", "nor there"))
	m.approve(nil, createOp("4", db, h0))
	if got := m.op("4").Build; got.Incarnation != 3 {
		t.Errorf("life %d of %s begins, it has had 2", got.Incarnation, db)
	}
}
