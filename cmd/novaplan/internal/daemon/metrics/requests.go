package metrics

import (
	"net/http"
	"strconv"
	"time"

	"github.com/novaplan/novaplan/internal/server/api"
)

// Instrument wraps a handler to record the duration and status of its requests.
func (m *Registry) Instrument(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		begun := time.Now()
		seen := &statusWriter{ResponseWriter: w, status: http.StatusOK}
		defer func() {
			m.calls.WithLabelValues(m.routes.match(r), strconv.Itoa(seen.status)).Observe(time.Since(begun).Seconds())
		}()
		next.ServeHTTP(seen, r)
	})
}

// routes maps requests to a fixed set of labels, so that arbitrary paths cannot create new series.
type routes struct{ mux *http.ServeMux }

// newRoutes returns the routes of the API and of the server itself.
func newRoutes() routes {
	mux := http.NewServeMux()
	for _, pattern := range append(api.Routes(), "GET /healthz", "GET /readyz", "GET /metrics") {
		mux.Handle(pattern, http.NotFoundHandler())
	}
	return routes{mux}
}

// match returns the route of a request, or "other".
func (rs routes) match(r *http.Request) string {
	if _, pattern := rs.mux.Handler(r); pattern != "" {
		return pattern
	}
	return "other"
}

// statusWriter remembers the status code of a response.
type statusWriter struct {
	http.ResponseWriter
	status int
}

// WriteHeader remembers the status and passes it on.
func (w *statusWriter) WriteHeader(status int) {
	w.status = status
	w.ResponseWriter.WriteHeader(status)
}

// Unwrap is for http.ResponseController.
func (w *statusWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
