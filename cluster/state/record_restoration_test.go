package state

import (
	"bytes"
	"testing"
)

func TestRestorationHoldsUntilItIsEnded(t *testing.T) {
	m := machineWithSpec(t, fleet(2, 2))
	m.mustRefuse(NotReady, Command{ResumeStacks: &ResumeStacks{Tenants: []string{""}}})
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelDrift}})
	head, _ := m.st.RevisionByNumber(m.st.Revision)
	m.must(Command{SubmitPlan: &SubmitPlan{Plan: PendingPlan{ID: "old", Manifest: *head}}})
	m.must(Command{SetRoll: &SetRoll{Roll: &Roll{}}})
	m.must(Command{SetSite: &SetSite{Site: &Site{Stage: SiteStopping}}})
	m.must(Command{Outdate: &Outdate{Why: "restored", Hold: true}})
	if m.st.Plans.Len() > 0 || m.st.Roll != nil || m.st.Site.Stage != SiteDown {
		t.Errorf("work of the archive goes on: %d plans, %+v, %+v", m.st.Plans.Len(), m.st.Roll, m.st.Site)
	}
	var saved bytes.Buffer
	if err := Snapshot(m.st, &saved); err != nil {
		t.Fatal(err)
	}
	st, err := Restored(&saved)
	if err != nil || !st.IsHeld("") || !st.IsHeld("any tenant") || !st.Restoration.NeedsTakeover() {
		t.Fatalf("after a restart: %+v, %v", st.Restoration, err)
	}
	m.must(Command{Survey: &Survey{Whole: true}})
	if !m.st.IsHeld("") || m.st.Restoration.NeedsTakeover() {
		t.Errorf("after a takeover: %+v", m.st.Restoration)
	}
	m.must(Command{ResumeStacks: &ResumeStacks{Tenants: []string{"unknown", ""}}})
	if m.st.Restoration != nil {
		t.Errorf("after the operator's word: %+v", m.st.Restoration)
	}
}
