package connect

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/internal/textfile"
	"github.com/novaplan/novaplan/spec"
)

// The environment variables that name the server and the credentials. The token has no flag, because all users of a
// machine can see command lines.
const (
	EnvAddr       = "NOVAPLAN_ADDR"        // https://HOST:PORT or a socket path, comma-separated
	envLogin      = "NOVAPLAN_LOGIN"       // the name of a saved login
	envToken      = "NOVAPLAN_TOKEN"       //
	EnvCACert     = "NOVAPLAN_CACERT"      // the file of the CA that signed the server's certificate
	envClientCert = "NOVAPLAN_CLIENT_CERT" // the files of the client certificate and its key
	envClientKey  = "NOVAPLAN_CLIENT_KEY"
)

// tokenFromEnv returns NOVAPLAN_TOKEN. The value often comes from a file, so a byte-order mark and line ends are
// removed.
func tokenFromEnv(c *cli.Context) string {
	text, err := textfile.Value(c.Getenv(envToken))
	if err != nil {
		return c.Getenv(envToken)
	}
	return strings.TrimSpace(text)
}

// connectTimeout limits how long a server may take to identify itself.
const connectTimeout = 20 * time.Second

// openRemote opens a session with a server.
func openRemote(ctx context.Context, server *Target) (*Session, error) {
	if server.notice != nil {
		server.notice()
	}
	c, err := server.Open()
	if err != nil {
		return nil, err
	}
	wait, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	id, err := c.Identity(wait)
	if err != nil {
		c.Close()
		return nil, server.Explain(err)
	}
	// Two fleets with one authority accept the same certificates, and an address may pass from one to the other.
	if l := server.Login; l != nil && l.Cluster != "" && id.Cluster != "" && id.Cluster != l.Cluster {
		c.Close()
		return nil, &wire.Error{
			Code:    wire.CodeInvalid,
			Message: fmt.Sprintf("%s is of another cluster than the login %s", c.Address(), l.Name),
			Detail: []string{fmt.Sprintf("If you mean this one, log in to it again. Otherwise name another server "+
				"of the login with -addr: it has %s.", strings.Join(l.Servers(), ", "))},
		}
	}
	s := &Session{Client: c, Peer: id, Remote: true}
	if !server.anyLevel {
		if s, err = s.unlessBelowFloor(wait); err != nil {
			return nil, err
		}
	}
	server.refreshLogin(s)
	return s, nil
}

// unlessBelowFloor returns the session, or closes it if its peer is older than the previous release.
func (s *Session) unlessBelowFloor(ctx context.Context) (*Session, error) {
	if (state.State{Level: s.Peer.Level}).CheckFloor() == nil {
		return s, nil
	}
	defer s.Close()
	if s.Peer.Command != "server" {
		return nil, &wire.Error{Code: wire.CodeOldMember, Message: fmt.Sprintf(
			"novaplan %s of the older version %s has this record open: end it, and try again", s.Peer.Command, s.Peer.Version)}
	}
	list, _ := s.Members(ctx) // A tenant gets none.
	return nil, api.BelowFloorError(s.Peer.Level, list.Members)
}

// Explain is like ExplainDialError, and says how to renew a saved login that has stopped working.
func (t *Target) Explain(err error) error {
	e, answered := errors.AsType[*wire.Error](err)
	_, unverified := errors.AsType[*tls.CertificateVerificationError](err)
	switch {
	case t.Login == nil:
		return ExplainDialError(err, &t.Remote)
	case answered && e.Code == wire.CodeUnauthorized:
		return &wire.Error{Code: e.Code, Message: e.Message, Detail: []string{t.Login.adviseRenewal()}}
	case answered:
		return err
	}
	e = &wire.Error{
		Code: wire.CodeFailed, Message: "no server answers at " + strings.Join(t.Addresses, ", "),
		Detail: []string{err.Error(), "These are servers of the login " + t.Login.Name + "."},
	}
	switch {
	case unverified && t.CACert != "" && t.Login.Authority != "":
		e.Detail = append(e.Detail, EnvCACert+" is set, and takes the place of the login's authority. Try without it.")
	case unverified:
		e.Detail = append(e.Detail, "If they have a new authority, log in again and name it with -ca-cert.")
	case t.Login.Certificate != "" && t.Login.HasExpired():
		e.Detail = append(e.Detail, t.Login.adviseRenewal())
	}
	return e
}

// ExplainDialError adds advice to an error from connecting to a server.
func ExplainDialError(err error, server *client.Remote) error {
	var e *wire.Error
	if errors.As(err, &e) {
		return err
	}
	e = &wire.Error{
		Code: wire.CodeFailed, Message: "no server answers at " + strings.Join(server.Addresses, ", "),
		Detail: []string{
			err.Error(), fmt.Sprintf("Check -addr or %s, and %s when its certificate is signed by a CA of your own.",
				EnvAddr, EnvCACert),
		},
	}
	if _, unknown := errors.AsType[x509.UnknownAuthorityError](err); unknown {
		e.Detail = append(e.Detail, "To save that CA with a login, give its certificate to the flag -ca-cert of login.")
	}
	if address := firstWithoutPort(server.Addresses); address != "" {
		e.Detail = append(e.Detail, fmt.Sprintf("%s names no port, so that 443 was tried. Servers listen on 8440, "+
			"unless their configuration says otherwise: %s:8440.", address, strings.TrimSuffix(address, "/")))
	}
	if platform.IsErrno(err, syscall.ECONNRESET) || errors.Is(err, io.EOF) {
		e.Detail = append(e.Detail,
			"One without tls in its configuration is called by its socket, or with http:// before the address.")
	}
	return e
}

// firstWithoutPort returns the first network address that lacks a port, or "".
func firstWithoutPort(addresses []string) string {
	for _, a := range addresses {
		host := strings.TrimSuffix(strings.TrimPrefix(a, "https://"), "/")
		if _, _, err := net.SplitHostPort(host); err != nil && !strings.ContainsAny(host, `/\`) &&
			!strings.HasPrefix(host, "unix:") {
			return a
		}
	}
	return ""
}

// IsNoLeader reports whether err means that the cluster has no leader. Stale reads still work then.
func IsNoLeader(err error) bool {
	var e *wire.Error
	return errors.As(err, &e) && e.Code == wire.CodeNoLeader
}

// RetryStale repeats a read as a stale read, with a warning, if it failed because the cluster has no leader. Otherwise,
// or if the retry fails, it returns the original error.
func RetryStale(ctx context.Context, c *cli.Context, reason error, ask func(*Session) error) error {
	return Location{Server: Server(c), cli: c}.RetryStale(ctx, reason, ask)
}

// RetryStale is like the function of that name, with the location's server.
func (l Location) RetryStale(ctx context.Context, reason error, ask func(*Session) error) error {
	if !IsNoLeader(reason) || l.Server == nil {
		return reason
	}
	s, err := openRemote(ctx, l.Server)
	if err != nil {
		return reason
	}
	defer s.Close()
	s.Client = s.Stale()
	if ask(s) != nil {
		return reason
	}
	l.cli.PrintError(reason)
	l.cli.Notef("This is what one member knows. It may be old:")
	return nil
}

// openServer opens a session with the location's server, and checks that both agree on real or simulated hosts.
func (l Location) openServer(ctx context.Context) (*Session, error) {
	s, err := openRemote(ctx, l.Server)
	if err != nil {
		return nil, err
	}
	if l.Dir != "" && !l.hostless && s.Peer.Mode != string(l.Mode()) && l.Fleet != "" {
		_ = s.Close()
		return nil, &wire.Error{
			Code:    wire.CodeInvalid,
			Message: fmt.Sprintf("the server is for %s hosts, this spec is for %s ones", s.Peer.Mode, l.Mode()),
			Detail:  []string{"-simulate works on simulated hosts here, without the server."},
		}
	}
	if err := l.SelectStack(ctx, s); err != nil {
		_ = s.Close()
		return nil, err
	}
	return s.withWaits(l.cli), nil
}

// SealOnServer has the server seal the secrets of a spec. The key never leaves the cluster, and only sealed secrets are
// stored, in plan files too. The connection is either encrypted or local.
func (s *Session) SealOnServer(ctx context.Context, wanted *spec.Spec) error {
	texts := seal.UnsealedTexts(wanted)
	if len(texts) == 0 {
		return nil
	}
	sealed, err := s.Seal(ctx, texts)
	if IsNoLeader(err) {
		return err // This is only the first request that needs a leader.
	} else if err != nil {
		return fmt.Errorf("seal the spec's secrets: %w", err)
	}
	known := make(map[string]spec.Secret, len(texts))
	for i, text := range texts {
		known[text] = spec.Secret{HMAC: sealed[i].HMAC, Sealed: sealed[i].Sealed}
	}
	seal.SpecFunc(wanted, func(text string) spec.Secret { return known[text] })
	return nil
}

// WithServer calls do with a session with the named server. It fails if no server is named.
func WithServer(ctx context.Context, c *cli.Context, do func(*Session) error) error {
	return withTarget(ctx, Server(c), do)
}

func withTarget(ctx context.Context, server *Target, do func(*Session) error) error {
	if server == nil {
		return &wire.Error{
			Code: wire.CodeInvalid, Message: "which server?",
			Detail: append([]string{
				"Name it with -addr or " + EnvAddr +
					": https://HOST:PORT, or on its own machine the path of its socket.",
			}, AdviseOnLogins()...),
		}
	}
	s, err := openRemote(ctx, server)
	if err != nil {
		return err
	}
	defer s.Close()
	return do(s)
}

// AdviseOnLogins says why a command has not used any of the saved logins. It returns nothing if there are none.
func AdviseOnLogins() []string {
	all, _ := ReadLogins() // A command that needs them reports why they can't be read.
	if len(all.List) == 0 {
		return nil
	}
	l := all.List[0]
	if all.Current == "" && !isInFolder() {
		return []string{"No login is the current one. " + advise.Command("login use %s", l.Name) + " chooses one."}
	}
	return []string{fmt.Sprintf("A folder uses a saved login only if it names its servers. For the login %s, "+
		"add -login %[1]s, or write servers = [%q] in the novaplan block.", l.Name, l.Servers()[0])}
}

// WithServerOrSocket is like WithServer, but prefers the default socket of a server on this machine to the
// current login.
func WithServerOrSocket(ctx context.Context, c *cli.Context, do func(*Session) error) error {
	return withTarget(ctx, serverOrSocket(c), do)
}

// WithMembers is WithServerOrSocket for the commands that an upgrade needs, which work with servers of any release.
func WithMembers(ctx context.Context, c *cli.Context, do func(*Session) error) error {
	server := serverOrSocket(c)
	if server != nil {
		server.anyLevel = true
	}
	return withTarget(ctx, server, do)
}

func serverOrSocket(c *cli.Context) *Target {
	if ServerOfSpec(c, ".") == nil && HasOwnServer() {
		c.Addr = ownServerSocket
	}
	return Server(c)
}

const ownServerSocket = config.DefaultDataDir + "/sock"

// HasOwnServer reports whether this machine has a server that WithServerOrSocket can fall back to.
func HasOwnServer() bool {
	_, err := os.Stat(ownServerSocket)
	return err == nil
}
