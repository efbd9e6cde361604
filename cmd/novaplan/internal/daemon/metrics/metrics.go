package metrics

import (
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
)

// Registry holds a server's metrics. Its methods count events; the state of the record and the cluster is read on each
// scrape.
type Registry struct {
	registry *prometheus.Registry
	routes   routes
	elected  prometheus.Counter
	// separate from ended, whose series start at 1, which hides the first failure from alerts
	failed       prometheus.Counter
	plans        *prometheus.HistogramVec
	calls        *prometheus.HistogramVec
	ended        *prometheus.CounterVec
	durations    *prometheus.HistogramVec
	observations *prometheus.HistogramVec
	repaired     *prometheus.CounterVec
	notified     *prometheus.CounterVec
	collector    *collector
}

const prefix = "novaplan_"

// New returns a registry with all metrics of a server.
func New(sources Sources) *Registry {
	m := &Registry{
		registry: prometheus.NewRegistry(), routes: newRoutes(), notified: newNotifications(),
		collector: &collector{Sources: sources, capacity: capacityCache{count: planner.CapacityOf}},
		elected: prometheus.NewCounter(prometheus.CounterOpts{
			Name: prefix + "leaderships_total", Help: "Times that this member became the leader.",
		}),
		failed: prometheus.NewCounter(prometheus.CounterOpts{
			Name: prefix + "operation_failures_total", Help: "Operations that failed while this member led.",
		}),
		plans: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: prefix + "plan_seconds", Buckets: prometheus.ExponentialBuckets(0.001, 4, 9),
			Help: "Time to compute a plan, by what for: request, offers (spec_dir), both with a look at the hosts, " +
				"or drift (what could be mended).",
		}, []string{"origin", "result"}),
		calls: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    prefix + "request_seconds",
			Help:    "Time to answer requests of the API; streams last as long as their readers want.",
			Buckets: prometheus.ExponentialBuckets(0.001, 4, 9),
		}, []string{"route", "code"}),
		ended: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: prefix + "operations_total",
			Help: "Operations that ended while this member led, by action and phase.",
		}, []string{"action", "phase"}),
		durations: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: prefix + "operation_seconds", Help: "From the start of an operation to its end.",
			Buckets: prometheus.ExponentialBuckets(0.1, 4, 9),
		}, []string{"action"}),
		observations: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: prefix + "host_look_seconds", Help: "Time to look at a host.",
			Buckets: prometheus.ExponentialBuckets(0.001, 4, 9),
		}, []string{"result"}),
		repaired: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: prefix + "drift_mended_total", Help: "Differences that were approved to be mended, by kind.",
		}, []string{"kind"}),
	}
	m.startCounters()
	m.registry.MustRegister(m.elected, m.failed, m.plans, m.calls, m.ended, m.durations, m.observations, m.repaired,
		m.notified, m.collector,
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return m
}

// Handler returns the handler of /metrics.
func (m *Registry) Handler() http.Handler {
	return promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{Registry: m.registry})
}

// OriginRequest labels plans that API callers request. The other origins belong to the drift controller.
const OriginRequest driftcontrol.Origin = "request"

// Planned records how long a plan took.
func (m *Registry) Planned(origin driftcontrol.Origin, took time.Duration, err error) {
	result := "ok"
	if err != nil {
		result = "error"
	}
	m.plans.WithLabelValues(string(origin), result).Observe(took.Seconds())
}

// Elected counts that this member has become the leader.
func (m *Registry) Elected() { m.elected.Inc() }

// OperationEnded counts a finished operation and records its duration.
func (m *Registry) OperationEnded(op *state.Operation) {
	m.ended.WithLabelValues(string(op.Action), string(op.Phase)).Inc()
	if op.Phase == state.Failed {
		m.failed.Inc()
	}
	if !op.Started.IsZero() && op.Ended.After(op.Started) {
		m.durations.WithLabelValues(string(op.Action)).Observe(op.Ended.Sub(op.Started).Seconds())
	}
}

// HostObserved records the duration of a host observation.
func (m *Registry) HostObserved(took time.Duration, reached bool) {
	result := "ok"
	if !reached {
		result = "unreachable"
	}
	m.observations.WithLabelValues(result).Observe(took.Seconds())
}

// RepairsApproved counts differences whose repair was approved.
func (m *Registry) RepairsApproved(kind drift.Kind, n int) {
	m.repaired.WithLabelValues(string(kind)).Add(float64(n))
}

// StatusChanged does nothing, because each scrape reads the drift from the controller.
func (m *Registry) StatusChanged(drift.Status) {}
