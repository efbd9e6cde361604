package api_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/internal/server/api/auth"
)

// cookieClient sends requests as the page does.
type cookieClient struct {
	t      *testing.T
	client http.Client
	base   string
	header http.Header
}

func newCookieClient(t *testing.T, server *httptest.Server) *cookieClient {
	jar, _ := cookiejar.New(nil)
	return &cookieClient{
		t: t, client: http.Client{Jar: jar, Transport: server.Client().Transport, Timeout: time.Minute},
		base: server.URL, header: http.Header{"Origin": {server.URL}, wire.PageHeader: {"1"}},
	}
}

// send sends a request such as "GET /v1/session".
func (b *cookieClient) send(request string, body any) (*http.Response, error) {
	var data []byte
	if body != nil {
		data, _ = json.Marshal(body)
	}
	method, path, _ := strings.Cut(request, " ")
	req, err := http.NewRequestWithContext(context.Background(), method, b.base+path, bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	req.Header = b.header.Clone()
	resp, err := b.client.Do(req)
	if err == nil {
		b.t.Cleanup(func() { resp.Body.Close() })
	}
	return resp, err
}

func (b *cookieClient) expect(status int, request string, body any) *http.Response {
	b.t.Helper()
	resp, err := b.send(request, body)
	if err != nil {
		b.t.Fatal(err)
	}
	if resp.StatusCode != status {
		text := make([]byte, 500)
		n, _ := resp.Body.Read(text)
		b.t.Fatalf("%s with %v: %s, want %d: %s", request, b.header, resp.Status, status, text[:n])
	}
	return resp
}

func (b *cookieClient) logIn(req wire.SessionRequest) wire.Session {
	b.t.Helper()
	return decodeResponse[wire.Session](b.t, b.expect(200, "POST /v1/session", req))
}

func decodeResponse[T any](t *testing.T, resp *http.Response) (v T) {
	t.Helper()
	if err := json.NewDecoder(resp.Body).Decode(&v); err != nil {
		t.Fatal(err)
	}
	return v
}

func consoleLink(index int, kind string) wire.LinkRequest {
	return wire.LinkRequest{Console: &wire.ConsoleScope{Address: fmt.Sprintf("instance.vm[%d]", index), Kind: kind}}
}

// newLink returns the login request for a fresh link of the operator.
func (h *fixture) newLink(req wire.LinkRequest) wire.SessionRequest {
	h.t.Helper()
	link, err := h.as(state.Operator).CreateLink(h.t.Context(), req)
	if err != nil {
		h.t.Fatal(err)
	}
	return wire.SessionRequest{Link: link.Secret}
}

func TestSessionHasTheRoleOfItsToken(t *testing.T) {
	m := newMembers(t)
	b := newCookieClient(t, m.follower)
	b.expect(401, "GET /v1/session", nil)
	b.expect(401, "POST /v1/session", wire.SessionRequest{Token: "wrong"})
	b.expect(400, "POST /v1/session", wire.SessionRequest{Token: "a", Link: "b"})
	b.expect(413, "POST /v1/session", wire.SessionRequest{Token: strings.Repeat("a", 5000)})
	login := wire.SessionRequest{Token: m.tokens[state.Viewer]}
	cookie := b.expect(200, "POST /v1/session", login).Cookies()[0]
	if !cookie.HttpOnly || cookie.SameSite != http.SameSiteStrictMode || cookie.Secure {
		t.Errorf("the cookie without TLS: %s", cookie.Raw)
	}
	s := decodeResponse[wire.Session](t, b.expect(200, "GET /v1/session?stale=true", nil))
	if s.Name != "the viewer" || s.Role != "viewer" || s.Via != "token" || s.Expires.IsZero() {
		t.Errorf("session %+v", s)
	}
	b.expect(200, "GET /v1/history", nil)
	b.expect(403, "POST /v1/cancel", struct{}{})
	b.expect(403, "POST /v1/links", consoleLink(0, "vnc"))
	b.expect(401, "POST /v1/session", wire.SessionRequest{Link: cookie.Value})

	other := newCookieClient(t, m.follower)
	for _, value := range []string{s.ID + "_wrong", m.newLink(wire.LinkRequest{}).Link} {
		other.header.Set("Cookie", cookie.Name+"="+value)
		other.expect(401, "GET /v1/session", nil)
	}
	other.header.Set("X-Forwarded-Proto", "https")
	if cookie := other.expect(200, "POST /v1/session", login).Cookies()[0]; !cookie.Secure {
		t.Errorf("the cookie behind a proxy with TLS: %s", cookie.Raw)
	}
}

func TestSessionCannotProlongItself(t *testing.T) {
	h := newFixture(t)
	h.apply(h.as(state.Operator), h.encoded(fleet(1, "")), "build")
	b := newCookieClient(t, h.server)
	first := b.logIn(wire.SessionRequest{Token: h.tokens[state.Admin]})
	if again := b.logIn(wire.SessionRequest{}); again != first {
		t.Errorf("%+v became %+v", first, again)
	}
	b.expect(403, "POST /v1/links", wire.LinkRequest{})
	b.expect(403, "POST /v1/tokens", wire.TokenRequest{Name: "more", Role: "admin"})

	link := decodeResponse[wire.Link](t, b.expect(200, "POST /v1/links", consoleLink(0, "vnc")))
	guest := newCookieClient(t, h.server)
	if s := guest.logIn(wire.SessionRequest{Link: link.Secret}); s.Expires.After(first.Expires) {
		t.Errorf("%+v outlasts %+v", s, first)
	}
	guest.expect(200, "GET /v1/session?address=instance.vm[0]", nil)
	b.expect(200, "DELETE /v1/session", nil)
	guest.expect(401, "GET /v1/session?address=instance.vm[0]", nil)
}

func TestStreamEndsWithItsSession(t *testing.T) {
	for name, end := range map[string]func(*members, *cookieClient){
		"logout": func(_ *members, b *cookieClient) { b.expect(200, "DELETE /v1/session", nil) },
		"another login": func(m *members, b *cookieClient) {
			b.logIn(wire.SessionRequest{Token: m.tokens[state.Operator]})
		},
		"revocation": func(m *members, _ *cookieClient) {
			m.propose(state.Command{RevokeToken: &state.RevokeToken{ID: strings.Split(m.tokens[state.Viewer], "_")[1]}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMembers(t)
			b := newCookieClient(t, m.follower)
			b.logIn(wire.SessionRequest{Token: m.tokens[state.Viewer]})
			stream := b.expect(200, "GET /v1/events", nil)
			end(m, b)
			if text, err := io.ReadAll(stream.Body); err != nil ||
				!strings.Contains(string(text), "session has ended") {
				t.Errorf("%v: %s", err, text)
			}
		})
	}
}

func TestLinkWorksOnce(t *testing.T) {
	m := newMembers(t)
	login := m.newLink(wire.LinkRequest{})
	var opened atomic.Int32
	var browsers sync.WaitGroup
	for range 8 {
		browsers.Go(func() {
			b := newCookieClient(t, m.follower)
			b.header.Set("X-Forwarded-For", "192.0.2.7")
			switch resp, err := b.send("POST /v1/session", login); {
			case err == nil && resp.StatusCode == http.StatusOK:
				opened.Add(1)
			case err != nil || resp.StatusCode != http.StatusUnauthorized:
				t.Error(resp, err)
			}
		})
	}
	browsers.Wait()
	if opened.Load() != 1 {
		t.Errorf("opened %d times", opened.Load())
	}
	var history string
	for e := range m.rec.State().EventsAfter(0) {
		history += fmt.Sprintln(e.Message, "|", e.By, "|", e.From)
	}
	id, secret, _ := strings.Cut(login.Link, "_")
	for _, want := range []string{id + " made | token the operator", id + ", made by token the op", "for 192.0.2.7"} {
		if !strings.Contains(history, want) {
			t.Errorf("the history lacks %q:\n%s", want, history)
		}
	}
	if strings.Contains(history+m.log.String(), secret) {
		t.Error("the secret is in the history or the log")
	}
}

func TestConsoleLinkAllowsNothingElse(t *testing.T) {
	m := newMembers(t)
	m.apply(m.as(state.Operator), m.encoded(fleet(2, "")), "build")
	b := newCookieClient(t, m.follower)
	if s := b.logIn(m.newLink(consoleLink(0, "vnc"))); s.Role != "" || *s.Console != *consoleLink(0, "vnc").Console {
		t.Errorf("session %+v", s)
	}
	const own = "?address=instance.vm[0]&kind=vnc"
	b.expect(200, "GET /v1/session"+own, nil)
	for _, query := range []string{
		"", "?address=instance.vm[1]&kind=vnc", "?address=instance.vm[0]&kind=serial", "?address=instance.vm[0]&kind=v",
		own + "&kind=serial", own + "&address=instance.vm[1]",
	} {
		b.expect(401, "GET /v1/session"+query, nil)
		b.expect(401, "GET /v1/console/socket"+query, nil)
	}
	list := decodeResponse[wire.Consoles](t, b.expect(200, "GET /v1/console?address=instance.vm[0]", nil))
	if len(list.Consoles) != 1 || list.Consoles[0].Kind != "vnc" {
		t.Errorf("without a kind, the link reaches %+v", list.Consoles)
	}
	for route, role := range policies {
		if role != "anyone" && !strings.HasSuffix(route, "/session") && !strings.HasPrefix(route, "GET /v1/console") {
			b.expect(401, route+own, nil)
		}
	}
	b.expect(401, "POST /v1/session", wire.SessionRequest{})

	m.destroy(m.as(state.Operator))
	m.apply(m.as(state.Operator), m.encoded(fleet(1, "")), "again")
	b.expect(401, "GET /v1/session"+own, nil) // this is another instance
}

func TestSessionsShareABrowser(t *testing.T) {
	h := newFixture(t)
	h.apply(h.as(state.Operator), h.encoded(fleet(17, "")), "build")
	b := newCookieClient(t, h.server)
	login := b.logIn(wire.SessionRequest{Token: h.tokens[state.Viewer]})
	ids := map[string]string{"": login.ID}
	for i := range 17 {
		for _, kind := range []string{"serial", "vnc"} {
			id := b.logIn(h.newLink(consoleLink(i, kind))).ID
			if i == 0 { // the 32 later ones push these out
				id = login.ID
			}
			ids[fmt.Sprintf("?address=instance.vm[%d]&kind=%s", i, kind)] = id
		}
	}
	for query, id := range ids {
		if s := decodeResponse[wire.Session](t, b.expect(200, "GET /v1/session"+query, nil)); s.ID != id {
			t.Errorf("%s: %+v, want %s", query, s, id)
		}
	}
	for range 2 {
		b.expect(200, "DELETE /v1/session?address=instance.vm[1]&kind=vnc", nil)
	}
	b.expect(200, "GET /v1/history", nil)
	address, _ := url.Parse(b.base + "/v1/session")
	if n := len(b.client.Jar.Cookies(address)); n != 32 {
		t.Errorf("%d cookies, want the login and 31 consoles", n)
	}
}

func TestViewerCannotFloodTheHistory(t *testing.T) {
	h := newFixture(t)
	b := newCookieClient(t, h.server)
	for range 150 {
		resp, err := b.send("POST /v1/session", wire.SessionRequest{Token: h.tokens[state.Viewer]})
		if err == nil && resp.StatusCode == http.StatusTooManyRequests {
			return
		}
	}
	t.Error("no login was refused")
}

func TestOtherSitesCannotUseACertificate(t *testing.T) {
	h := newFixture(t)
	ports, expires := h.ports, time.Now().Add(time.Hour)
	ports.Page.PublicURL = "https://ops.example/novaplan"
	ports.Auth = &auth.Authenticator{Tokens: h.rec.State, Certificate: func(tls.ConnectionState) (auth.Holder, bool) {
		return auth.Holder{Name: "alice", Role: "admin", Serial: "a1", Expires: expires}, true
	}}
	server := httptest.NewTLSServer(api.New(ports))
	t.Cleanup(server.Close)
	b := newCookieClient(t, server)
	const page = " " + wire.PageHeader + "=1"
	for headers, want := range map[string]struct{ write, upgrade int }{
		"":                                  {200, 200},
		"Origin=" + server.URL + page:       {200, 200},
		"Origin=" + server.URL:              {403, 200},
		"Origin=https://127.0.0.1:1" + page: {403, 403},
		"Origin=null" + page:                {403, 403},
		"Origin=https://ops.example" + page: {200, 200},
		"Origin=https://ops.exam" + page:    {403, 403},
		"Sec-Fetch-Site=same-site" + page:   {403, 403},

		"Origin=https://a.example Sec-Fetch-Site=same-origin" + page: {200, 200},
		"Origin=https://a.example X-Forwarded-Host=a.example" + page: {200, 200},
		"Origin=http://a.example X-Forwarded-Host=a.example" + page:  {403, 403},
	} {
		clear(b.header)
		for header := range strings.FieldsSeq(headers) {
			name, value, _ := strings.Cut(header, "=")
			b.header.Set(name, value)
		}
		b.expect(want.write, "POST /v1/links", wire.LinkRequest{})
		b.header.Set("Upgrade", "websocket")
		b.expect(want.upgrade, "GET /v1/session", nil)
	}
	b.header = http.Header{"Origin": {"https://tool.example"}, "Authorization": {"Bearer " + h.tokens[state.Viewer]}}
	b.expect(200, "POST /v1/links", wire.LinkRequest{})

	s := newCookieClient(t, server).logIn(wire.SessionRequest{})
	if s.Via != "certificate" || !s.Expires.Equal(expires) {
		t.Errorf("session %+v, want it to end with the certificate", s)
	}
}

// openDisplay connects to the VNC display of vm[0], and returns the error with which the server closes it at once.
func (b *cookieClient) openDisplay(viewer int) (*websocket.Conn, error) {
	b.t.Helper()
	address := fmt.Sprint(b.base, "/v1/console/socket?address=instance.vm[0]&kind=vnc&viewer=", viewer)
	conn, _, err := websocket.Dial(b.t.Context(), address,
		&websocket.DialOptions{HTTPClient: &b.client, HTTPHeader: b.header})
	if err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() { _ = conn.CloseNow() })
	_, _, err = conn.Read(b.t.Context())
	return conn, err
}

func TestConsoleLinkCannotFloodTheHistory(t *testing.T) {
	f := newConsoleFixture(t)
	b := newCookieClient(t, f.follower)
	b.logIn(f.newLink(consoleLink(0, "vnc")))
	var err error
	for viewer := range 80 {
		var conn *websocket.Conn
		if conn, err = b.openDisplay(viewer); err != nil {
			break
		}
		_ = conn.Close(websocket.StatusNormalClosure, "")
	}
	if websocket.CloseStatus(err) != 4429 || !strings.Contains(err.Error(), "too often") {
		t.Fatalf("the last visit: %v", err)
	}
	before := strings.Count(f.log.String(), "console opened")
	for range 10 { // These pass the limit on sockets only if the closed ones no longer count.
		if _, err := b.openDisplay(59); err != nil {
			t.Fatalf("a reconnection: %v", err)
		}
	}
	if after := strings.Count(f.log.String(), "console opened"); after != before {
		t.Errorf("%d notes became %d", before, after)
	}
}

func TestSessionHasLimitedSockets(t *testing.T) {
	f := newConsoleFixture(t)
	b := newCookieClient(t, f.follower)
	b.logIn(f.newLink(consoleLink(0, "vnc")))
	for i := range 65 {
		if _, err := b.openDisplay(0); (websocket.CloseStatus(err) == 4429) != (i == 64) {
			t.Fatalf("socket %d: %v", i, err)
		}
	}
	b.logIn(f.newLink(consoleLink(0, "vnc")))
	if _, err := b.openDisplay(0); err != nil {
		t.Errorf("another session: %v", err)
	}
}

func TestConsoleSessionIsShort(t *testing.T) {
	h, _ := observedFixture(t, fleet(1, ""))
	for setting, want := range map[time.Duration]time.Duration{0: 2 * time.Hour, time.Hour: time.Hour} {
		h.ports.Page.SessionLifetime = setting
		s := newCookieClient(t, h.serve(h.ports)).logIn(h.newLink(consoleLink(0, "vnc")))
		if got := s.Expires.Sub(h.rec.State().Time).Round(time.Hour); got != want {
			t.Errorf("with session_lifetime %s: %s, want %s", setting, got, want)
		}
	}
}

func TestAdminRevokesSessionsAndLinks(t *testing.T) {
	f := newConsoleFixture(t)
	b, admin := newCookieClient(t, f.follower), f.as(state.Admin)
	unused, session := f.newLink(wire.LinkRequest{}), b.logIn(f.newLink(consoleLink(0, "vnc")))
	display, err := b.openDisplay(0)
	if err != nil {
		t.Fatal(err)
	}
	list, err := admin.Sessions(t.Context())
	if err != nil || len(list.Sessions) != 2 || !list.Sessions[0].Link || list.Sessions[1].ID != session.ID {
		t.Fatalf("%+v, %v", list, err)
	}
	for _, s := range list.Sessions {
		if err := admin.RevokeSession(t.Context(), s.ID); err != nil {
			t.Fatal(err)
		}
	}
	f.awaitClose(display)
	b.expect(401, "POST /v1/session", unused)
}

func TestRefusedLinkStaysValid(t *testing.T) {
	f := newConsoleFixture(t)
	b := newCookieClient(t, f.follower)
	login, console := f.newLink(wire.LinkRequest{}), f.newLink(consoleLink(0, "vnc"))
	b.expect(400, "POST /v1/session", wire.SessionRequest{Link: login.Link, For: "console"})
	b.expect(400, "POST /v1/session", wire.SessionRequest{Link: console.Link, For: "login"})
	own := b.logIn(wire.SessionRequest{Token: f.tokens[state.Admin]})
	b.expect(409, "POST /v1/session", login)
	b.logIn(wire.SessionRequest{Link: console.Link, For: "console"})
	if got := b.logIn(wire.SessionRequest{}); got != own {
		t.Errorf("%+v became %+v", own, got)
	}
	b.expect(200, "DELETE /v1/session", nil)
	first := b.logIn(login)
	b.logIn(f.newLink(wire.LinkRequest{}))
	if _, kept := f.rec.State().Sessions.Get(first.ID); kept {
		t.Error("a link of the same owner didn't replace the session")
	}
}
