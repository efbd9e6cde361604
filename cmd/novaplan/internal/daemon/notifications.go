package daemon

import (
	"context"
	"time"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/notify"
)

// sendNotifications serves the notify blocks until ctx ends.
func (s *server) sendNotifications(ctx context.Context) {
	service := notify.Service{
		Sender: s.conf.Sender(), Node: s.node, Input: s.attentionInput,
		Meter: s.metrics.NotificationMeter, Log: s.log,
	}
	service.Run(ctx, s.receivers)
}

// certificateEnds returns when this member's certificate expires, or zero without TLS. As long as its renewals are on
// time, that is when the authority does.
func (s *server) certificateEnds() time.Time {
	if s.certs == nil {
		return time.Time{}
	}
	end := s.certs.Expires()
	if s.conf.Renewal.Enabled && time.Until(end) > s.conf.WantedCertificate().Life/3 {
		return s.certs.AuthorityExpires()
	}
	return end
}
