package daemon

import (
	"context"
	"time"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/notify"
)

// sendNotifications serves the notify blocks until ctx ends.
func (s *server) sendNotifications(ctx context.Context) {
	service := notify.Service{
		Sender: s.conf.Sender(), Node: s.node, Input: s.attentionInput, Outlook: s.outlook,
		Meter: s.metrics.NotificationMeter, Log: s.log,
	}
	service.Run(ctx, s.receivers)
}

// certificateEnds returns when this member's certificate expires, or zero without TLS.
func (s *server) certificateEnds() time.Time {
	if s.certs == nil {
		return time.Time{}
	}
	return s.certs.Expires()
}
