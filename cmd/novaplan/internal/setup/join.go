package setup

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/enroll"
	"github.com/novaplan/novaplan/cluster/pki"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/internal/loop"
)

const (
	// serverWait is how long the servers of a token may take to answer. They may be starting, or electing a leader.
	serverWait    = 30 * time.Second
	attemptWait   = 10 * time.Second
	retryInterval = 250 * time.Millisecond
)

// Contact returns the servers of a token with the authority that it pins, the one that answered first. The token
// itself is sent only later, to a server that this authority vouches for.
func Contact(ctx context.Context, c *cli.Context, token enroll.Token) (client.Remote, error) {
	for begun, noted := time.Now(), false; ; {
		var failures []string
		strangers := 0
		for i, address := range token.Addresses {
			wait, cancel := context.WithTimeout(ctx, attemptWait)
			authority, err := client.FetchAuthority(wait, address, token.Pin)
			cancel()
			if err == nil {
				addresses := slices.Concat(token.Addresses[i:], token.Addresses[:i])
				return client.Remote{Addresses: addresses, CACertPEM: string(authority)}, nil
			} else if errors.Is(err, client.ErrOtherAuthority) {
				strangers++
			}
			failures = append(failures, fmt.Sprintf("%s: %v", address, pki.Explain(err)))
		}
		if strangers == len(token.Addresses) || time.Since(begun) > serverWait {
			return client.Remote{}, &wire.Error{
				Code: wire.CodeFailed, Message: "no server of this token answers; the token was not sent",
				Detail: append(failures, "Check that the servers run and that their port is open. If they have "+
					"changed, make a new token with `novaplan server token create`."),
			}
		}
		if !noted && time.Since(begun) > 2*time.Second {
			c.Notef("Waiting for %s.", strings.Join(token.Addresses, ", "))
			noted = true
		}
		if err := loop.Sleep(ctx, retryInterval); err != nil {
			return client.Remote{}, err
		}
	}
}

// Ask calls the servers, and again for a while if they have no leader or no answer arrives.
func Ask[T any](
	ctx context.Context, servers client.Remote, call func(context.Context, *client.Client) (T, error),
) (answer T, err error) {
	api, err := servers.Open()
	if err != nil {
		return answer, err
	}
	defer api.Close()
	for begun := time.Now(); ; {
		wait, cancel := context.WithTimeout(ctx, serverWait)
		answer, err = call(wait, api)
		cancel()
		refusal, answered := errors.AsType[*wire.Error](err)
		_, distrusted := errors.AsType[*tls.CertificateVerificationError](err)
		if err == nil || distrusted || time.Since(begun) > serverWait ||
			answered && refusal.Code != wire.CodeNoLeader && refusal.Code != wire.CodeUnavailable {
			return answer, pki.Explain(err)
		}
		if err := loop.Sleep(ctx, retryInterval); err != nil {
			return answer, err
		}
	}
}

// Join makes this machine a further server, and returns its name. It doesn't start the server. A machine that is one
// of the token's servers already stays as it is.
func (m *Machine) Join(ctx context.Context, c *cli.Context, token enroll.Token, id Identity) (string, error) {
	if name, err := m.Member(); err != nil {
		return "", err
	} else if name != "" {
		return name, m.checkSameCluster(c, name, token)
	}
	if cluster.Exists(m.DataDir) {
		return "", m.occupiedError()
	}
	if err := m.checkLinks(); err != nil {
		return "", err
	}
	servers, err := Contact(ctx, c, token)
	if err != nil {
		return "", err
	}
	if err := id.complete(func() (string, error) { return addressTowards(servers.Addresses[0]) }); err != nil {
		return "", err
	}
	if err := checkReachable(id.Address, token.Addresses); err != nil {
		return "", err
	}
	_, noKey := os.Stat(m.dataPath(keyFile))
	private, err := m.loadKey()
	if err != nil {
		return "", err
	}
	req := wire.JoinRequest{Token: token.Text(), Level: state.Level}
	req.Request, err = pki.SignRequest(id.request(), private)
	if err != nil {
		return "", err
	}
	admission, err := Ask(ctx, servers, func(ctx context.Context, api *client.Client) (*wire.Admission, error) {
		return api.Join(ctx, req)
	})
	if refusal, ok := errors.AsType[*wire.Error](err); ok && refusal.Code != wire.CodeUnavailable {
		if refusal.Code == wire.CodeRefused && noKey == nil {
			refusal.Detail = append(refusal.Detail, "To join as a new machine, delete "+m.dataPath(keyFile)+".")
		}
		return "", err
	}
	if err == nil && slices.Contains(admission.Members, id.Address) {
		return "", &wire.Error{
			Code: wire.CodeRefused, Message: "a member has the address " + id.Address + " already", Detail: []string{
				"Run the command again with another -address; the token stays valid for this machine.",
				"If that member is gone, first remove it. `novaplan operator raft list` shows its name.",
			},
		}
	}
	if err == nil {
		block, _ := pem.Decode([]byte(servers.CACertPEM))
		err = m.install(c, id, admission, block.Bytes)
	}
	if err != nil {
		return "", fmt.Errorf("%w; run the same command again, as the token stays valid for this machine", err)
	}
	return id.Name, nil
}

// checkReachable refuses an address that the members could not dial.
func checkReachable(address string, members []string) error {
	isLoopback := func(address string) bool {
		host, _, _ := net.SplitHostPort(address)
		return host == "localhost" || net.ParseIP(host).IsLoopback()
	}
	if isLoopback(address) != isLoopback(members[0]) {
		return fmt.Errorf("a server at %s and one at %s can't reach each other: give another -address",
			address, members[0])
	}
	return nil
}

func (m *Machine) checkSameCluster(c *cli.Context, name string, token enroll.Token) error {
	authorities, err := pki.ReadCertificates(m.configPath(authorityFile))
	if err != nil {
		return err
	}
	anew := "To join anew, as after a removal, stop the server and move " + m.DataDir + " away."
	if !slices.ContainsFunc(authorities, func(a *x509.Certificate) bool { return sha256.Sum256(a.Raw) == token.Pin }) {
		return &wire.Error{
			Code: wire.CodeRefused, Detail: []string{anew},
			Message: "this machine is server " + name + " of another cluster; nothing was changed",
		}
	}
	c.Notef("This machine has joined as %s already, so the token was not sent. %s", name, anew)
	return nil
}

// install writes what the leader has sent.
func (m *Machine) install(c *cli.Context, id Identity, admission *wire.Admission, authority []byte) error {
	key, err := seal.Parse(admission.SecretsKey)
	if err != nil {
		return fmt.Errorf("the servers' secrets key: %w", err)
	}
	if err := m.writeSecretsKey(key); err != nil {
		return err
	}
	own, err := m.writeSSH(admission.SSHKey, admission.KnownHosts)
	if err != nil {
		return err
	}
	if shared, _ := publicKeyOf(admission.SSHKey); own != "" && own != shared {
		c.Warnf("this server keeps the SSH key that was in %s. Hosts must admit it too: %s", m.sshDir(), own)
	}
	if len(admission.NotShared) > 0 {
		c.Warnf("the leader's server.hcl also has %s, which servers don't share. "+
			"Copy what this server needs of that into %s.", strings.Join(admission.NotShared, ", "), m.ConfigFile)
	}
	member := id.member()
	member.RetryJoin, member.Shared, member.Lifetime = admission.Members, admission.Settings, admission.Lifetime
	return m.finish(member, authority, admission.Certificate)
}
