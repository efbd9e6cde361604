package state

import (
	"fmt"
	"testing"

	"github.com/novaplan/novaplan/spec"
)

// TestOutdate: an instance that was being created is frozen and keeps its host and addresses, because it may exist.
// Other running operations end, and every host is marked unread.
func TestOutdate(t *testing.T) {
	m := machineWithSpec(t, fleet(2, 2))
	m.mustRefuse(Invalid, Command{Outdate: &Outdate{}})
	first, second := createOp("9-1", web0, h0), createOp("9-2", web1, h1)
	m.approve(fleet(2, 2), first, second)
	m.must(start("9-1"))
	creating := m.op("9-1")
	events := m.st.LastEvent
	m.must(Command{Outdate: &Outdate{Why: "old", By: "restore", Unread: []spec.Address{"host.new"}, Incomplete: true}})
	in, ok := m.st.Instances.Get(string(creating.Instance))
	if !ok || in.Phase != Frozen || in.Why != "old" || in.Host != creating.To {
		t.Errorf("what was being created is %+v", in)
	}
	for id, op := range m.st.Operations.All() {
		if !op.Phase.Final() || op.Phase == Done {
			t.Errorf("operation %s is %s", id, op.Phase)
		}
	}
	for _, h := range m.st.Hosts.All() {
		if !h.Unread || !h.Outdated {
			t.Errorf("%s counts as read", h.Address)
		}
	}
	if _, ok := m.st.Hosts.Get("host.new"); !ok || !m.st.Incomplete {
		t.Error("a host that the record didn't know is not in it, or it counts as complete")
	}
	if len(in.Disks) == 0 {
		t.Error("it has no disks on record: the test doesn't test that one with disks goes")
	}
	if n := m.st.LastEvent - events; n != 1 {
		t.Errorf("%d events, want one summary", n)
	}
	// A takeover has read all hosts without finding the instance.
	m.must(Command{Freeze: &Freeze{Instance: creating.Instance, Thaw: true}})
	if _, ok := m.st.Instances.Get(string(creating.Instance)); ok {
		t.Error("what was never made is still on record")
	}
	m.must(Command{Survey: &Survey{Read: []spec.Address{h0, h1, "host.new"}, Whole: true}})
	if len(m.st.Unread()) > 0 || m.st.Incomplete {
		t.Error("hosts are unread after all of them were read")
	}
}

// TestGoneFromAnIncompleteRecord: a host can be declared gone even if the record doesn't know it.
func TestGoneFromAnIncompleteRecord(t *testing.T) {
	m := machineWithSpec(t, fleet(1, 0))
	m.must(Command{Outdate: &Outdate{Why: "old", Incomplete: true}})
	m.must(Command{Survey: &Survey{Gone: []spec.Address{"host.lost"}, By: "ops"}})
	if h, ok := m.st.Hosts.Get("host.lost"); !ok || h.Unread {
		t.Errorf("the host that is gone is %+v", h)
	}
}

// TestSurveyOfManyHosts expects a single event, because one per host would flood the history.
func TestSurveyOfManyHosts(t *testing.T) {
	m := machineWithSpec(t, fleet(1, 0))
	var hosts []spec.Address
	for i := range 50 {
		hosts = append(hosts, spec.Address(fmt.Sprintf("host.k%d", i)))
	}
	before := m.st.LastEvent
	m.must(Command{Survey: &Survey{Unread: hosts}})
	m.must(Command{Survey: &Survey{Read: hosts}})
	if n := m.st.LastEvent - before; n != 2 {
		t.Errorf("%d events, want 2", n)
	}
}

// TestOutdateOfAMove: running operations continue, but their hosts must be observed again.
func TestOutdateOfAMove(t *testing.T) {
	m := machineWithSpec(t, fleet(2, 1))
	m.approve(fleet(2, 1), createOp("9-1", web0, h0))
	m.must(start("9-1"))
	m.must(Command{Outdate: &Outdate{Why: "moved", GoesOn: true, Incomplete: true}})
	if op := m.op("9-1"); op.Phase != Running {
		t.Errorf("the create is %s", op.Phase)
	}
	if len(m.st.Unread()) != 2 || !m.st.Incomplete {
		t.Errorf("%d hosts are unread, incomplete %t", len(m.st.Unread()), m.st.Incomplete)
	}
	m.must(finish("9-1", ""))
}

// TestOnlyAbandonedCreatesAreDropped: thawing keeps an instance that a takeover found, whenever it was created.
func TestOnlyAbandonedCreatesAreDropped(t *testing.T) {
	m := machineWithSpec(t, fleet(1, 1))
	m.must(Command{
		Restore: &RecordFound{
			Instances: []Instance{{Address: web0, UUID: "u", Host: h0, Phase: Frozen, Why: "it may be elsewhere"}},
		},
	})
	m.must(Command{Freeze: &Freeze{Instance: web0, Thaw: true}})
	if in, ok := m.st.Instances.Get(string(web0)); !ok || in.Phase != Active {
		t.Errorf("it is %+v", in)
	}
}

// TestHostsOfAnIncompleteRecord: a host unknown to the record may hold newer instances, no matter which command
// observes it first.
func TestHostsOfAnIncompleteRecord(t *testing.T) {
	for name, c := range map[string]Command{
		"inventory": {SetInventory: &SetInventory{Host: "host.new", Name: "new", Inventory: Inventory{VCPUs: 8}}},
		"survey":    {Survey: &Survey{Unread: []spec.Address{"host.new"}}},
	} {
		for _, incomplete := range []bool{true, false} {
			m := machineWithSpec(t, fleet(1, 0))
			m.must(Command{Outdate: &Outdate{Why: "old", Incomplete: incomplete}})
			m.must(c)
			if h, _ := m.st.Hosts.Get("host.new"); h.Outdated != incomplete || incomplete && !h.Unread {
				t.Errorf("%s, incomplete %t: %+v", name, incomplete, h)
			}
			m.must(Command{Survey: &Survey{Read: []spec.Address{"host.new"}}})
			m.must(c)
			if h, _ := m.st.Hosts.Get("host.new"); h.Outdated {
				t.Errorf("%s: it was read, and is outdated again", name)
			}
		}
	}
}

// TestRestoreOfALaterLife: a later incarnation replaces the recorded one, which ended unobserved. An earlier one
// doesn't.
func TestRestoreOfALaterLife(t *testing.T) {
	m := machineWithSpec(t, fleet(1, 1))
	life := func(uuid string, incarnation uint32, generation uint64) Command {
		return Command{
			Restore: &RecordFound{
				Instances: []Instance{
					{Address: web0, UUID: uuid, Host: h0, Incarnation: incarnation, Generation: generation},
				},
			},
		}
	}
	m.must(life("second", 2, 9))
	m.mustRefuse(Invalid, life("first", 1, 10))
	m.mustRefuse(Invalid, life("twin", 2, 10))
	m.mustRefuse(Invalid, life("second", 2, 8))
	m.must(life("third", 3, 1))
	if in, _ := m.st.Instances.Get(string(web0)); in.UUID != "third" {
		t.Errorf("it is %s", in.UUID)
	}
}
