package state

import (
	"testing"

	"github.com/novaplan/novaplan/spec"
)

// TestSurvey: an unread host stays marked and recorded until it is read or declared gone.
func TestSurvey(t *testing.T) {
	unread := func(m *machine) string {
		names := ""
		for _, h := range m.st.Unread() {
			names += h.Name + " "
		}
		return names
	}
	m := machineWithSpec(t, fleet(3, 0))
	m.must(Command{Survey: &Survey{Unread: []spec.Address{h0, h1, "host.left"}, By: "ops"}})
	if got := unread(m); got != "h0 h1 left " {
		t.Errorf("unread: %q", got)
	}
	m.must(Command{Survey: &Survey{Read: []spec.Address{h0}}})
	m.approve(fleet(1, 0)) // h1 leaves the spec
	if got := unread(m); got != "h1 left " {
		t.Errorf("unread after h1 left the spec: %q", got)
	}
	m.must(Command{Survey: &Survey{Gone: []spec.Address{h1, "host.never"}, By: "ops"}})
	m.must(Command{Survey: &Survey{Gone: []spec.Address{"host.left"}, By: "ops"}})
	if got := unread(m); got != "" {
		t.Errorf("unread at the end: %q", got)
	}
	if _, ok := m.st.Hosts.Get("host.left"); ok {
		t.Error("a host that is gone and left the spec is still on record")
	}
	words := 0
	for _, e := range m.st.History.All() {
		if e.By == "ops" && e.Kind == "host" {
			words++
		}
	}
	if words != 3 {
		t.Errorf("%d events of what ops said, want 3", words)
	}
}

// TestGoneHolds: a host stays declared gone until it is read, or until the record no longer knows whether it was read.
func TestGoneHolds(t *testing.T) {
	gone := Command{Survey: &Survey{Gone: []spec.Address{h0}, By: "ops"}}
	host := func(m *machine) Host {
		h, ok := m.st.Hosts.Get(string(h0))
		if !ok {
			t.Fatal("it is on record no more")
		}
		return *h
	}
	claimed := func() *machine {
		m := machineWithSpec(t, fleet(2, 0))
		h := host(m)
		m.must(Command{SetInventory: &SetInventory{Host: h0, Name: h.Name, Inventory: h.Inventory, Claimed: true}})
		return m
	}
	seen := host(claimed())
	for name, c := range map[string]struct {
		then Command
		want bool
	}{
		"said again":      {gone, true},
		"another is read": {Command{Survey: &Survey{Read: []spec.Address{h1}}}, true},
		"seen as it was": {Command{
			SetInventory: &SetInventory{Host: h0, Name: seen.Name, Inventory: seen.Inventory, Claimed: true},
		}, false},
		"read":     {Command{Survey: &Survey{Read: []spec.Address{h0}}}, false},
		"unread":   {Command{Survey: &Survey{Unread: []spec.Address{h0}}}, false},
		"outdated": {Command{Outdate: &Outdate{Why: "an archive"}}, false},
	} {
		m := claimed()
		m.must(gone)
		if h := host(m); !h.Gone || h.Unread || !h.Claimed {
			t.Errorf("%s: before, it is %+v", name, h)
		}
		m.must(c.then)
		if got := host(m).Gone; got != c.want {
			t.Errorf("%s: gone %t, want %t", name, got, c.want)
		}
	}
}

// TestGoneHost: a claimed host that is gone and not in the spec is forgotten, but only after its operations have
// ended.
func TestGoneHost(t *testing.T) {
	m := machineWithSpec(t, fleet(2, 0))
	h, _ := m.st.Hosts.Get(string(h1))
	m.must(Command{SetInventory: &SetInventory{Host: h1, Name: h.Name, Inventory: h.Inventory, Claimed: true}})
	m.approve(fleet(1, 0), Operation{ID: "9-1", Action: Unclaim, From: h1})
	m.must(start("9-1"))
	m.must(Command{Survey: &Survey{Gone: []spec.Address{h1}, By: "ops"}})
	if h, ok := m.st.Hosts.Get(string(h1)); !ok || !h.Gone {
		t.Errorf("while it is let go it is %+v", h)
	}
	m.must(finish("9-1", "no answer"))
	m.must(Command{Survey: &Survey{Read: []spec.Address{h1}}})
	m.must(Command{Survey: &Survey{Gone: []spec.Address{h1}, By: "ops"}})
	if h, ok := m.st.Hosts.Get(string(h1)); ok {
		t.Errorf("it stays as %+v", h)
	}
}

// exerciseDepartures releases one host, and forgets another that is gone.
func exerciseDepartures(t *testing.T) *machine {
	m := machineWithSpec(t, fleet(3, 0))
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelDefaults}})
	for _, address := range []spec.Address{h1, h2} {
		h, _ := m.st.Hosts.Get(string(address))
		m.must(Command{SetInventory: &SetInventory{Host: address, Name: h.Name, Inventory: h.Inventory, Claimed: true}})
	}
	m.approve(fleet(1, 0), Operation{ID: "9-1", Action: Unclaim, From: h1})
	m.must(start("9-1"))
	m.must(finish("9-1", ""))
	m.must(Command{Survey: &Survey{Gone: []spec.Address{h2}, By: "ops"}})
	return m
}

func TestEachDepartureIsCountedOnce(t *testing.T) {
	if st := exerciseDepartures(t).st; st.Departures != 2 || st.Hosts.Len() != 1 {
		t.Errorf("%d departures, and %d hosts are left", st.Departures, st.Hosts.Len())
	}
}
