package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/novaplan/novaplan/cluster/api"
	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/internal/textfile"
	"github.com/novaplan/novaplan/spec"
)

// Variables of the environment that say where the server is and who we are. A token is never a flag: everybody on the
// machine sees those.
const (
	envAddr       = "NOVAPLAN_ADDR"        // https://HOST:PORT or the path of a socket; several after commas
	envToken      = "NOVAPLAN_TOKEN"       //
	envCACert     = "NOVAPLAN_CACERT"      // file that the server's certificate is signed by
	envClientCert = "NOVAPLAN_CLIENT_CERT" // files of our own certificate and its key
	envClientKey  = "NOVAPLAN_CLIENT_KEY"
)

// server returns how to reach the server that -addr or NOVAPLAN_ADDR names; nil when none does: the record is beside
// the spec then.
func (c *cli) server() *client.Remote {
	addresses := c.Addr
	if addresses == "" {
		addresses = c.env(envAddr)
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
		Addresses: list, Token: c.token(), CACert: c.env(envCACert),
		ClientCert: c.env(envClientCert), ClientKey: c.env(envClientKey),
		Waiting: func(why error) { c.note("Waiting for the server: %v.", why) },
	}
}

// token is the one in the environment, which often comes out of a file: with the line end of Windows, or a byte-order
// mark.
func (c *cli) token() string {
	text, err := textfile.Value(c.env(envToken))
	if err != nil {
		return c.env(envToken)
	}
	return strings.TrimSpace(text)
}

// connectWait bounds how long a server may take to say who it is.
const connectWait = 20 * time.Second

// connect opens a session with a server.
func connect(ctx context.Context, server *client.Remote) (*session, error) {
	c, err := server.Open()
	if err != nil {
		return nil, err
	}
	wait, cancel := context.WithTimeout(ctx, connectWait)
	defer cancel()
	id, err := c.Identity(wait)
	if err != nil {
		c.Close()
		return nil, explainServer(err, server)
	}
	return &session{Client: c, identity: id, remote: true}, nil
}

// explainServer says what to do about a server that doesn't answer.
func explainServer(err error, server *client.Remote) error {
	var e *wire.Error
	if errors.As(err, &e) {
		return err
	}
	e = &wire.Error{
		Code: api.CodeFailed, Message: "no server answers at " + strings.Join(server.Addresses, ", "),
		Detail: []string{
			err.Error(), fmt.Sprintf("Check -addr or %s, and %s when its certificate is signed by a CA of your own.",
				envAddr, envCACert),
		},
	}
	if address := withoutPort(server.Addresses); address != "" {
		e.Detail = append(e.Detail, fmt.Sprintf("%s names no port, so that 443 was tried. Servers listen on 8440, "+
			"unless their configuration says otherwise: %s:8440.", address, strings.TrimSuffix(address, "/")))
	}
	if platform.IsErrno(err, syscall.ECONNRESET) || errors.Is(err, io.EOF) {
		e.Detail = append(e.Detail,
			"One without tls in its configuration is called by its socket, or with http:// before the address.")
	}
	return e
}

// withoutPort returns the first address of a host that has no port, "" when each has one.
func withoutPort(addresses []string) string {
	for _, a := range addresses {
		host := strings.TrimSuffix(strings.TrimPrefix(a, "https://"), "/")
		if _, _, err := net.SplitHostPort(host); err != nil && !strings.ContainsAny(host, `/\`) &&
			!strings.HasPrefix(host, "unix:") {
			return a
		}
	}
	return ""
}

// nobodyLeads reports whether a server can't answer because no member leads. What one of them knows is still to be had.
func nobodyLeads(err error) bool {
	var e *wire.Error
	return errors.As(err, &e) && e.Code == api.CodeNoLeader
}

// known asks any member for what it knows, because nobody leads, and says so. When that fails too, why is returned.
func (c *cli) known(ctx context.Context, why error, ask func(*client.Client) error) error {
	server := c.server()
	if !nobodyLeads(why) || server == nil {
		return why
	}
	s, err := connect(ctx, server)
	if err != nil {
		return why
	}
	defer s.close()
	if ask(s.Stale()) != nil {
		return why
	}
	c.fail(why)
	c.note("This is what one member knows. It may be old:")
	return nil
}

// inForce is for who looks at a server's fleet without a spec at hand: the one in force there counts. It is nil when
// there is a spec, or no server.
func (c *cli) inForce(dir string, flags *specFlags, command string) *planned {
	server := c.server()
	if server == nil || flags.simulate || dir != "." {
		return nil
	}
	files, err := os.ReadDir(dir)
	if err != nil || slices.ContainsFunc(files, func(f os.DirEntry) bool { return isSpecFile(f.Name()) }) {
		return nil
	}
	p := &planned{spec: &spec.Spec{}, place: c.newPlace(dir, command)}
	p.place.server = server
	return p
}

// visit opens a session with the server of this place, and makes sure that it is about the same kind of hosts.
func (p place) visit(ctx context.Context) (*session, error) {
	s, err := connect(ctx, p.server)
	if err != nil {
		return nil, err
	}
	if p.dir != "" && !p.hostless && s.identity.Mode != string(p.mode()) && p.fleet != "" {
		_ = s.close()
		return nil, &wire.Error{
			Code:    api.CodeInvalid,
			Message: fmt.Sprintf("the server is for %s hosts, this spec is for %s ones", s.identity.Mode, p.mode()),
			Detail:  []string{"-simulate works on simulated hosts here, without the server."},
		}
	}
	return s, nil
}

// sealThere lets the server seal the secrets of s: its key never leaves the cluster, and what is sealed is all that
// anybody keeps, saved plans included. The connection is encrypted, or stays on this machine.
func (s *session) sealThere(ctx context.Context, wanted *spec.Spec) error {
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

// placeWithout finds the record of a folder whose spec isn't needed: the real one, else that of a simulation.
func (c *cli) placeWithout(dir string, simulate bool, command string) place {
	p := c.newPlace(dir, command)
	p.simulate = simulate
	if !simulate {
		p.server = c.server()
		p.simulate = p.onlySimulated()
	}
	return p
}

// visitRecord is like OpenReader, but fails if nothing was ever applied at the location.
func visitRecord(ctx context.Context, p place) (*session, error) {
	if err := p.checkExists(); err != nil {
		return nil, err
	}
	return reach(ctx, p)
}
