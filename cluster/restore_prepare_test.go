package cluster

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// TestOutdated: operations that an archive shows as started or approved are neither continued nor undone.
func TestOutdated(t *testing.T) {
	m := NewMemory(state.Sim)
	defer m.Close()
	do := func(c state.Command) {
		t.Helper()
		if r, err := m.Propose(t.Context(), c); err != nil || r.Refused != nil {
			t.Fatal(err, r.Refused)
		}
	}
	do(state.Command{SetInventory: &state.SetInventory{Host: "host.a", Name: "a", Claimed: true,
		Inventory: state.Inventory{Version: 1, VCPUs: 8, MemoryMiB: 8192}}})
	s := &spec.Spec{
		Fleet: "default", Hosts: []spec.Host{{Address: "host.a", Name: "a", URI: "sim://", Mode: spec.ModeActive}},
	}
	var ops []state.Operation
	for i := range 2 {
		a := spec.Address("instance.web").Index(i)
		s.Instances = append(s.Instances, spec.Instance{Address: a, Name: "web", State: spec.Running})
		ops = append(ops, state.Operation{
			ID: state.OperationID(m.State(), i+1), Action: state.Create, Instance: a, To: "host.a",
			Build: &state.Instance{Address: a, UUID: fmt.Sprintf("00000000-0000-5000-8000-00000000000%d", i)},
		})
	}
	if r, err := Approve(t.Context(), m, state.Approve{Stack: "default", Request: "r"}, s, ops); err != nil ||
		r.Refused != nil {
		t.Fatal(err, r.Refused)
	}
	do(state.Command{Start: &state.Start{Operation: ops[0].ID, Epoch: m.Term()}})
	before := m.State()
	if len(before.Running()) != 1 || before.Instances.Len() != 1 {
		t.Fatalf("%d operations run: the test tests nothing", len(before.Running()))
	}
	st, err := prepareRestored(before, nil)
	if err != nil {
		t.Fatal(err)
	}
	for id, op := range st.Operations.All() {
		if !op.Phase.Final() || op.Phase == state.Done {
			t.Errorf("operation %s is %s", id, op.Phase)
		}
	}
	in, ok := st.Instances.Get(string(ops[0].Instance))
	if !ok || in.Phase != state.Frozen || st.Instances.Len() != 1 {
		t.Errorf("%d instances are recorded; of %+v nobody knows whether it was made", st.Instances.Len(), in)
	}
	if !st.IsHeld("") || !st.Restoration.NewServers {
		t.Errorf("the stack isn't held: %+v", st.Restoration)
	}
	if len(st.Unread()) != 1 || !st.Incomplete {
		t.Errorf("%d hosts are unread, want 1, and others may be missing", len(st.Unread()))
	}
	if st.Revision != before.Revision {
		t.Errorf("revision %d, was %d", st.Revision, before.Revision)
	}
}

// TestOutdatedKeepsWhatIsKnownNow: a restore keeps hosts that joined since the archive, as they may hold guests, and
// keeps later revocations.
func TestOutdatedKeepsWhatIsKnownNow(t *testing.T) {
	m := NewMemory(state.Sim)
	defer m.Close()
	do := func(c state.Command) {
		t.Helper()
		if r, err := m.Propose(t.Context(), c); err != nil || r.Refused != nil {
			t.Fatal(err, r.Refused)
		}
	}
	host := func(name string) state.Command {
		return state.Command{
			SetInventory: &state.SetInventory{
				Host: spec.NewAddress("host", name), Name: name, Inventory: state.Inventory{Version: 1},
			},
		}
	}
	do(host("a"))
	for _, id := range []string{"stays", "revoked"} {
		do(state.Command{CreateToken: &state.CreateToken{ID: id, Name: id, Role: state.Admin, Hash: make([]byte, 32)}})
	}
	old := m.State()
	do(host("b"))
	do(state.Command{RevokeToken: &state.RevokeToken{ID: "revoked", By: "ops"}})
	do(state.Command{
		RevokeCertificate: &state.RevokeCertificate{Serial: "3f9a", Name: "alice", Role: "admin", By: "ops"},
	})
	now := m.State()
	st, err := prepareRestored(old, &now)
	if err != nil {
		t.Fatal(err)
	}
	if len(st.Unread()) != 2 || st.Incomplete {
		t.Errorf("%d hosts are unread, want 2, and no other", len(st.Unread()))
	}
	if !st.CertificateRevoked("3f9a") {
		t.Error("the certificate lets alice in again")
	}
	for id, live := range map[string]bool{"stays": true, "revoked": false} {
		token, ok := st.Tokens.Get(id)
		if !ok || token.Live(st.Time, st.Time) != live || !live && token.RevokedBy != "ops" {
			t.Errorf("token %s: %+v", id, token)
		}
	}
}

// TestOutdatedRevokesForgottenTokens: a token that the current record has dropped was revoked long ago. That doesn't
// follow for a token that it never had.
func TestOutdatedRevokesForgottenTokens(t *testing.T) {
	at := time.Date(2026, 1, 1, 9, 0, 0, 0, time.UTC)
	apply := func(st state.State, later time.Duration, commands ...state.Command) state.State {
		t.Helper()
		for _, c := range commands {
			next, r := state.Apply(st,
				state.Entry{Index: st.Index + 1, Term: st.Term + 1, At: at.Add(later), Command: c})
			if r.Refused != nil {
				t.Fatal(r.Refused)
			}
			st = next
		}
		return st
	}
	bootstrap := func(id string) state.Command {
		return state.Command{
			Bootstrap: &state.Bootstrap{ClusterID: id, Fleet: "default", Mode: state.Sim, Level: state.Level},
		}
	}
	token := func(id string) state.Command {
		return state.Command{
			CreateToken: &state.CreateToken{ID: id, Name: id, Role: state.Admin, Hash: make([]byte, 32)},
		}
	}
	const day = 24 * time.Hour
	older := apply(state.State{}, 0, bootstrap("00000000-0000-5000-8000-000000000001"), token("t1"))
	newer := apply(older, day, token("t2"))
	revoked := apply(newer, 2*day, state.Command{RevokeToken: &state.RevokeToken{ID: "t1"}})
	login := func(id string) state.Command {
		c := token(id)
		c.CreateToken.Person, c.CreateToken.Expires = "ann", at.Add(day)
		return c
	}
	loggedIn := apply(older, 0, login("l1"), login("l2"))
	loggedOut := apply(loggedIn, time.Hour, state.Command{RevokeToken: &state.RevokeToken{ID: "l1"}}, login("l3"))
	back, err := prepareRestored(older, &newer)
	if err != nil {
		t.Fatal(err)
	}
	for name, tc := range map[string]struct {
		st, now state.State
		want    map[string]bool // whether each token is accepted
		whole   bool
	}{
		"login":     {loggedIn, loggedOut, map[string]bool{"l1": false, "l2": true}, true},
		"forgotten": {newer, apply(revoked, 40*day, token("t3")), map[string]bool{"t1": false, "t2": true}, true},
		"made between two archives, the older of which was restored": {newer, apply(back, 40*day, token("t3")),
			map[string]bool{"t1": true, "t2": true}, true},
		"another cluster's": {newer, apply(state.State{}, 40*day, bootstrap("00000000-0000-5000-8000-000000000002"),
			token("a"), token("b"), token("c"), token("d")),
			map[string]bool{"t1": true, "t2": true}, false},
		"it has gone back behind": {newer, older, map[string]bool{"t1": true, "t2": true}, true},
	} {
		st, err := prepareRestored(tc.st, &tc.now)
		if err != nil {
			t.Fatal(name, err)
		}
		for id, live := range tc.want {
			if token, ok := st.Tokens.Get(id); !ok || token.Live(st.Time, st.Time) != live {
				t.Errorf("%s: token %s: %+v, want it to let somebody in: %t", name, id, token, live)
			}
		}
		if st.Incomplete == tc.whole {
			t.Errorf("%s: incomplete %t", name, st.Incomplete)
		}
	}
}

// TestOutdatedKnowsThePresentEpoch: restoring an archive over its own successor shows that the hosts are ahead of the
// archive. A fresh record, or one of another cluster, gives no such information.
func TestOutdatedKnowsThePresentEpoch(t *testing.T) {
	m := NewMemory(state.Sim)
	defer m.Close()
	work := func() state.State {
		t.Helper()
		m.Depose()
		if r, err := m.Propose(t.Context(), state.Command{TakeUp: &state.BeginEpoch{Epoch: m.Term()}}); err != nil ||
			r.Refused != nil {
			t.Fatal(err, r.Refused)
		}
		return m.State()
	}
	old := work()
	now := work()
	foreign := now
	foreign.ClusterID = "00000000-0000-5000-8000-000000000001"
	for name, tc := range map[string]struct {
		st   state.State
		now  *state.State
		want uint64
	}{
		"the same cluster's": {old, &now, now.Epoch},
		"another cluster's":  {old, &foreign, old.Epoch},
		"a fresh one's":      {old, nil, old.Epoch},
	} {
		st, err := prepareRestored(tc.st, tc.now)
		if err != nil || st.Epoch != tc.want || st.Term < st.Epoch {
			t.Errorf("%s: the record knows of epoch %d in term %d, want %d: %v",
				name, st.Epoch, st.Term, tc.want, err)
		}
	}
	if st, err := prepareMoved(old); err != nil || st.Epoch != old.Epoch || st.Incomplete {
		t.Errorf("moved: the record knows of epoch %d, incomplete %t: %v", st.Epoch, st.Incomplete, err)
	}
}

func TestArchiveIsRaisedToTheFloor(t *testing.T) {
	at := time.Date(2026, 11, 24, 9, 0, 0, 0, time.UTC)
	old, r := state.Apply(state.State{}, state.Entry{
		Index: 1, Term: 1, At: at, Command: state.Command{Bootstrap: &state.Bootstrap{
			ClusterID: "00000000-0000-5000-8000-000000000001", Fleet: "default", Mode: state.Sim,
			Level: state.Floor - 1}},
	})
	if r.Refused != nil {
		t.Fatal(r.Refused)
	}
	if _, err := prepareRestored(old, &old); !errors.As(err, new(*state.LevelError)) {
		t.Errorf("beside members that don't know it: %v", err)
	}
	if st, err := prepareRestored(old, nil); err != nil || st.Level != state.Floor || !st.Incomplete {
		t.Errorf("level %d: %v", st.Level, err)
	}
}

// TestOutdatedKeepsTheStopsOfNow: a restore neither drops a later stop nor brings back one that has ended.
func TestOutdatedKeepsTheStopsOfNow(t *testing.T) {
	m := NewMemory(state.Sim)
	defer m.Close()
	do := func(c state.RecordFound) {
		t.Helper()
		if r, err := m.Propose(t.Context(), state.Command{Restore: &c}); err != nil || r.Refused != nil {
			t.Fatal(err, r.Refused)
		}
	}
	guest := func(name string) state.Instance {
		return state.Instance{Address: spec.NewAddress("instance", name), UUID: name, Host: "host.a"}
	}
	set := func(name string, lift bool) state.SetStop {
		return state.SetStop{Instance: guest(name).Address, UUID: name, Lift: lift}
	}
	if r, err := Approve(t.Context(), m, state.Approve{Stack: "default", Request: "r"}, &spec.Spec{Fleet: "default"},
		nil); err != nil || r.Refused != nil {
		t.Fatal(err, r.Refused)
	}
	do(state.RecordFound{Instances: []state.Instance{guest("stays"), guest("lifted"), guest("later")}})
	do(state.RecordFound{Stops: []state.SetStop{set("stays", false), set("lifted", false)}, By: "ann"})
	archive := m.State()
	do(state.RecordFound{Instances: []state.Instance{guest("new")}})
	do(state.RecordFound{Stops: []state.SetStop{set("lifted", true), set("later", false), set("new", false)}, By: "bob"})
	now := m.State()
	for range 2 { // The second restore replaces the first.
		st, err := prepareRestored(archive, &now)
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, in := range st.RecordedStops() {
			got += fmt.Sprintf("%s by %s, archived %t; ", in.UUID, in.RecordedStop.By, st.HasArchivedStop(in))
		}
		if got != "later by bob, archived false; stays by ann, archived false; " ||
			st.Restoration.Stops["new"].By != "bob" {
			t.Errorf("the stops are %q, and %v were carried over", got, st.Restoration.Stops)
		}
		now = st
	}
}
