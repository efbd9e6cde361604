package daemon

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/pki"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cluster/transport"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/forward"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/fixture"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/internal/test/tooltest"
)

// servers are three servers of a fleet in this process, which know each other by certificates.
type servers struct {
	t         *testing.T
	certs     string // the folder of certificates
	addresses []string
	admin     *client.Client
	ca        *pki.Authority
}

var serverNames = []string{"alpha", "beta", "gamma"}

func newServers(t *testing.T) *servers {
	t.Helper()
	s := &servers{t: t, certs: t.TempDir()}
	s.createAuthority()
	for range serverNames {
		s.addresses = append(s.addresses, tooltest.ReserveAddress())
	}
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	t.Cleanup(func() { stop(); running.Wait() })
	for i, name := range serverNames {
		s.issue(pki.Request{Name: name, Role: pki.Server})
		log := fixture.NewLog()
		c := &cli.Context{In: &bytes.Buffer{}, Out: io.Discard, Err: log}
		path := filepath.Join(t.TempDir(), "server.hcl")
		text := fmt.Sprintf("name = %q\nmode = \"sim\"\naddress = %q\nbootstrap_expect = 3\nretry_join = [\"%s\"]\n"+
			"data_dir = \"data\"\ntimeouts = \"wan\"\n"+
			"tls {\n  ca = %q\n  cert = %q\n  key = %q\n}\n", name, s.addresses[i], strings.Join(s.addresses, `", "`),
			s.file("ca.pem"), s.file("server-"+name+".pem"), s.file("server-"+name+"-key.pem"))
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		conf, _, diags := config.Read(path)
		if diags.HasErrors() {
			t.Fatal(diags)
		}
		running.Go(func() {
			if err := Run(ctx, c, conf, path, ""); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			if t.Failed() {
				t.Logf("the log of %s:\n%s", name, log.String())
			}
		})
	}
	s.issue(pki.Request{Name: "alice", Role: pki.Admin})
	s.admin = s.client(client.Remote{
		ClientCert: s.file("client-alice.pem"), ClientKey: s.file("client-alice-key.pem"), Addresses: s.addresses,
	})
	s.until("all members are there", func() error {
		list, err := s.admin.Members(t.Context())
		if err == nil && (len(list.Members) != 3 ||
			slices.ContainsFunc(list.Members, func(m wire.Member) bool { return !m.Healthy })) {
			err = fmt.Errorf("%+v", list.Members)
		}
		return err
	})
	return s
}

// in returns the servers for a subtest.
func (s *servers) in(t *testing.T) *servers {
	sub := *s
	sub.t = t
	return &sub
}

func (s *servers) createAuthority() {
	s.t.Helper()
	var err error
	s.ca, err = pki.NewAuthority("default", nil, time.Now(), pki.AuthorityLife)
	if err == nil {
		err = s.ca.WriteNew(s.file("ca.pem"), s.file("ca-key.pem"))
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

// issue writes a certificate and its key, named as by "novaplan tls cert create".
func (s *servers) issue(req pki.Request) {
	s.t.Helper()
	name := "client-" + req.Name
	if req.Role == pki.Server {
		name, req.IPs = "server-"+req.Name, []net.IP{net.IPv4(127, 0, 0, 1)}
	}
	req.Life = pki.CertificateLife
	pair, err := s.ca.Issue(req, time.Now())
	if err == nil {
		err = pair.WriteNew(s.file(name+".pem"), s.file(name+"-key.pem"))
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *servers) file(name string) string { return filepath.Join(s.certs, name) }

func (s *servers) client(r client.Remote) *client.Client {
	s.t.Helper()
	r.CACert = s.file("ca.pem")
	c, err := r.Open()
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(c.Close)
	return c
}

// until retries until there is no error.
func (s *servers) until(what string, so func() error) {
	s.t.Helper()
	if err := tooltest.Retry(20*time.Millisecond, 2*time.Minute, so); err != nil {
		s.t.Fatalf("it never came to this: %s: %v", what, err)
	}
}

// conf returns the TLS configuration for a client with the named certificate, or with none if the name is empty.
func (s *servers) conf(certificate string) *tls.Config {
	s.t.Helper()
	pem, err := os.ReadFile(s.file("ca.pem"))
	if err != nil {
		s.t.Fatal(err)
	}
	conf := &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: x509.NewCertPool(), NextProtos: []string{"http/1.1"}}
	conf.RootCAs.AppendCertsFromPEM(pem)
	if certificate != "" {
		pair, err := tls.LoadX509KeyPair(s.file(certificate+".pem"), s.file(certificate+"-key.pem"))
		if err != nil {
			s.t.Fatal(err)
		}
		conf.Certificates = []tls.Certificate{pair}
	}
	return conf
}

// follow opens an event stream and returns a channel that signals its end.
func (s *servers) follow(address, certificate, token string) (ended <-chan struct{}) {
	s.t.Helper()
	transport := &http.Transport{TLSClientConfig: s.conf(certificate)}
	s.t.Cleanup(transport.CloseIdleConnections)
	req, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, "https://"+address+"/v1/events", nil)
	if err != nil {
		s.t.Fatal(err)
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	var resp *http.Response
	s.until("events of "+address, func() error { // the member may not have the new token yet
		got, err := transport.RoundTrip(req)
		if err == nil && got.StatusCode != http.StatusOK {
			got.Body.Close()
			err = errors.New(got.Status)
		}
		resp = got
		return err
	})
	over := make(chan struct{})
	go func() {
		defer close(over)
		defer resp.Body.Close()
		_, _ = io.Copy(io.Discard, resp.Body) // however it ends
	}()
	return over
}

// ended waits for over and fails the test on timeout.
func (s *servers) ended(what string, over <-chan struct{}) {
	s.t.Helper()
	select {
	case <-over:
	case <-time.After(time.Minute): // longer than a stream's keepalive interval, and shorter than idleTimeout
		s.t.Errorf("still open: %s", what)
	}
}

// hold returns a channel that signals when the peer closes conn.
func hold(conn net.Conn) <-chan struct{} {
	cut := make(chan struct{})
	go func() {
		defer close(cut)
		defer conn.Close()
		_, _ = io.Copy(io.Discard, conn)
	}()
	return cut
}

// TestRevocation revokes a client certificate, a token and a member certificate. Their open streams and connections
// must end on every member, and new ones must be refused.
func TestRevocation(t *testing.T) {
	t.Parallel()
	s := newServers(t)
	t.Run("a client", func(t *testing.T) { s.in(t).revokesClient() })
	t.Run("a token", func(t *testing.T) { s.in(t).revokesToken() })
	t.Run("a member", func(t *testing.T) { s.in(t).revokesMember() })
}

func (s *servers) revokesClient() {
	t := s.t
	s.issue(pki.Request{Name: "mallory", Role: pki.Viewer})
	var streams, connections []<-chan struct{}
	for _, address := range s.addresses {
		streams = append(streams, s.follow(address, "client-mallory", ""))
		conn, err := tls.Dial("tcp", address, s.conf("client-mallory"))
		if err != nil {
			t.Fatal(err)
		}
		connections = append(connections, hold(conn))
	}
	bystander := s.follow(s.addresses[0], "client-alice", "")
	s.revoke("client-mallory")
	for i, address := range s.addresses {
		s.ended("mallory's stream at "+address, streams[i])
		s.ended("mallory's connection to "+address, connections[i])
		conn, err := tls.Dial("tcp", address, s.conf("client-mallory"))
		if err == nil { // in TLS 1.3 the client has ended its handshake before the server refuses
			_, err = conn.Read(make([]byte, 1))
			conn.Close()
		}
		if remote := new(net.OpError); !errors.As(err, &remote) || remote.Op != "remote error" {
			t.Errorf("%s let a revoked certificate in: %v", address, err)
		}
	}
	select {
	case <-bystander:
		t.Error("somebody else's stream was cut, too")
	default:
	}
}

func (s *servers) revokesToken() {
	t := s.t
	token, err := s.admin.CreateToken(t.Context(), wire.TokenRequest{Name: "mallory", Role: "viewer"})
	if err != nil {
		t.Fatal(err)
	}
	var streams []<-chan struct{}
	for _, address := range s.addresses {
		streams = append(streams, s.follow(address, "", token.Secret))
	}
	if err := s.admin.RevokeToken(t.Context(), token.ID); err != nil {
		t.Fatal(err)
	}
	for i, address := range s.addresses {
		s.ended("the token's stream at "+address, streams[i])
		if _, err := s.client(client.Remote{Addresses: []string{address}, Token: token.Secret}).History(t.Context(),
			1); err == nil {
			t.Errorf("%s let a revoked token in", address)
		}
	}
}

func (s *servers) revokesMember() {
	t := s.t
	list, err := s.admin.Members(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	// This follower's certificate plays the stolen one.
	thief := list.Members[slices.IndexFunc(list.Members, func(m wire.Member) bool { return !m.Leader })]
	stolen, err := pki.Open(pki.Files{CA: s.file("ca.pem"), Cert: s.file("server-" + thief.ID + ".pem"),
		Key: s.file("server-" + thief.ID + "-key.pem")}, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	port, err := transport.Listen("127.0.0.1:0", transport.Options{Certs: stolen})
	if err != nil {
		t.Fatal(err)
	}
	defer port.Close()
	others := slices.DeleteFunc(slices.Clone(list.Members), func(m wire.Member) bool { return m.ID == thief.ID })
	connections := map[string]<-chan struct{}{}
	for _, m := range others {
		for _, protocol := range []string{forward.Protocol, "novaplan-raft/1", "novaplan-member/1"} {
			conn, err := port.Dial(t.Context(), m.Address, protocol)
			if err != nil {
				t.Fatal(err)
			}
			connections[protocol+" to "+m.ID] = hold(conn)
		}
	}
	through := s.follow(thief.Address, "client-alice", "") // passed on to the leader
	s.revoke("server-" + thief.ID)
	for what, cut := range connections {
		s.ended(what, cut)
	}
	s.ended("the stream that the revoked member passed on", through)
	for _, m := range others {
		if conn, err := port.Dial(t.Context(), m.Address, forward.Protocol); err == nil {
			conn.Close()
			t.Errorf("%s let a revoked member in", m.ID)
		}
	}
	s.until("the member is given up", func() error {
		list, err := s.client(client.Remote{
			ClientCert: s.file("client-alice.pem"), ClientKey: s.file("client-alice-key.pem"),
			Addresses: []string{others[0].Address, others[1].Address},
		}).Members(t.Context())
		if err == nil && slices.ContainsFunc(list.Members, func(m wire.Member) bool {
			return m.ID == thief.ID && m.Healthy
		}) {
			err = fmt.Errorf("%s is healthy", thief.ID)
		}
		return err
	})
}

// revoke revokes a certificate and waits until that is committed.
func (s *servers) revoke(certificate string) {
	s.t.Helper()
	certs, err := pki.ReadCertificates(s.file(certificate + ".pem"))
	if err != nil {
		s.t.Fatal(err)
	}
	id, err := pki.FromCertificate(certs[0])
	if err == nil {
		err = s.admin.RevokeCertificate(s.t.Context(), wire.Revocation{
			Serial: state.SerialForm(pki.Serial(certs[0])), Name: id.Name, Role: string(id.Role),
			Expires: certs[0].NotAfter,
		})
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

// TestRequestsOfARevokedCertificate checks that requests are refused even between the revocation and the closing of the
// connection.
func TestRequestsOfARevokedCertificate(t *testing.T) {
	s := &servers{t: t, certs: t.TempDir()}
	s.createAuthority()
	s.issue(pki.Request{Name: "alpha", Role: pki.Server})
	s.issue(pki.Request{Name: "mallory", Role: pki.Viewer})
	reloader, err := pki.Open(pki.Files{CA: s.file("ca.pem"), Cert: s.file("server-alpha.pem"),
		Key: s.file("server-alpha-key.pem")}, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	certs, err := pki.ReadCertificates(s.file("client-mallory.pem"))
	if err != nil {
		t.Fatal(err)
	}
	connection := tls.ConnectionState{PeerCertificates: certs, VerifiedChains: [][]*x509.Certificate{certs}}
	revoked := false
	reloader.SetRevocationCheck(func(serial string) bool { return revoked && serial == pki.Serial(certs[0]) })
	member := &server{certs: reloader}
	want := auth.Holder{Name: "mallory", Role: "viewer", Serial: pki.Serial(certs[0]), Expires: certs[0].NotAfter}
	if got, ok := member.certificateOf(connection); !ok || got != want {
		t.Errorf("before: %+v, %t", got, ok)
	}
	revoked = true
	if holder, ok := member.certificateOf(connection); ok {
		t.Errorf("afterwards %s is still let in", holder.Name)
	}
}
