package api_test

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api"
)

// policies is who may use which route. A new route has to be added here, by somebody who thought about it.
var policies = map[string]string{
	"GET /openapi.json": "anyone", "GET /v1/health": "anyone",
	"GET /v1/identity": "viewer", "POST /v1/plan": "viewer", "POST /v1/explain": "viewer", "POST /v1/seal": "viewer",
	"GET /v1/inventory/prometheus": "viewer",

	"POST /v1/status": "viewer", "GET /v1/status": "viewer", "GET /v1/hosts": "viewer", "GET /v1/instances": "viewer",
	"GET /v1/capacity": "viewer", "GET /v1/roll": "viewer", "POST /v1/roll": "operator",
	"POST /v1/site/shutdown": "operator", "POST /v1/site/start": "operator",
	"POST /v1/host/fence": "admin", "POST /v1/host/unfence": "admin",
	"GET /v1/usage": "viewer", "GET /v1/usage/history": "viewer", "POST /v1/instance/power": "operator",
	"GET /v1/whatif/choices": "viewer",

	"GET /v1/overview": "viewer", "GET /v1/instance": "viewer", "GET /v1/spec": "viewer", "POST /v1/whatif": "viewer",
	"GET /v1/host": "viewer", "GET /v1/volume": "viewer", "GET /v1/volumes": "viewer", "GET /v1/image": "viewer",
	"GET /v1/images":     "viewer",
	"POST /v1/doctor":    "viewer",
	"GET /v1/operations": "viewer", "GET /v1/operations/{id}": "viewer", "GET /v1/requests/{request}/events": "viewer",
	"GET /v1/events": "viewer", "GET /v1/history": "viewer", "GET /v1/revisions": "viewer",
	"GET /v1/revisions/{from}/diff/{to}": "viewer",
	"GET /v1/tasks":                      "viewer",
	"GET /v1/plans":                      "viewer", "GET /v1/settings": "viewer", "GET /v1/members": "viewer",
	"POST /v1/operations/cancel": "operator",
	"POST /v1/apply":             "operator", "POST /v1/cancel": "operator", "POST /v1/console": "operator",
	"POST /v1/instance/password": "operator",
	"GET /v1/console":            "operator", "GET /v1/console/socket": "operator",
	"DELETE /v1/plans/{id}": "operator", "POST /v1/plans": "operator",
	"POST /v1/takeover": "admin", "POST /v1/instance/resolve": "admin", "PUT /v1/settings": "admin",
	"GET /v1/tokens": "admin", "POST /v1/tokens": "admin", "POST /v1/tokens/bootstrap": "admin",
	"DELETE /v1/tokens/{id}": "admin",
	"POST /v1/notes":         "member",
	"GET /v1/secrets/keys":   "admin",
	"GET /v1/pools/usage":    "viewer",
	"GET /v1/trash":          "viewer", "POST /v1/trash/purge": "admin",
	"GET /v1/config": "admin", "DELETE /v1/config/{id}": "admin",
	"GET /v1/certificates/revoked": "admin", "POST /v1/certificates/revoked": "admin",
	"DELETE /v1/members/{id}": "admin", "POST /v1/members/lead": "admin", "GET /v1/snapshot": "admin",
	"PUT /v1/snapshot": "admin",

	"GET /v1/join/tokens": "admin", "POST /v1/join/tokens": "admin", "DELETE /v1/join/tokens/{id}": "admin",
	"GET /v1/join/authority": "anyone", "POST /v1/join": "anyone", "POST /v1/join/login": "anyone",
	"GET /v1/ssh": "admin", "PUT /v1/ssh/host-keys": "admin",

	"POST /v1/access-keys": "viewer", "GET /v1/access-keys": "viewer", "DELETE /v1/access-keys/{id}": "viewer",

	"GET /v1/networks": "viewer", "GET /v1/backup-sets": "viewer", "GET /v1/backups": "viewer",

	"POST /v1/uploads/lookup": "viewer", "PUT /v1/uploads/{id}": "operator", "POST /v1/uploads/{id}/keep": "operator",

	"GET /v1/stacks": "viewer", "GET /v1/catalog": "viewer", "POST /v1/stacks/resume": "operator",
	"POST /v1/download": "operator",
	"POST /v1/export":   "operator", "POST /v1/export/hand-over": "operator", "POST /v1/trash/undelete": "operator",

	"POST /v1/session": "anyone", "GET /v1/session": "viewer", "DELETE /v1/session": "viewer",
	"GET /v1/login": "anyone", "POST /v1/login/begin": "anyone", "POST /v1/login": "anyone",
	"POST /v1/links": "viewer", "GET /v1/sessions": "admin", "DELETE /v1/sessions/{id}": "admin",
}

// described reads the policies from the OpenAPI document.
func described(t *testing.T) map[string]string {
	t.Helper()
	data, err := api.Document("test")
	if err != nil {
		t.Fatal(err)
	}
	var doc struct {
		OpenAPI string
		Paths   map[string]map[string]struct {
			Role      string `json:"x-novaplan-role"`
			ID        string `json:"operationId"`
			Summary   string
			Responses map[string]struct{ Content map[string]any }
		}
	}
	if err := json.Unmarshal(data, &doc); err != nil {
		t.Fatal(err)
	}
	if !strings.HasPrefix(doc.OpenAPI, "3.1") {
		t.Errorf("OpenAPI %s", doc.OpenAPI)
	}
	found := map[string]string{}
	for path, methods := range doc.Paths {
		for method, op := range methods {
			route := strings.ToUpper(method) + " " + path
			found[route] = op.Role
			if op.Summary == "" || op.ID == "" || op.Responses["default"].Content["application/problem+json"] == nil {
				t.Errorf("%s isn't described in full: %+v", route, op)
			}
		}
	}
	return found
}

func TestEveryRouteHasItsPolicy(t *testing.T) {
	if diff := cmp.Diff(policies, described(t)); diff != "" {
		t.Errorf("policies (-wanted +described):\n%s", diff)
	}
}

// TestPoliciesAreKept asks every route as nobody and with every role.
func TestPoliciesAreKept(t *testing.T) {
	h := newFixture(t)
	order := []string{"anyone", "viewer", "operator", "admin", "member"}
	for route, least := range policies {
		method, path, _ := strings.Cut(route, " ")
		path = strings.NewReplacer("{id}", "x", "{request}", "x", "{from}", "1", "{to}", "1").Replace(path)
		for _, role := range order[:4] { // a token is never a member's
			may := slices.Index(order, role) >= slices.Index(order, least)
			if may && role != "anyone" {
				continue // what it does then is another test's
			}
			req, err := http.NewRequestWithContext(t.Context(), method, h.server.URL+path, strings.NewReader("{}"))
			if err != nil {
				t.Fatal(err)
			}
			if token := h.tokens[state.Role(role)]; token != "" {
				req.Header.Set("Authorization", "Bearer "+token)
			}
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			_ = resp.Body.Close()
			want := http.StatusForbidden
			switch {
			case strings.HasPrefix(route, "POST /v1/login"): // this server has no identity provider
				want = http.StatusNotFound
			case route == "GET /v1/join/authority": // nor an authority
				want = http.StatusNotFound
			case may && strings.HasPrefix(route, "POST /v1/join"): // the request has no token
				want = http.StatusUnprocessableEntity
			case may && route != "POST /v1/session": // anyone may try to log in, but this request has no credential
				want = http.StatusOK
			case role == "anyone":
				want = http.StatusUnauthorized
			}
			if resp.StatusCode != want {
				t.Errorf("%s as %s: %s, want %d", route, role, resp.Status, want)
			}
		}
	}
}
