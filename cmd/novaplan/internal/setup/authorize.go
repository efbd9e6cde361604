package setup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os/exec"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/dial"
)

// SSHLogin is an account on a host.
type SSHLogin struct{ User, Host, Port string }

var sshUser = lazy.Regexp(`^(\w[\w.-]*)?$`)

// ParseSSHLogin reads [USER@]HOST[:PORT], or a host's qemu+ssh URI.
func ParseSSHLogin(text string) (SSHLogin, error) {
	rest := strings.TrimPrefix(text, "qemu+ssh://")
	u, err := url.Parse("ssh://" + rest)
	if err != nil || config.CheckHost(u.Hostname()) != nil || !sshUser().MatchString(u.User.Username()) ||
		rest == text && u.Path != "" {
		return SSHLogin{}, fmt.Errorf("%q: want USER@HOST, USER@HOST:PORT or a qemu+ssh URI", text)
	}
	return SSHLogin{User: u.User.Username(), Host: u.Hostname(), Port: u.Port()}, nil
}

// KnownAs returns the host's name in known_hosts.
func (l SSHLogin) KnownAs() string {
	if l.Port == "" || l.Port == "22" {
		return l.Host
	}
	return "[" + l.Host + "]:" + l.Port
}

// authorizeScript adds a key to authorized_keys unless it is there, and prints the host's public keys.
const authorizeScript = `set -e; umask 077; key='%s'; cd; file=.ssh/authorized_keys
mkdir -p .ssh; touch $file
if ! grep -v '^ *#' $file | grep -qF "$key"; then
	[ -z "$(tail -c 1 $file)" ] || echo >>$file
	echo "$key novaplan-servers" >>$file
	if command -v restorecon >/dev/null; then restorecon -F .ssh $file || true; fi
fi
cat /etc/ssh/ssh_host_*_key.pub
`

// Authorize logs in to a host with the user's own ssh, admits the servers' public key there, and returns the host's
// keys with their fingerprints. They arrive over a connection that ssh has verified, by the user's known_hosts or by
// asking, whatever its configuration would let pass.
func Authorize(ctx context.Context, l SSHLogin, publicKey string, messages io.Writer) (wire.HostKeys, []string, error) {
	found := wire.HostKeys{Host: l.KnownAs()}
	key, _, _, _, err := ssh.ParseAuthorizedKey([]byte(publicKey))
	if err != nil {
		return found, nil, fmt.Errorf("the servers' SSH key: %w", err)
	}
	args := append(dial.PlainSSHArguments(), "-o", "StrictHostKeyChecking=ask", "-l", l.User)
	if l.Port != "" {
		args = append(args, "-p", l.Port)
	}
	cmd := exec.CommandContext(ctx, "ssh", append(args, "--", l.Host, "sh")...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(fmt.Sprintf(authorizeScript, formatKey(key))), messages
	cmd.WaitDelay = time.Second // A persistent ControlMaster keeps the pipes open.
	out, err := cmd.Output()
	if err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return found, nil, fmt.Errorf("ssh: %w", err)
	}
	var fingerprints []string
	for line := range bytes.Lines(out) { // A login script may print other lines.
		if hostKey, _, _, _, err := ssh.ParseAuthorizedKey(line); err == nil {
			found.Keys = append(found.Keys, formatKey(hostKey))
			fingerprints = append(fingerprints, hostKey.Type()+" "+ssh.FingerprintSHA256(hostKey))
		}
	}
	if len(found.Keys) == 0 {
		return found, nil, errors.New("it has no public host keys in /etc/ssh")
	}
	return found, fingerprints, nil
}

func formatKey(key ssh.PublicKey) string {
	return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key)))
}
