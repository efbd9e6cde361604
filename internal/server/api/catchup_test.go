package api_test

import (
	"crypto/tls"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/internal/server/api/auth"
)

// stalePlanner is a planner that knows an old record.
type stalePlanner struct {
	api.Planner
	st state.State
}

func (o stalePlanner) State() state.State { return o.st }

// laggingMember is a follower that was away: its record is of before then.
type laggingMember struct {
	*members
	server *httptest.Server
	behind atomic.Bool // it has heard the leader again, and nothing else yet
	holder auth.Holder // whose certificate connections have shown; none when it has no name
}

func newLaggingMember(t *testing.T) *laggingMember {
	a := &laggingMember{members: newMembers(t)}
	a.behind.Store(true)
	before := stalePlanner{a.ctl, a.rec.State()}
	ports := a.ports
	ports.Planner, ports.Executor, ports.Record = before, nil, readsOnly{a.rec}
	ports.Leader = func() (string, bool) { return a.inner.Listener.Addr().String(), false }
	ports.Forward, ports.IsCatchingUp = a.inner.Client().Transport, a.behind.Load
	ports.Auth = &auth.Authenticator{
		Tokens: before.State, Certificate: func(tls.ConnectionState) (auth.Holder, bool) {
			return a.holder, a.holder.Name != ""
		},
	}
	a.server = httptest.NewUnstartedServer(api.New(ports))
	a.server.Config.ConnContext = auth.ConnContext
	a.server.StartTLS()
	t.Cleanup(a.server.Close)
	return a
}

// get returns the code of the problem that a question is answered with; "": it is answered.
func (a *laggingMember) get(t *testing.T, path string, header http.Header) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, a.server.URL+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header = header
	resp, err := a.server.Client().Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	var p wire.Problem
	if err := json.NewDecoder(resp.Body).Decode(&p); err != nil {
		t.Fatal(err)
	}
	return p.Code
}

// TestWhoWasRevokedMeanwhile isn't let in by a member that was away: the leader decides what is asked of it, and nobody
// is told anything else before the member has caught up. Without a leader it tells what it knows to whom it knows.
func TestWhoWasRevokedMeanwhile(t *testing.T) {
	a := newLaggingMember(t)
	bearer := func(text string) http.Header { return http.Header{"Authorization": {"Bearer " + text}} }
	revoked, other := bearer(a.tokens[state.Admin]), bearer(a.tokens[state.Viewer])
	for id, token := range a.rec.State().Tokens.All() {
		if token.Role == state.Admin {
			a.propose(state.Command{RevokeToken: &state.RevokeToken{ID: id}})
		}
	}
	a.propose(state.Command{RevokeCertificate: &state.RevokeCertificate{Serial: "3f9a"}})
	id, text, hash := auth.NewToken()
	a.propose(state.Command{CreateToken: &state.CreateToken{ID: id, Name: "new", Role: state.Viewer, Hash: hash}})

	alice := auth.Holder{Name: "alice", Role: "admin", Serial: "3f9a"}
	thief := auth.Holder{Name: "gamma", Role: auth.RoleServer, Serial: "3f9a"}
	vouched := http.Header{}
	auth.Vouch(vouched, auth.Caller{Kind: auth.Unix, Name: "root", Role: state.Admin})
	for name, test := range map[string]struct {
		holder                auth.Holder
		header                http.Header
		asked, stale, without string // codes: through the leader, of the member itself, of that when nobody leads
	}{
		"a revoked token": {header: revoked, asked: wire.CodeUnauthorized, stale: wire.CodeUnavailable},
		"another token":   {header: other, stale: wire.CodeUnavailable},
		"a new token": {header: bearer(text), asked: wire.CodeUnavailable, stale: wire.CodeUnavailable,
			without: wire.CodeUnauthorized},
		"a revoked certificate": {holder: alice, asked: wire.CodeUnauthorized, stale: wire.CodeUnavailable},
		"another certificate": {holder: auth.Holder{Name: "bob", Role: "viewer", Serial: "3f9b"},
			stale: wire.CodeUnavailable},
		"a revoked member": {holder: thief, asked: wire.CodeUnauthorized, stale: wire.CodeUnavailable},
		"the word of a revoked member": {holder: thief, header: vouched, asked: wire.CodeNoLeader,
			stale: wire.CodeUnavailable},
	} {
		t.Run(name, func(t *testing.T) {
			a.holder = test.holder
			a.behind.Store(true)
			if code := a.get(t, "/v1/history", test.header); code != test.asked {
				t.Errorf("through the leader: %q, want %q", code, test.asked)
			}
			if code := a.get(t, "/v1/history?stale=true", test.header); code != test.stale {
				t.Errorf("of a member that was away: %q, want %q", code, test.stale)
			}
			a.behind.Store(false)
			if code := a.get(t, "/v1/history?stale=true", test.header); code != test.without {
				t.Errorf("without a leader: %q, want %q", code, test.without)
			}
		})
	}
}
