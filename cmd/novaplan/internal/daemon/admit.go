package daemon

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/enroll"
	"github.com/novaplan/novaplan/cluster/pki"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/setup"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/internal/task"
)

var _ api.Admitter = (*memberAPI)(nil)

// Admit implements api.Admitter.
func (m *memberAPI) Admit(req pki.Request, public *ecdsa.PublicKey) (admission wire.Admission, err error) {
	conf := m.sealer.conf
	if err := config.CheckName(req.Name); err != nil {
		return admission, err
	}
	key, err := seal.LoadFile(conf.SecretsKey)
	if err != nil {
		return admission, fmt.Errorf("on %s: %w", m.self, err)
	}
	authority, err := enroll.OpenAuthority(m.node.State(), key)
	if err != nil {
		return admission, fmt.Errorf("on %s: %w", m.self, err)
	}
	// The first certificate must last until the server has started and has the record, which it renews from.
	req.Life = max(cmp.Or(conf.Renewal.Lifetime, pki.CertificateLife), enroll.DefaultLifetime)
	cert, err := authority.Certify(req, public, time.Now())
	if err != nil {
		return admission, err
	}
	admission.Certificate, admission.SecretsKey = cert.Raw, key.Text()
	admission.Settings, admission.NotShared = conf.Shared(), conf.NotShared()
	if conf.Renewal.Lifetime != 0 {
		admission.Lifetime = conf.Renewal.Lifetime.String()
	}
	if dir := setup.OwnSSHDir(); dir != "" {
		err = errors.Join(readIfExists(&admission.SSHKey, filepath.Join(dir, setup.SSHKeyFile)),
			readIfExists(&admission.KnownHosts, filepath.Join(dir, "known_hosts")))
	}
	return admission, err
}

func readIfExists(text *string, path string) error {
	data, err := os.ReadFile(path)
	*text = string(data)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// SSHPublicKey implements api.Admitter.
func (m *memberAPI) SSHPublicKey() (string, error) {
	dir := setup.OwnSSHDir()
	if dir == "" || m.node.State().Authority == nil {
		return "", fmt.Errorf("server %s has no SSH key that all servers share, which only server init without -dir "+
			"creates. It logs in to hosts with the keys and known_hosts of the user who runs it: as that user, run "+
			"ssh-copy-id for each host, on each server", m.self)
	}
	return setup.ReadSSHPublicKey(dir)
}

// keepKnownHosts writes the record's host keys to a file that ssh reads, until ctx ends.
func (s *server) keepKnownHosts(ctx context.Context) {
	dir := setup.OwnSSHDir()
	if dir == "" || !s.conf.Renewal.Enabled {
		return
	}
	var written state.Map[string]
	for {
		changes := s.node.Changes() // Subscribe before reading, so that no change is missed.
		var retry <-chan time.Time
		if now := s.node.State().HostKeys; now != written {
			task.Begin(ctx)
			err := setup.WriteTrustedHosts(dir, now.All())
			task.Report(ctx, err)
			if err != nil {
				retry = time.After(time.Minute)
				s.log.Error("the SSH keys of hosts can't be written", "error", err)
			} else {
				written = now
			}
		}
		select {
		case <-changes:
		case <-retry:
		case <-ctx.Done():
			return
		}
	}
}
