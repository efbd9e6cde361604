package connect

import (
	"context"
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
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/internal/textfile"
	"github.com/novaplan/novaplan/spec"
)

// The environment variables that name the server and the credentials. The token has no flag, because all users of a
// machine can see command lines.
const (
	EnvAddr       = "NOVAPLAN_ADDR"        // https://HOST:PORT or a socket path, comma-separated
	envToken      = "NOVAPLAN_TOKEN"       //
	envCACert     = "NOVAPLAN_CACERT"      // the file of the CA that signed the server's certificate
	envClientCert = "NOVAPLAN_CLIENT_CERT" // the files of the client certificate and its key
	envClientKey  = "NOVAPLAN_CLIENT_KEY"
)

// Server returns the server that -addr or NOVAPLAN_ADDR names, or nil if the record is kept in the spec's folder.
func Server(c *cli.Context) *client.Remote {
	addresses := c.Addr
	if addresses == "" {
		addresses = c.Getenv(EnvAddr)
	}
	var list []string
	for a := range strings.SplitSeq(addresses, ",") {
		if a = strings.TrimSpace(a); a != "" {
			list = append(list, a)
		}
	}
	if len(list) == 0 {
		return nil
	}
	return &client.Remote{
		Addresses: list, Token: chooseToken(c, list), CACert: c.Getenv(envCACert),
		ClientCert: c.Getenv(envClientCert), ClientKey: c.Getenv(envClientKey),
		Waiting: func(reason error) { c.Notef("Waiting for the server: %v.", reason) },
	}
}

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
func openRemote(ctx context.Context, server *client.Remote) (*Session, error) {
	c, err := server.Open()
	if err != nil {
		return nil, err
	}
	wait, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	id, err := c.Identity(wait)
	if err != nil {
		c.Close()
		return nil, ExplainDialError(err, server)
	}
	return &Session{Client: c, Peer: id, Remote: true}, nil
}

// ExplainDialError adds advice to an error from connecting to a server.
func ExplainDialError(err error, server *client.Remote) error {
	var e *wire.Error
	if errors.As(err, &e) {
		return err
	}
	e = &wire.Error{
		Code: api.CodeFailed, Message: "no server answers at " + strings.Join(server.Addresses, ", "),
		Detail: []string{
			err.Error(), fmt.Sprintf("Check -addr or %s, and %s when its certificate is signed by a CA of your own.",
				EnvAddr, envCACert),
		},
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
	return errors.As(err, &e) && e.Code == api.CodeNoLeader
}

// RetryStale repeats a read as a stale read, with a warning, if it failed because the cluster has no leader. Otherwise,
// or if the retry fails, it returns the original error.
func RetryStale(ctx context.Context, c *cli.Context, reason error, ask func(*Session) error) error {
	server := Server(c)
	if !IsNoLeader(reason) || server == nil {
		return reason
	}
	s, err := openRemote(ctx, server)
	if err != nil {
		return reason
	}
	defer s.Close()
	s.Client = s.Stale()
	if ask(s) != nil {
		return reason
	}
	c.PrintError(reason)
	c.Notef("This is what one member knows. It may be old:")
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
			Code:    api.CodeInvalid,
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
	server := Server(c)
	if server == nil {
		return &wire.Error{
			Code: api.CodeInvalid, Message: "which server?",
			Detail: []string{
				"Name it with -addr or " + EnvAddr +
					": https://HOST:PORT, or on its own machine the path of its socket.",
			},
		}
	}
	s, err := openRemote(ctx, server)
	if err != nil {
		return err
	}
	defer s.Close()
	return do(s)
}

// WithServerOrSocket is like WithServer, but falls back to the default socket of a server on this machine.
func WithServerOrSocket(ctx context.Context, c *cli.Context, do func(*Session) error) error {
	if Server(c) == nil {
		socket := config.DefaultDataDir + "/sock"
		if _, err := os.Stat(socket); err == nil {
			c.Addr = socket
		}
	}
	return WithServer(ctx, c, do)
}
