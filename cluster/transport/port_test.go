package transport

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/novaplan/novaplan/cluster/pki"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const raftProtocol = "novaplan-raft/1"

// fleet issues certificates from one authority.
type fleet struct {
	t         *testing.T
	authority *pki.Authority
}

func newFleet(t *testing.T) *fleet {
	t.Helper()
	a, err := pki.NewAuthority("default", nil, time.Now(), pki.AuthorityLife)
	if err != nil {
		t.Fatal(err)
	}
	return &fleet{t, a}
}

func (f *fleet) issueCerts(role pki.Role, name string) *pki.CertReloader {
	f.t.Helper()
	req := pki.Request{Role: role, Name: name}
	if role == pki.Server {
		req.DNS, req.IPs = []string{"localhost"}, []net.IP{net.IPv4(127, 0, 0, 1)}
	}
	pair, err := f.authority.Issue(req, time.Now())
	if err != nil {
		f.t.Fatal(err)
	}
	dir := f.t.TempDir()
	files := pki.Files{
		CA: filepath.Join(dir, "ca.pem"), Cert: filepath.Join(dir, "c.pem"), Key: filepath.Join(dir, "c-key.pem"),
	}
	if err := f.authority.WriteNew(files.CA, filepath.Join(dir, "ca-key.pem")); err != nil {
		f.t.Fatal(err)
	}
	if err := pair.WriteNew(files.Cert, files.Key); err != nil {
		f.t.Fatal(err)
	}
	k, err := pki.Open(files, nil, nil)
	if err != nil {
		f.t.Fatal(err)
	}
	return k
}

func open(t *testing.T, opts Options) *Port {
	t.Helper()
	p, err := Listen("127.0.0.1:0", opts)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := p.Close(); err != nil {
			t.Error(err)
		}
	})
	return p
}

// echo answers what it reads on every connection until the listener is closed.
func echo(t *testing.T, l net.Listener) {
	var running sync.WaitGroup
	running.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			if named, ok := c.(interface{ Peer() string }); ok && named.Peer() != "beta" {
				t.Errorf("%s calls", named.Peer())
			}
			running.Go(func() {
				defer c.Close()
				_, _ = io.Copy(c, c)
			})
		}
	})
	t.Cleanup(func() {
		l.Close()
		running.Wait()
	})
}

// serve answers API requests with the caller's identity.
func serve(t *testing.T, p *Port) {
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id := pki.Identity{}
		if r.TLS != nil {
			id, _ = pki.IdentityOf(*r.TLS)
		}
		_, _ = io.WriteString(w, r.Proto+" "+id.String())
	})}
	var running sync.WaitGroup
	running.Go(func() { _ = server.Serve(p.API()) })
	t.Cleanup(func() {
		server.Close()
		running.Wait()
	})
}

func speaks(t *testing.T, c net.Conn) {
	t.Helper()
	defer c.Close()
	chat(t, c)
}

func chat(t *testing.T, c net.Conn) {
	t.Helper()
	if _, err := c.Write([]byte("hello")); err != nil {
		t.Fatal(err)
	}
	got := make([]byte, 5)
	if _, err := io.ReadFull(c, got); err != nil || string(got) != "hello" {
		t.Fatalf("%q, %v", got, err)
	}
}

func get(t *testing.T, client *http.Client, url string) string {
	t.Helper()
	defer client.CloseIdleConnections()
	resp, err := client.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}

func TestOnePortForAll(t *testing.T) {
	f := newFleet(t)
	for name, keepers := range map[string][2]*pki.CertReloader{
		"tls": {f.issueCerts(pki.Server, "alpha"), f.issueCerts(pki.Server, "beta")}, "plain": {},
	} {
		t.Run(name, func(t *testing.T) {
			alpha, beta := open(t, Options{Certs: keepers[0]}), open(t, Options{Certs: keepers[1]})
			echo(t, alpha.Listen(raftProtocol))
			serve(t, alpha)
			c, err := beta.Dial(t.Context(), alpha.Address(), raftProtocol)
			if err != nil {
				t.Fatal(err)
			}
			if named, ok := c.(interface{ Peer() string }); ok != (keepers[0] != nil) || ok && named.Peer() != "alpha" {
				t.Errorf("the other end is %v, known: %t", c, ok)
			}
			speaks(t, c)
			if keepers[0] == nil {
				if got := get(t, &http.Client{Transport: &http.Transport{}},
					"http://"+alpha.Address()); got != "HTTP/1.1 nobody" {
					t.Errorf("the API answers %s", got)
				}
				return
			}
			asMember := &http.Client{Transport: &http.Transport{TLSClientConfig: keepers[1].ClientConfig()}}
			if got := get(t, asMember, "https://"+alpha.Address()); got != "HTTP/1.1 server beta of fleet default" {
				t.Errorf("as a member: %s", got)
			}
		})
	}
}

// TestRevokedCertificates checks that a revoked certificate loses its connections and can't open new ones. Other
// certificates are unaffected.
func TestRevokedCertificates(t *testing.T) {
	f := newFleet(t)
	keepers := map[string]*pki.CertReloader{
		"alpha": f.issueCerts(pki.Server, "alpha"), "beta": f.issueCerts(pki.Server, "beta"),
		"renewed": f.issueCerts(pki.Server, "beta"),
	}
	alice := f.issueCerts(pki.Admin, "alice")
	var revoked sync.Map
	ports := map[string]*Port{}
	conns := map[string]net.Conn{}
	for name, k := range keepers {
		k.SetRevocationCheck(func(serial string) bool { _, is := revoked.Load(serial); return is })
		ports[name] = open(t, Options{Certs: k})
	}
	alpha := ports["alpha"]
	echo(t, alpha.Listen(raftProtocol))
	echo(t, ports["beta"].Listen(raftProtocol))
	serve(t, alpha)
	ask := func() error {
		client := &http.Client{
			Transport: &http.Transport{TLSClientConfig: alice.ClientConfig(), DisableKeepAlives: true},
		}
		resp, err := client.Get("https://" + alpha.Address())
		if err == nil {
			_ = resp.Body.Close()
		}
		return err
	}
	for _, name := range []string{"beta", "renewed"} {
		c, err := ports[name].Dial(t.Context(), alpha.Address(), raftProtocol)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		chat(t, c)
		conns[name] = c
	}
	if err := ask(); err != nil {
		t.Fatal(err)
	}
	revoked.Store(pki.Serial(keepers["beta"].Certificate()), true)
	if n := alpha.CloseRevoked(); n != 1 {
		t.Errorf("%d connections were cut, want that of beta", n)
	}
	if _, err := conns["beta"].Read(make([]byte, 1)); err == nil {
		t.Error("beta's connection goes on")
	}
	chat(t, conns["renewed"])
	if c, err := ports["beta"].Dial(t.Context(), alpha.Address(), raftProtocol); err == nil {
		c.Close()
		t.Error("beta was let in again")
	}
	var refused *pki.RevokedError
	if _, err := alpha.Dial(t.Context(), ports["beta"].Address(), raftProtocol); !errors.As(err, &refused) ||
		refused.Identity.Name != "beta" {
		t.Errorf("alpha calls beta: %v", err)
	}
	revoked.Store(pki.Serial(alice.Certificate()), true)
	if err := ask(); err == nil {
		t.Error("alice was let in again")
	}
	if n := len(alpha.tracker.find(keepers["beta"].Certificate().Equal)); n != 0 {
		t.Errorf("%d closed connections are remembered", n)
	}
}

// TestRevokedDuringTheHandshake: the certificate is revoked after the handshake checks it but before the connection is
// registered for revocation.
func TestRevokedDuringTheHandshake(t *testing.T) {
	f := newFleet(t)
	alpha, beta := f.issueCerts(pki.Server, "alpha"), f.issueCerts(pki.Server, "beta")
	var looks atomic.Int32
	once := func(of *pki.CertReloader) func(string) bool {
		return func(serial string) bool { return serial == pki.Serial(of.Certificate()) && looks.Add(1) > 1 }
	}
	called, calling := open(t, Options{Certs: alpha}), open(t, Options{Certs: beta})
	echo(t, called.Listen(raftProtocol))
	dial := func() error {
		looks.Store(0)
		c, err := calling.Dial(t.Context(), called.Address(), raftProtocol)
		if err == nil {
			_ = c.Close()
		}
		return err
	}
	if err := dial(); err != nil {
		t.Fatal(err)
	}
	alpha.SetRevocationCheck(once(beta))
	if err := dial(); err == nil || looks.Load() < 2 {
		t.Errorf("who called was let in after %d looks: %v", looks.Load(), err)
	}
	alpha.SetRevocationCheck(func(string) bool { return false })
	beta.SetRevocationCheck(once(alpha))
	var refused *pki.RevokedError
	if err := dial(); !errors.As(err, &refused) || looks.Load() < 2 {
		t.Errorf("who was called was trusted after %d looks: %v", looks.Load(), err)
	}
}

func TestAPIClients(t *testing.T) {
	f := newFleet(t)
	p := open(t, Options{Certs: f.issueCerts(pki.Server, "alpha")})
	serve(t, p)
	admin := f.issueCerts(pki.Admin, "alice").ClientConfig()
	token := admin.Clone()
	token.Certificates = nil
	for want, conf := range map[string]*tls.Config{
		"HTTP/2.0 admin alice of fleet default": admin, "HTTP/2.0 nobody": token,
	} {
		client := &http.Client{Transport: &http.Transport{TLSClientConfig: conf, ForceAttemptHTTP2: true}}
		if got := get(t, client, "https://"+p.Address()); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if got := get(t, http.DefaultClient, "http://"+p.Address()); !strings.Contains(got, "use https") {
		t.Errorf("without TLS: %q", got)
	}
}

func TestDialSaysWhatIsWrong(t *testing.T) {
	f, stranger := newFleet(t), newFleet(t)
	alpha := open(t, Options{Certs: f.issueCerts(pki.Server, "alpha")})
	plain := open(t, Options{})
	beta := open(t, Options{Certs: f.issueCerts(pki.Server, "beta")})
	echo(t, alpha.Listen(raftProtocol))
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	tests := map[string]struct {
		from     *Port
		to       string
		protocol string
		want     string
	}{
		"an unknown protocol": {beta, alpha.Address(), "novaplan-other/1", "doesn't speak this protocol"},
		"another authority": {open(t, Options{Certs: stranger.issueCerts(pki.Server, "beta")}), alpha.Address(),
			raftProtocol, "another authority"},
		"a client's certificate": {open(t, Options{Certs: f.issueCerts(pki.Admin, "alice")}), alpha.Address(),
			raftProtocol, "refuses our certificate"},
		"TLS to plain":         {beta, plain.Address(), raftProtocol, "hung up during the TLS handshake"},
		"plain to TLS":         {plain, alpha.Address(), raftProtocol, "wants TLS"},
		"plain, and not there": {plain, plain.Address(), raftProtocol, "isn't ready for this protocol"},
		"plain to elsewhere":   {plain, "192.0.2.1:8440", raftProtocol, "can do without TLS"},
		"nobody listens":       {beta, "127.0.0.1:1", raftProtocol, "connection refused"},
		"somebody who is silent": {open(t, Options{Certs: f.issueCerts(pki.Server, "gamma"),
			Handshake: 50 * time.Millisecond}), silent.Addr().String(), raftProtocol, "in time"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			c, err := test.from.Dial(t.Context(), test.to, test.protocol)
			if err == nil {
				c.Close()
				t.Fatal("connected")
			}
			if !strings.Contains(err.Error(), test.want) || !strings.Contains(err.Error(), test.to) {
				t.Errorf("%v\nwant %q and %s", err, test.want, test.to)
			}
		})
	}
}

func TestListenRefuses(t *testing.T) {
	f := newFleet(t)
	if _, err := Listen("0.0.0.0:0", Options{}); !errors.Is(err, ErrPlain) {
		t.Errorf("plain text for everybody: %v", err)
	}
	if _, err := Listen("0.0.0.0:0", Options{Certs: f.issueCerts(pki.Server, "a")}); !errors.Is(err, ErrAdvertise) {
		t.Errorf("an address that nobody can dial: %v", err)
	}
	p, err := Listen("0.0.0.0:0", Options{Certs: f.issueCerts(pki.Server, "a"), Advertise: "alpha.example.org:0"})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	if _, port, _ := net.SplitHostPort(p.LocalAddr().String()); p.Address() != "alpha.example.org:"+port {
		t.Errorf("advertises %s", p.Address())
	}
}

// TestSilentConnections exceeds the limit of half-open connections. The excess is closed at once and the rest time out,
// after which members can still connect.
func TestSilentConnections(t *testing.T) {
	f := newFleet(t)
	var log bytes.Buffer
	p := open(t, Options{
		Certs: f.issueCerts(pki.Server, "alpha"), HalfOpen: 4, Handshake: time.Second,
		Log: slog.New(slog.NewTextHandler(&log, nil)),
	})
	echo(t, p.Listen(raftProtocol))
	var conns []net.Conn
	for range 10 {
		c, err := net.Dial("tcp", p.Address())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		conns = append(conns, c)
	}
	for _, c := range conns {
		if _, err := io.ReadAll(c); err != nil && !strings.Contains(err.Error(), "reset") {
			t.Errorf("a silent connection ended with %v", err)
		}
	}
	if s := p.Stats(); s.Accepted != 10 || s.Refused == 0 {
		t.Errorf("%+v: want some refused", s)
	}
	beta := open(t, Options{Certs: f.issueCerts(pki.Server, "beta")})
	c, err := beta.Dial(t.Context(), p.Address(), raftProtocol)
	if err != nil {
		t.Fatal(err)
	}
	speaks(t, c)
}

// TestCloseEndsHalfOpen closes a port with connections in every state. TestMain checks that no goroutine leaks.
func TestCloseEndsHalfOpen(t *testing.T) {
	f := newFleet(t)
	p, err := Listen("127.0.0.1:0", Options{Certs: f.issueCerts(pki.Server, "alpha")})
	if err != nil {
		t.Fatal(err)
	}
	p.Listen(raftProtocol) // never accepted from
	silent, err := net.Dial("tcp", p.Address())
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	beta := open(t, Options{Certs: f.issueCerts(pki.Server, "beta")})
	waiting, err := beta.Dial(t.Context(), p.Address(), raftProtocol)
	if err != nil {
		t.Fatal(err)
	}
	defer waiting.Close()
	api := p.API()
	if err := p.Close(); err != nil {
		t.Fatal(err)
	}
	for _, c := range []net.Conn{silent, waiting} {
		if _, err := c.Read(make([]byte, 1)); err == nil {
			t.Error("a connection outlived the port")
		}
	}
	if _, err := api.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("Accept after Close: %v", err)
	}
	if err := p.Close(); err != nil {
		t.Errorf("Close again: %v", err)
	}
}

func TestLimiterCountsByAddress(t *testing.T) {
	g := newHalfOpenLimiter(3, 1)
	far := func(ip string) net.Addr { return &net.TCPAddr{IP: net.ParseIP(ip)} }
	leave, _ := g.acquire(far("192.0.2.1"))
	if again, first := g.acquire(far("192.0.2.1")); again != nil || !first {
		t.Error("a second one from the same address, or it wasn't the first refusal")
	}
	if other, _ := g.acquire(far("192.0.2.2")); other == nil {
		t.Error("another address was refused")
	}
	leave()
	if again, _ := g.acquire(far("192.0.2.1")); again == nil {
		t.Error("the first one left, and there is still no room")
	}
	for range 2 {
		g.acquire(far("127.0.0.1"))
	}
	if g.count() != 3 {
		t.Errorf("%d inside, want 3: loopback counts towards the total only", g.count())
	}
}

// TestRefusalsAreLoggedOnce calls again and again with a certificate of another fleet, as a member would that has it.
func TestRefusalsAreLoggedOnce(t *testing.T) {
	f := newFleet(t)
	var log bytes.Buffer
	p, err := Listen("127.0.0.1:0", Options{
		Certs: f.issueCerts(pki.Server, "alpha"), Log: slog.New(slog.NewTextHandler(&log, nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	echo(t, p.Listen(raftProtocol))
	stranger := open(t, Options{Certs: newFleet(t).issueCerts(pki.Server, "beta")})
	for range 5 {
		if c, err := stranger.Dial(t.Context(), p.Address(), raftProtocol); err == nil {
			c.Close()
			t.Error("a stranger was let in")
		}
	}
	if err := p.Close(); err != nil { // waits for pending log output
		t.Error(err)
	}
	if n := strings.Count(log.String(), "connection refused"); n != 1 {
		t.Errorf("5 refusals are %d lines:\n%s", n, log.String())
	}
}
