package api_test

import (
	"cmp"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coreos/go-oidc/v3/oidc/oidctest"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/internal/server/api/sso"
)

// These tests need answers that a real provider never gives. internal/server/web/test/page/signon.js uses a real one.

type idClaims map[string]any

// code returns the code for which the fake provider issues ann's ID token with these changes.
func (c idClaims) code() string {
	data, _ := json.Marshal(c)
	return string(data)
}

func fakeProvider() http.Handler {
	public, key, _ := ed25519.GenerateKey(nil)
	mux := http.NewServeMux()
	mux.Handle("/keys", &oidctest.Server{
		PublicKeys: []oidctest.PublicKey{{PublicKey: public, KeyID: "k", Algorithm: "EdDSA"}},
	})
	mux.HandleFunc("/.well-known/", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"issuer": "%s", "authorization_endpoint": "%[1]s/auth", "token_endpoint": "%[1]s/token",
			"jwks_uri": "%[1]s/keys", "userinfo_endpoint": "%[1]s/me",
			"id_token_signing_alg_values_supported": ["EdDSA"]}`, "https://"+r.Host)
	})
	mux.HandleFunc("/me", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"sub": "u1", "groups": ["admins"]}`)
	})
	mux.HandleFunc("/token", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		claims, signer := idClaims{
			"iss": "https://" + r.Host, "aud": "np", "exp": time.Now().Add(time.Hour).Unix(), "sub": "u1",
			"email": "ann@example.org", "groups": "shop",
		}, key
		code := cmp.Or(r.FormValue("code"), r.FormValue("device_code"))
		if json.Unmarshal([]byte(code), &claims) != nil {
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprintf(w, `{"error": %q}`, code)
			return
		}
		if claims["other key"] != nil {
			_, signer, _ = ed25519.GenerateKey(nil)
		}
		fmt.Fprintf(w, `{"access_token": "a", "id_token": %q}`,
			oidctest.SignIDToken(signer, "k", "EdDSA", claims.code()))
	})
	return mux
}

func newSignOnFixture(t *testing.T, provider http.Handler) *fixture {
	server := httptest.NewTLSServer(provider)
	t.Cleanup(server.Close)
	h, cas := newFixture(t), x509.NewCertPool()
	cas.AddCert(server.Certificate())
	signOn := sso.New(&sso.Config{Issuer: server.URL, ClientID: "np", CAs: cas, Groups: map[string][]wire.Grant{
		"admins": {{Role: "admin"}},
		"shop":   {{Role: "operator", Stack: "shop"}},
		"audit":  {{Role: "viewer", Stack: "shop"}, {Role: "viewer", Stack: "lab"}},
	}})
	h.ports.SignOn = func() *sso.Provider { return signOn }
	h.server = h.serve(h.ports)
	return h
}

const beginLogin, finishLogin = "POST /v1/login/begin", "POST /v1/login"

func TestSignOnVerifiesWhatTheProviderSays(t *testing.T) {
	h := newSignOnFixture(t, fakeProvider())
	for name, tc := range map[string]struct {
		changes idClaims
		status  int
		who     string
	}{
		"plain":                {nil, 200, "ann@example.org operator shop"},
		"groups from userinfo": {idClaims{"groups": nil}, 200, "ann@example.org admin "},
		"unverified address":   {idClaims{"email_verified": false}, 200, "u1 operator shop"},
		"two lines as a name":  {idClaims{"email": "a\nb"}, 200, "u1 operator shop"},
		"long name":            {idClaims{"email": strings.Repeat("a", 129)}, 200, "u1 operator shop"},
		"no known group":       {idClaims{"groups": []any{"Admins", 1}}, 403, ""},
		"another's userinfo":   {idClaims{"groups": nil, "sub": "u2"}, 401, ""},
		"no subject":           {idClaims{"sub": ""}, 401, ""},
		"other nonce":          {idClaims{"nonce": ""}, 401, ""},
		"other issuer":         {idClaims{"iss": "other"}, 401, ""},
		"other audience":       {idClaims{"aud": "other"}, 401, ""},
		"other party":          {idClaims{"aud": []string{"np", "other"}, "azp": "other"}, 401, ""},
		"other key":            {idClaims{"other key": true}, 401, ""},
		"expired":              {idClaims{"exp": 1}, 401, ""},
	} {
		t.Run(name, func(t *testing.T) {
			b, page := newCookieClient(t, h.server), h.server.URL+"/"
			begun := decodeResponse[wire.BegunLogin](t, b.expect(200, beginLogin, wire.BeginLoginRequest{Page: page}))
			to, _ := url.Parse(begun.URL)
			claims := idClaims{"nonce": to.Query().Get("nonce")}
			maps.Copy(claims, tc.changes)
			req := wire.FinishLoginRequest{Page: page, Secret: begun.Secret, Code: claims.code(), State: "other"}
			b.expect(401, finishLogin, req)
			req.State = to.Query().Get("state")
			if answer, _ := io.ReadAll(b.expect(tc.status, finishLogin, req).Body); tc.status != 200 {
				b.expect(401, "GET /v1/session", nil)
				return
			} else if strings.Contains(string(answer), "np_") {
				t.Errorf("the page gets a token: %s", answer)
			}
			s := decodeResponse[wire.Session](t, b.expect(200, "GET /v1/session", nil))
			if s.Name+" "+s.Role+" "+s.Stack != tc.who || s.Expires.IsZero() {
				t.Errorf("logged in as %+v", s)
			}
		})
	}
	h.ports.Page.PublicURL = "https://ops.example"
	b := newCookieClient(t, h.serve(h.ports))
	b.expect(400, beginLogin, wire.BeginLoginRequest{Page: "https://other.example/"})
	b.expect(200, beginLogin, wire.BeginLoginRequest{Page: "https://ops.example/"})
	b.expect(409, beginLogin, wire.BeginLoginRequest{}) // This provider has no device codes.
}

func TestSignOnOffersOnlyOnesOwnRoles(t *testing.T) {
	h := newSignOnFixture(t, fakeProvider())
	b := newCookieClient(t, h.server)
	finish := func(req wire.FinishLoginRequest) wire.Login {
		return decodeResponse[wire.Login](t, b.expect(200, finishLogin, req))
	}
	both := wire.FinishLoginRequest{Secret: idClaims{"groups": []string{"shop", "audit"}}.code()}
	first, second := finish(both), finish(both)
	if got := fmt.Sprint(first.Choices); got != "[viewer of stack lab operator of stack shop]" || first.Token != nil {
		t.Errorf("%+v", first)
	}
	b.expect(401, finishLogin, wire.FinishLoginRequest{Ticket: first.Ticket, Stack: new("lab")})
	b.expect(400, finishLogin, wire.FinishLoginRequest{Ticket: second.Ticket})
	b.expect(403, finishLogin, wire.FinishLoginRequest{Ticket: second.Ticket, Stack: new("")})
	choice := wire.FinishLoginRequest{Ticket: finish(both).Ticket, Stack: new("lab")}
	token := finish(choice).Token
	if token.Role != "viewer" || token.Stack != "lab" || token.Expires.IsZero() {
		t.Errorf("%+v", token.Token)
	}
	b.expect(401, finishLogin, choice)
	for range 2 { // A browser that has borrowed the token doesn't revoke it by logging out.
		b.logIn(wire.SessionRequest{Token: token.Secret})
		b.expect(200, "DELETE /v1/session", nil)
	}
	for code, want := range map[string]string{"authorization_pending": "pending", "slow_down": "slow-down"} {
		if got := finish(wire.FinishLoginRequest{Secret: code}); got.Status != want {
			t.Errorf("%s: %+v", code, got)
		}
	}
}

func TestSignOnTicketsExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tickets sso.Tickets
		ticket := tickets.Issue(&sso.Person{ID: "ann"})
		if time.Sleep(6 * time.Minute); tickets.Redeem(ticket) != nil {
			t.Error("the ticket is still valid")
		}
	})
}

func TestSignOnOfStrangersIsBounded(t *testing.T) {
	h := newSignOnFixture(t, fakeProvider())
	b, before := newCookieClient(t, h.server), h.rec.State()
	for n := 0; ; n++ {
		resp, err := b.send(finishLogin, wire.FinishLoginRequest{Secret: "invalid_grant"})
		if err != nil || n == 300 {
			t.Fatalf("no limit after %d tries: %v", n, err)
		} else if resp.StatusCode == http.StatusTooManyRequests {
			break
		}
	}
	if st := h.rec.State(); st.Index > before.Index+10 || st.Tokens.Len() != before.Tokens.Len() {
		t.Errorf("%d entries were written", st.Index-before.Index)
	}
	b.logIn(wire.SessionRequest{Token: h.tokens[state.Viewer]})
}

func TestSignOnWithAHangingProvider(t *testing.T) {
	const places = 64
	release, provider := make(chan struct{}), fakeProvider()
	h := newSignOnFixture(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		<-release
		provider.ServeHTTP(w, r)
	}))
	var logins sync.WaitGroup
	defer logins.Wait()
	defer close(release)
	ended := make(chan error, places+1)
	for range places + 1 {
		logins.Go(func() {
			_, err := h.ports.SignOn().Begin(t.Context(), h.server.URL)
			ended <- err
		})
	}
	if err := <-ended; api.AsError(err).Code != wire.CodeOverloaded {
		t.Errorf("one login too many: %v", err)
	}
	newCookieClient(t, h.server).logIn(wire.SessionRequest{Token: h.tokens[state.Viewer]})
}
