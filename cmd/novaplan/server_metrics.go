package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/novaplan/novaplan/cluster/api"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile"
)

// serverMetrics counts what a server does. What it knows, the record and the cluster, is looked up when somebody
// asks (server_collect.go).
type serverMetrics struct {
	registry *prometheus.Registry
	routes   routes
	elected  prometheus.Counter
	failed   prometheus.Counter // apart from ended, whose series begin at 1: an alert would miss the first failure
	plans    *prometheus.HistogramVec
	calls    *prometheus.HistogramVec
	ended    *prometheus.CounterVec
	took     *prometheus.HistogramVec
	looks    *prometheus.HistogramVec
	mended   *prometheus.CounterVec
}

const metricsPrefix = "novaplan_"

func newServerMetrics(sources metricSources) (*serverMetrics, error) {
	known, err := newRoutes(sources.Version)
	if err != nil {
		return nil, err
	}
	m := &serverMetrics{
		registry: prometheus.NewRegistry(), routes: known,
		elected: prometheus.NewCounter(prometheus.CounterOpts{
			Name: metricsPrefix + "leaderships_total", Help: "Times that this member became the leader.",
		}),
		failed: prometheus.NewCounter(prometheus.CounterOpts{
			Name: metricsPrefix + "operation_failures_total", Help: "Operations that failed while this member led.",
		}),
		plans: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: metricsPrefix + "plan_seconds", Buckets: prometheus.ExponentialBuckets(0.001, 4, 9),
			Help: "Time to compute a plan, by what for: request, offers (spec_dir), both with a look at the hosts, " +
				"or drift (what could be mended).",
		}, []string{"origin", "result"}),
		calls: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    metricsPrefix + "request_seconds",
			Help:    "Time to answer requests of the API; streams last as long as their readers want.",
			Buckets: prometheus.ExponentialBuckets(0.001, 4, 9),
		}, []string{"route", "code"}),
		ended: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: metricsPrefix + "operations_total",
			Help: "Operations that ended while this member led, by action and phase.",
		}, []string{"action", "phase"}),
		took: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: metricsPrefix + "operation_seconds", Help: "From the start of an operation to its end.",
			Buckets: prometheus.ExponentialBuckets(0.1, 4, 9),
		}, []string{"action"}),
		looks: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: metricsPrefix + "host_look_seconds", Help: "Time to look at a host.",
			Buckets: prometheus.ExponentialBuckets(0.001, 4, 9),
		}, []string{"result"}),
		mended: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: metricsPrefix + "drift_mended_total", Help: "Differences that were approved to be mended, by kind.",
		}, []string{"kind"}),
	}
	m.registry.MustRegister(m.elected, m.failed, m.plans, m.calls, m.ended, m.took, m.looks, m.mended,
		&serverCollector{sources},
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return m, nil
}

func (m *serverMetrics) handler() http.Handler {
	return promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{Registry: m.registry})
}

// forRequests are the plans that callers of the API ask for; the others are the keeper's.
const forRequests reconcile.Origin = "request"

// Planned notes how long a plan took.
func (m *serverMetrics) Planned(origin reconcile.Origin, took time.Duration, err error) {
	result := "ok"
	if err != nil {
		result = "error"
	}
	m.plans.WithLabelValues(string(origin), result).Observe(took.Seconds())
}

// Elected counts that this member has become the leader.
func (m *serverMetrics) Elected() { m.elected.Inc() }

// operated notes the end of an operation.
func (m *serverMetrics) operated(op *state.Operation) {
	m.ended.WithLabelValues(string(op.Action), string(op.Phase)).Inc()
	if op.Phase == state.Failed {
		m.failed.Inc()
	}
	if !op.Started.IsZero() && op.Ended.After(op.Started) {
		m.took.WithLabelValues(string(op.Action)).Observe(op.Ended.Sub(op.Started).Seconds())
	}
}

// requests times what next answers.
func (m *serverMetrics) requests(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		begun := time.Now()
		seen := &statusWriter{ResponseWriter: w, status: http.StatusOK}
		defer func() {
			m.calls.WithLabelValues(m.routes.of(r), strconv.Itoa(seen.status)).Observe(time.Since(begun).Seconds())
		}()
		next.ServeHTTP(seen, r)
	})
}

// routes are the routes that there are: what callers make up doesn't become a series of its own, whatever the answer.
type routes struct{ mux *http.ServeMux }

// newRoutes returns the routes of the API, which its document lists, and of the server itself.
func newRoutes(version string) (routes, error) {
	document, err := api.Document(version)
	if err != nil {
		return routes{}, err
	}
	var doc struct {
		Paths map[string]map[string]json.RawMessage `json:"paths"`
	}
	if err := json.Unmarshal(document, &doc); err != nil {
		return routes{}, fmt.Errorf("openapi: %w", err)
	}
	mux := http.NewServeMux()
	for _, path := range []string{"/healthz", "/readyz", "/metrics"} {
		mux.Handle("GET "+path, http.NotFoundHandler())
	}
	for path, item := range doc.Paths {
		for method := range item {
			mux.Handle(strings.ToUpper(method)+" "+path, http.NotFoundHandler())
		}
	}
	return routes{mux}, nil
}

// of names the route of a request; "other" when there is none.
func (rs routes) of(r *http.Request) string {
	if _, pattern := rs.mux.Handler(r); pattern != "" {
		return pattern
	}
	return "other"
}

// statusWriter notes the status of an answer.
type statusWriter struct {
	http.ResponseWriter
	status int
}

// WriteHeader notes the status.
func (w *statusWriter) WriteHeader(status int) {
	w.status = status
	w.ResponseWriter.WriteHeader(status)
}

// Unwrap is for http.ResponseController.
func (w *statusWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
