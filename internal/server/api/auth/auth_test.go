package auth

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/platform"
)

var noon = time.Date(2026, 11, 23, 12, 0, 0, 0, time.UTC)

// fixture is an authenticator with two tokens and a clock.
type fixture struct {
	Authenticator
	now            time.Time
	good, short    string
	goodID         string
	st             state.State
	failures       []string
	certName, role string
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	d := &fixture{now: noon}
	add := func(name string, role state.Role, expires time.Time) (id, text string) {
		id, text, hash := NewToken()
		d.st.Tokens = d.st.Tokens.With(id, &state.Token{ID: id, Name: name, Role: role, Hash: hash, Expires: expires})
		return id, text
	}
	d.goodID, d.good = add("ci", state.Operator, time.Time{})
	_, d.short = add("short", state.Viewer, noon.Add(time.Hour))
	d.Tokens = func() state.State { return d.st }
	d.Now = func() time.Time { return d.now }
	d.OnFailed(func(from, why string, times int) {
		d.failures = append(d.failures, fmt.Sprintf("%s %s %d", from, strings.Fields(why)[0], times))
	})
	d.Certificate = func(tls.ConnectionState) (Holder, bool) {
		return Holder{Name: d.certName, Role: d.role, Serial: "3f9a"}, d.certName != ""
	}
	return d
}

func request(token string) *http.Request {
	r := httptest.NewRequest("GET", "/v1/status", nil)
	r.RemoteAddr = "192.0.2.7:4711"
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	return r
}

func TestTokensLetIn(t *testing.T) {
	d := newFixture(t)
	got, err := d.Authenticate(request(d.good))
	want := Caller{Kind: ByToken, Name: "ci", ID: d.goodID, Role: state.Operator, From: "192.0.2.7:4711"}
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Fatalf("%v\n%s", err, diff)
	}
	if strings.Contains(fmt.Sprint(got), d.good[len(d.good)-64:]) {
		t.Error("a caller shows the token's secret")
	}
	if _, err := d.Authenticate(request(d.short)); err != nil {
		t.Error(err)
	}
	d.now = noon.Add(time.Hour)
	if _, err := d.Authenticate(request(d.short)); !errors.Is(err, ErrLogin) {
		t.Errorf("an expired token: %v", err)
	}
}

// A token that another member has just made lets its owner in here as well.
func TestATokenOnItsWayIsWaitedFor(t *testing.T) {
	d := newFixture(t)
	before, waited := d.st, 0
	d.st = state.State{}
	d.Await = func(_ context.Context, known func() bool) {
		waited++
		if known() {
			t.Error("known before it came")
		}
		d.st = before
		known()
	}
	if c, err := d.Authenticate(request(d.good)); err != nil || c.ID != d.goodID {
		t.Errorf("%+v, %v", c, err)
	}
	if _, err := d.Authenticate(request(d.good)); err != nil || waited != 1 {
		t.Errorf("waited %d times, %v", waited, err)
	}
	_, nobodys, _ := NewToken()
	d.Await = func(_ context.Context, known func() bool) { known() }
	if _, err := d.Authenticate(request(nobodys)); !errors.Is(err, ErrLogin) {
		t.Errorf("a token that nobody made: %v", err)
	}
}

func TestMalformedTokenIsRefused(t *testing.T) {
	d := newFixture(t)
	_, stranger, _ := NewToken()
	other := d.good[:len(d.good)-1] + "x"
	for name, header := range map[string]string{
		"stranger": "Bearer " + stranger, "wrong secret": "Bearer " + other, "empty": "Bearer ",
		"basic":     "Basic " + d.good,
		"no secret": "Bearer np_" + d.goodID, "cut": "Bearer " + d.good[:len(d.good)-1],
		"longer": "Bearer " + d.good + "0",
	} {
		d.now = d.now.Add(time.Hour) // long enough to try again
		r := request("")
		r.Header.Set("Authorization", header)
		c, err := d.Authenticate(r)
		if !errors.Is(err, ErrLogin) || c.Role != "" {
			t.Errorf("%s: %+v, %v", name, c, err)
		}
		if strings.Contains(fmt.Sprint(err, d.failures), d.good[16:]) {
			t.Errorf("%s: the secret is in what is said", name)
		}
	}
}

func TestGuessingIsSlow(t *testing.T) {
	d := newFixture(t)
	tries := 0
	for range 1000 {
		if _, err := d.Authenticate(request("np_guess")); errors.Is(err, ErrLogin) {
			tries++
		}
	}
	if tries != loginBurst {
		t.Errorf("%d guesses were not told to wait, want %d", tries, loginBurst)
	}
	if _, err := d.Authenticate(request(d.good)); err != nil {
		t.Errorf("a valid token from where was guessed: %v", err)
	}
	elsewhere := request(d.good)
	elsewhere.RemoteAddr = "192.0.2.8:1"
	if _, err := d.Authenticate(elsewhere); err != nil {
		t.Errorf("from elsewhere: %v", err)
	}
	if diff := cmp.Diff([]string{"192.0.2.7 the 1"}, d.failures); diff != "" {
		t.Errorf("reports (-want +got):\n%s", diff)
	}
	d.now = d.now.Add(reportEvery)
	_, _ = d.Authenticate(request("np_guess"))
	if len(d.failures) != 2 || d.failures[1] != fmt.Sprintf("192.0.2.7 the %d", 1000) {
		t.Errorf("a minute later: %v", d.failures)
	}
}

// TestManyAddressesFillNoHistory: whoever owns many addresses, or a network of IPv6, is told of as one who owns few.
func TestManyAddressesFillNoHistory(t *testing.T) {
	d := newFixture(t)
	var reports []string
	d.OnFailed(func(_, why string, _ int) { reports = append(reports, why) })
	guess := func(from string) {
		r := request("np_guess")
		r.RemoteAddr = from
		_, _ = d.Authenticate(r)
	}
	for i := range 1000 {
		guess(fmt.Sprintf("198.51.%d.%d:1", i/256, i%256))
	}
	if len(reports) != reportBurst {
		t.Errorf("%d reports of 1000 addresses at once, want %d", len(reports), reportBurst)
	}
	d.now = d.now.Add(reportEvery)
	guess("203.0.113.9:1")
	if last := reports[len(reports)-1]; len(reports) != reportBurst+1 ||
		!strings.Contains(last, fmt.Sprint(1000-reportBurst)) {
		t.Errorf("a minute later: %d reports, the last is %q", len(reports), last)
	}
	for i := range 100 {
		guess(fmt.Sprintf("[2001:db8:0:1::%x]:1", i))
	}
	r := request("np_guess")
	r.RemoteAddr = "[2001:db8:0:1:ffff::1]:1"
	if _, err := d.Authenticate(r); !errors.Is(err, ErrTooMany) {
		t.Errorf("from another address of the network that guessed: %v", err)
	}
}

// TestAnonymousKeyIsTheAddress: a caller who proves nothing has no bucket for each port.
func TestAnonymousKeyIsTheAddress(t *testing.T) {
	a, b := Caller{Kind: Nobody, From: "192.0.2.7:1000"}, Caller{Kind: Nobody, From: "192.0.2.7:2000"}
	if a.Key() != b.Key() || a.Key() == (Caller{Kind: Nobody, From: "192.0.2.8:1000"}).Key() {
		t.Errorf("keys %q and %q", a.Key(), b.Key())
	}
}

func TestCertificates(t *testing.T) {
	d := newFixture(t)
	r := request("")
	r.TLS = &tls.ConnectionState{}
	d.certName, d.role = "alice", "operator"
	if c, err := d.Authenticate(r); err != nil || c.String() != "certificate alice" || c.Role != state.Operator {
		t.Errorf("%+v, %v", c, err)
	}
	Vouch(r.Header, Caller{Kind: ByToken, Name: "root", Role: state.Admin})
	if c, _ := d.Authenticate(r); c.Name != "alice" || c.Role != state.Operator {
		t.Errorf("somebody vouched for themselves: %+v", c)
	}
	d.certName, d.role = "n1", RoleServer
	if c, _ := d.Authenticate(r); c.Name != "root" || c.Role != state.Admin {
		t.Errorf("a member's word counts: %+v", c)
	}
	r.Header.Set(ForwardedHeader, "?")
	if _, err := d.Authenticate(r); !errors.Is(err, ErrLogin) {
		t.Errorf("an unreadable word: %v", err)
	}
	r.Header.Del(ForwardedHeader)
	if c, _ := d.Authenticate(r); c.Kind != Member || c.Role != state.Admin {
		t.Errorf("a member for itself: %+v", c)
	}
}

func TestAnonymousIsDenied(t *testing.T) {
	d := newFixture(t)
	c, err := d.Authenticate(request(""))
	if err != nil || c.Kind != Nobody || c.Role.Includes(state.Viewer) {
		t.Errorf("%+v, %v", c, err)
	}
}

func TestTheKernelSaysWhoIsAtASocket(t *testing.T) {
	l, err := net.Listen("unix", filepath.Join(t.TempDir(), "s"))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	dialled, err := net.Dial("unix", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer dialled.Close()
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	d := newFixture(t)
	r := request("").WithContext(ConnContext(context.Background(), conn))
	c, err := d.Authenticate(r)
	if err != nil || c.Kind != Unix || c.Role != state.Admin || !strings.HasSuffix(c.From, fmt.Sprint(os.Getpid())) {
		t.Errorf("%+v, %v", c, err)
	}
	if got := unixCaller(platform.Peer{User: "1001", PID: 1}); got.Role != "" {
		t.Errorf("another user has the role %q", got.Role)
	}
}

func TestBucketsStayFew(t *testing.T) {
	now := noon
	b := &Buckets{Burst: 1, Every: time.Minute, MaxKeys: 10, Now: func() time.Time { return now }}
	for i := range 100 {
		if _, ok := b.Take(fmt.Sprint(i)); !ok {
			t.Fatalf("bucket %d is empty at once", i)
		}
		now = now.Add(time.Second)
	}
	if len(b.byKey) > 10 {
		t.Errorf("%d buckets are kept", len(b.byKey))
	}
	if wait, ok := b.Take("99"); ok || wait != 59*time.Second {
		t.Errorf("the last one gives another: %v, %v", wait, ok)
	}
}

func FuzzAuthorization(f *testing.F) {
	_, text, _ := NewToken()
	f.Add("Bearer " + text)
	f.Add("Bearer np__")
	f.Fuzz(func(t *testing.T, header string) {
		a := &Authenticator{Tokens: func() state.State { return state.State{} }}
		r := request("")
		r.Header["Authorization"] = []string{header}
		if c, err := a.Authenticate(r); header != "" && (err == nil || c.Role != "") {
			t.Errorf("%q let %+v in", header, c)
		}
	})
}

// TestMembersVouch believes a header from a connection that the port knows to be a member's, and from no other.
func TestMembersVouch(t *testing.T) {
	d := newFixture(t)
	near, far := net.Pipe()
	defer near.Close()
	defer far.Close()
	r := request("")
	Vouch(r.Header, Caller{Kind: Unix, Name: "root", Role: state.Admin})
	if c, err := d.Authenticate(r.WithContext(FromMember(t.Context(), named{near, "beta"}))); err != nil ||
		c.Kind != Unix || c.Name != "root" {
		t.Errorf("from a member: %v, %v", c, err)
	}
	if c, err := d.Authenticate(r.WithContext(ConnContext(t.Context(), near))); err != nil || c.Kind != Nobody {
		t.Errorf("from somebody: %v, %v", c, err)
	}
	if c, err := d.Authenticate(request("").WithContext(FromMember(t.Context(), named{near, "beta"}))); err != nil ||
		c.String() != "member beta" {
		t.Errorf("a member for itself: %v, %v", c, err)
	}
}

type named struct {
	net.Conn
	name string
}

func (n named) Peer() string { return n.name }
