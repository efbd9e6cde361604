package state

import (
	"bytes"
	"reflect"
	"slices"
	"testing"
)

func TestASiteThatIsShutDownTakesNoWork(t *testing.T) {
	m := exerciseMaintenance(t)
	hold := Command{SetSite: &SetSite{Site: &Site{Stage: SiteStopping}, Stopped: []string{"c", "a", "b"}}}
	m.mustRefuse(NotReady, hold)
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelRealSize}})
	m.take(fleet(2, 1), Operation{ID: "20", Action: Stop, Instance: web0, From: h0})
	m.must(hold)
	m.mustRefuse(Stale, hold)
	m.mustRefuse(WrongPhase, start("20"))
	m.mustRefuse(WrongPhase, Command{Approve: &Approve{Base: m.st.Revision}})
	m.must(Command{SetSite: &SetSite{Site: &Site{Stage: SiteStarting}, Version: m.st.Site.Version, Started: []string{"b"}}})
	m.take(fleet(2, 1), Operation{ID: "21", Action: StartUp, Instance: web0, From: h0})

	var saved bytes.Buffer
	if err := Snapshot(m.st, &saved); err != nil {
		t.Fatal(err)
	}
	st, err := Restored(&saved)
	if err != nil || !reflect.DeepEqual(st.Site, m.st.Site) || !slices.Equal(st.Site.Guests, []string{"a", "c"}) {
		t.Fatalf("%+v, %v", st.Site, err)
	}
}
