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

	"github.com/novaplan/novaplan/cluster/api"
	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cmd/novaplan/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/server/config"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/internal/textfile"
	"github.com/novaplan/novaplan/spec"
)

// Variables of the environment that say where the server is and who we are. A token is never a flag: everybody on the
// machine sees those.
const (
	EnvAddr       = "NOVAPLAN_ADDR"        // https://HOST:PORT or the path of a socket; several after commas
	envToken      = "NOVAPLAN_TOKEN"       //
	envCACert     = "NOVAPLAN_CACERT"      // file that the server's certificate is signed by
	envClientCert = "NOVAPLAN_CLIENT_CERT" // files of our own certificate and its key
	envClientKey  = "NOVAPLAN_CLIENT_KEY"
)

// Server returns how to reach the server that -addr or NOVAPLAN_ADDR names; nil when none does: the record is beside
// the spec then.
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
		Addresses: list, Token: tokenFromEnv(c), CACert: c.Getenv(envCACert),
		ClientCert: c.Getenv(envClientCert), ClientKey: c.Getenv(envClientKey),
		Waiting: func(why error) { c.Notef("Waiting for the server: %v.", why) },
	}
}

// tokenFromEnv is the one in the environment, which often comes out of a file: with the line end of Windows, or a
// byte-order mark.
func tokenFromEnv(c *cli.Context) string {
	text, err := textfile.Value(c.Getenv(envToken))
	if err != nil {
		return c.Getenv(envToken)
	}
	return strings.TrimSpace(text)
}

// connectTimeout bounds how long a server may take to say who it is.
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
		return nil, explainDialError(err, server)
	}
	return &Session{Client: c, Peer: id, Remote: true}, nil
}

// explainDialError says what to do about a server that doesn't answer.
func explainDialError(err error, server *client.Remote) error {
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

// firstWithoutPort returns the first address of a host that has no port, "" when each has one.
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

// IsNoLeader reports whether a server can't answer because no member leads. What one of them knows is still to be had.
func IsNoLeader(err error) bool {
	var e *wire.Error
	return errors.As(err, &e) && e.Code == api.CodeNoLeader
}

// RetryStale asks any member for what it knows, because nobody leads, and says so. When that fails too, why is
// returned.
func RetryStale(ctx context.Context, c *cli.Context, why error, ask func(*client.Client) error) error {
	server := Server(c)
	if !IsNoLeader(why) || server == nil {
		return why
	}
	s, err := openRemote(ctx, server)
	if err != nil {
		return why
	}
	defer s.Close()
	if ask(s.Stale()) != nil {
		return why
	}
	c.PrintError(why)
	c.Notef("This is what one member knows. It may be old:")
	return nil
}

// openServer opens a session with the server of this place, and makes sure that it is about the same kind of hosts.
func (p Location) openServer(ctx context.Context) (*Session, error) {
	s, err := openRemote(ctx, p.Server)
	if err != nil {
		return nil, err
	}
	if p.Dir != "" && !p.hostless && s.Peer.Mode != string(p.Mode()) && p.Fleet != "" {
		_ = s.Close()
		return nil, &wire.Error{
			Code:    api.CodeInvalid,
			Message: fmt.Sprintf("the server is for %s hosts, this spec is for %s ones", s.Peer.Mode, p.Mode()),
			Detail:  []string{"-simulate works on simulated hosts here, without the server."},
		}
	}
	return s, nil
}

// SealOnServer lets the server seal the secrets of s: its key never leaves the cluster, and what is sealed is all that
// anybody keeps, saved plans included. The connection is encrypted, or stays on this machine.
func (s *Session) SealOnServer(ctx context.Context, wanted *spec.Spec) error {
	texts := seal.Texts(wanted)
	if len(texts) == 0 {
		return nil
	}
	sealed, err := s.Seal(ctx, texts)
	if err != nil {
		return fmt.Errorf("seal the spec's secrets: %w", err)
	}
	known := make(map[string]spec.Secret, len(texts))
	for i, text := range texts {
		known[text] = spec.Secret{HMAC: sealed[i].HMAC, Sealed: sealed[i].Sealed}
	}
	seal.With(wanted, func(text string) spec.Secret { return known[text] })
	return nil
}

// WithServer runs a command that only a server has.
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

// WithServerOrSocket is atServer for who keeps the servers: on a server's own machine its socket needs no naming.
func WithServerOrSocket(ctx context.Context, c *cli.Context, do func(*Session) error) error {
	if Server(c) == nil {
		socket := config.DefaultDataDir + "/sock"
		if _, err := os.Stat(socket); err == nil {
			c.Addr = socket
		}
	}
	return WithServer(ctx, c, do)
}
