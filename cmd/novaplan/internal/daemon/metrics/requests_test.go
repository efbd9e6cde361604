package metrics

import (
	"net/http/httptest"
	"strings"
	"testing"
)

// Arbitrary request paths, whatever their status, add no route labels beyond the API's own.
func TestRoutesAreFew(t *testing.T) {
	known := newRoutes()
	for request, want := range map[string]string{
		"POST /v1/plan": "POST /v1/plan", "DELETE /v1/members/alpha": "DELETE /v1/members/{id}",
		"GET /healthz":      "GET /healthz",
		"GET /openapi.json": "GET /openapi.json", "GET /made/up": "other", "GET /v1/made-up": "other",
		"GET //made//up":           "other",
		"GET /v1/plans/../made-up": "other", "HACK /v1/plan": "other", "GET /": "other",
		"CONNECT example.org:443": "other",
		"GET /v1//status":         "GET /v1/status", // the redirect's target
	} {
		method, path, _ := strings.Cut(request, " ")
		r := httptest.NewRequest("GET", "/", nil)
		r.Method, r.URL.Path = method, path
		if got := known.match(r); got != want {
			t.Errorf("%s counts as %s, want %s", request, got, want)
		}
	}
}
