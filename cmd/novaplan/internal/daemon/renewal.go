package daemon

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/enroll"
	"github.com/novaplan/novaplan/cluster/pki"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/task"
)

// renewOutdated replaces a certificate that the server can't start with, as after a long time switched off. The port
// isn't open yet, so the authority comes from the record on disk.
func (s *server) renewOutdated(ctx context.Context) error {
	if !s.conf.Renewal.Enabled {
		return nil
	}
	certs, err := pki.ReadCertificates(s.conf.TLS.Cert)
	if now := time.Now(); err != nil ||
		now.After(certs[0].NotBefore) && now.Add(time.Minute).Before(certs[0].NotAfter) {
		return err
	}
	st, err := cluster.ReadOnly(ctx, s.conf.DataDir)
	if err == nil {
		_, err = s.renewIfDue(st)
	}
	if now := time.Now(); err != nil && (now.Before(certs[0].NotBefore) || now.After(certs[0].NotAfter)) {
		return fmt.Errorf("the certificate is out of date and can't be renewed: %w; check the clock, or remove this "+
			"member, move %s away and join with a new token", explainDataDirError(err), s.conf.DataDir)
	}
	return nil
}

// explainRemoval replaces the advice to a removed member if it renews its own certificate, which has ended with it.
func (s *server) explainRemoval(err error) error {
	if !s.conf.Renewal.Enabled || !errors.Is(err, cluster.ErrRemoved) {
		return err
	}
	return fmt.Errorf("%w: disable its service; or move %s away, and run the line that "+
		"`novaplan server token create` prints", cluster.ErrRemoved, s.conf.DataDir)
}

// renewIfDue replaces the file of the certificate if it is time, and reports whether it did.
func (s *server) renewIfDue(st state.State) (bool, error) {
	certs, err := pki.ReadCertificates(s.conf.TLS.Cert)
	if err != nil {
		return false, err
	}
	wanted, now := s.conf.WantedCertificate(), time.Now()
	if !enroll.IsDue(certs[0], wanted, now) {
		return false, nil
	}
	if s.node != nil && s.node.ClockProblem() != "" { // Nobody else would accept the new one.
		return false, task.Postpone(errors.New(s.node.ClockProblem()))
	}
	key, err := seal.LoadFile(s.conf.SecretsKey)
	if err != nil {
		return false, err
	}
	next, err := enroll.Renew(st, key, certs[0], wanted, now)
	if err == nil {
		err = pki.WriteCertificate(s.conf.TLS.Cert, next.Raw)
	}
	if err != nil {
		return false, err
	}
	s.log.Info("renewed the certificate", "serial", pki.Serial(next), "until", next.NotAfter.Format(time.RFC3339))
	return true, nil
}

// renewalInterval returns how often the certificate is looked at, or 0 if this member doesn't renew it.
func (s *server) renewalInterval() time.Duration {
	if !s.conf.Renewal.Enabled {
		return 0
	}
	return min(s.conf.WantedCertificate().Life/20, time.Minute)
}

// keepCertificate renews the certificate until ctx ends. A failure is logged once an hour, and leaves half a term to
// mend it.
func (s *server) keepCertificate(ctx context.Context) {
	if !s.conf.Renewal.Enabled {
		return
	}
	var logged time.Time
	for interval := s.renewalInterval(); ; {
		task.Begin(ctx)
		renewed, err := s.renewIfDue(s.node.State())
		if renewed {
			err = s.certs.Reload()
		}
		task.Report(ctx, err)
		if err != nil && time.Since(logged) > time.Hour && !s.node.Behind() {
			logged = time.Now()
			s.log.Error("the certificate can't be renewed", "error", err)
		}
		if loop.Sleep(ctx, interval) != nil {
			return
		}
	}
}
