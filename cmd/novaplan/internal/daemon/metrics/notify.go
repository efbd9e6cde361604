package metrics

import (
	"github.com/prometheus/client_golang/prometheus"
)

func newNotifications() *prometheus.CounterVec {
	return prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: prefix + "notifications_total", Help: "Attempts to deliver a notification, by notify block and result.",
	}, []string{"receiver", "result"})
}

// NotificationMeter starts the series of a receiver, and returns the function that counts an attempt.
func (m *Registry) NotificationMeter(receiver string) func(error) {
	ok, failed := m.notified.WithLabelValues(receiver, "ok"), m.notified.WithLabelValues(receiver, "error")
	return func(err error) {
		if err != nil {
			failed.Inc()
		} else {
			ok.Inc()
		}
	}
}
