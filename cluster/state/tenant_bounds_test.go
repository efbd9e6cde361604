package state

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// machineWithTeams has the tenants shop and ci, whose first events are older than levelTeams.
func machineWithTeams(t *testing.T) *machine {
	m := exerciseStacks(t)
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelTeams}})
	return m
}

// requestOf returns an approval that leaves a tenant's spec as it is.
func (m *machine) requestOf(tenant, id string, ops ...Operation) Command {
	return Command{Approve: &Approve{
		Stack: tenant, Tenant: true, Base: m.st.Head(tenant), Request: id, PlanDigest: tenant, Operations: ops,
	}}
}

func exerciseTenantBounds(t *testing.T) *machine {
	m := machineWithTeams(t)
	m.must(m.requestOf("shop", "deploy"))
	m.must(m.requestOf("ci", "deploy"))
	m.must(createSessionCommand("s", Credential{Name: "ann", Tenant: "shop"}))
	return m
}

func TestAStackShortensOnlyItsOwnHistory(t *testing.T) {
	m := machineWithTeams(t)
	before := m.st
	for i := range maxEvents + 5 {
		if i == maxEvents {
			m.st = restoredFrom(t, m.st)
		}
		m.must(Command{Note: &Note{Kind: "token", Tenant: "shop"}})
		m.must(Command{Note: &Note{Kind: "plan", Tenant: "ci"}})
	}
	kept := 0
	for _, e := range before.History.All() {
		if _, ok := m.st.Event(e.Seq); ok != (e.Owner() != "ci") {
			t.Errorf("kept: %t, for %+v", ok, e)
		} else if ok {
			kept++
		}
	}
	if n := m.st.History.Len(); n != kept+2*maxEvents {
		t.Errorf("%d events, %d of them from before", n, kept)
	}
	if first, _ := m.st.HistoryOf(func(tenant string) bool { return tenant == "" }); first != 1 {
		t.Errorf("the fleet's history is complete from %d on", first)
	}
	first, n := m.st.HistoryOf(func(tenant string) bool { return tenant == "ci" })
	if first != before.LastEvent+11 || n != maxEvents {
		t.Errorf("ci has %d events from %d on", n, first)
	}
	m.must(m.requestOf("shop", "", actionOp("9-1", Reboot, web0.In("shop"))))
	m.must(Command{Cancel: &Cancel{Operations: []string{"9-1"}, Reason: strings.Repeat("é", maxEventText)}})
	if e, _ := m.st.Event(m.st.LastEvent); len(e.Message) > maxEventText+len("...") {
		t.Errorf("an event of %d bytes", len(e.Message))
	}
}

func TestRequestIDsAreEachStacksOwn(t *testing.T) {
	m := exerciseTenantBounds(t)
	for i := range maxRequests {
		m.must(m.requestOf("ci", fmt.Sprint(i)))
	}
	m.st = restoredFrom(t, m.st)
	approvals := m.st.Approvals
	if m.must(m.requestOf("shop", "deploy")); m.st.Approvals != approvals {
		t.Error("the retry of shop took effect again")
	}
	if _, kept := m.st.RequestOf("ci", "deploy"); kept {
		t.Errorf("ci has more than %d requests", maxRequests)
	}
}

func TestARequestKeepsItsOperationsWhenTheClockGoesBack(t *testing.T) {
	m := machineWithTeams(t)
	m.must(m.requestOf("shop", "deploy", actionOp("9-1", Reboot, web0.In("shop"))))
	m.now = m.now.Add(-2 * MaxClockJump)
	m.must(Command{Note: &Note{Kind: "test"}})
	if r, _ := m.st.RequestOf("shop", "deploy"); len(m.st.CausedBy(r)) != 1 {
		t.Errorf("%+v has lost its operation", r)
	}
}

func TestEachStackCanHaveAPendingPlan(t *testing.T) {
	m := machineWithTeams(t)
	const stacks = MaxPendingPlans + 1
	for i := range 2 * stacks {
		name := fmt.Sprint("team", i%stacks)
		manifest := *m.approval(tenant(name, 1)).Approve.Manifest
		manifest.Stack, manifest.Tenant = name, true
		m.must(Command{SubmitPlan: &SubmitPlan{Plan: PendingPlan{ID: fmt.Sprint(i), Manifest: manifest}}})
	}
	if n := m.st.Plans.Len(); n != stacks {
		t.Errorf("%d plans of %d stacks", n, stacks)
	}
}

func TestAStackEndsOnlyItsOwnSessions(t *testing.T) {
	m := exerciseTenantBounds(t)
	for i := range maxTenantSessions + 5 {
		m.now = m.now.Add(time.Millisecond)
		m.must(createSessionCommand(fmt.Sprint(i), Credential{Name: fmt.Sprint(i), Tenant: "ci"}))
	}
	if _, live := m.st.LiveSession("s", m.now); !live || m.st.Sessions.Len() != maxTenantSessions+1 {
		t.Errorf("%d sessions; that of shop is live: %t", m.st.Sessions.Len(), live)
	}
}

func TestATenantKeepsItsNewestFinishedOperations(t *testing.T) {
	m := machineWithTeams(t)
	others := m.st.Operations.Len()
	for i := range maxFinished + 5 {
		op := actionOp(fmt.Sprint("9-", i), Reboot, web0.In("ci"))
		op.Phase, op.Ended = Done, m.now.Add(time.Duration(i))
		m.st.Operations = m.st.Operations.With(op.ID, &op)
	}
	m.st = m.st.Reindex()
	m.must(m.requestOf("ci", ""))
	if _, kept := m.st.Operations.Get("9-4"); kept || m.st.Operations.Len() != others+maxFinished {
		t.Errorf("%d operations; an old one is kept: %t", m.st.Operations.Len(), kept)
	}
}

func TestAFailedBackupIsKeptUntilOneHasSucceeded(t *testing.T) {
	m := machineWithTeams(t)
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelDefaults}})
	in := &Instance{Address: web0.In("ci"), UUID: "u", Host: h0}
	m.st.Instances = m.st.Instances.With(string(in.Address), in)
	for i := range 2 {
		op := BackupOperation(&BackupJob{Asked: true}, Reason{})
		op.ID, op.Instance, op.Phase, op.Ended = fmt.Sprint("9-", i), in.Address, Failed, m.now.Add(time.Duration(i))
		m.st.Operations = m.st.Operations.With(op.ID, &op)
	}
	keptAfterTwoDays := func() (ids string) {
		m.st, m.now = m.st.Reindex(), m.now.Add(2*keepFinished)
		m.must(m.requestOf("ci", ""))
		for id := range m.st.Operations.Prefix("9-") {
			ids += id
		}
		return ids
	}
	if kept := keptAfterTwoDays(); kept != "9-1" || m.st.FailedBackups()[in.Address] == nil {
		t.Errorf("kept %q, want the last failure", kept)
	}
	m.st.Backups = m.st.Backups.With("b", &Backup{ID: "b", Instance: in.Address, UUID: in.UUID, At: m.now})
	if kept := keptAfterTwoDays(); kept != "" {
		t.Errorf("kept %q after a backup", kept)
	}
}

func TestATenantMakesALimitedNumberOfInstances(t *testing.T) {
	m := machineWithTeams(t)
	m.st.Lives = m.st.Lives.With("ci/instance.gone", maxLives)
	m.mustRefuse(LimitReached, m.requestOf("ci", "", createOp("9-1", web0.In("ci"), h0)))
	m.must(m.requestOf("ci", ""))
	m.must(m.requestOf("shop", "", createOp("9-1", web1.In("shop"), h0)))
}
