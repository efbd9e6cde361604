package daemon

import (
	"context"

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
