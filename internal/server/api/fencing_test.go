package api_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/spec"
)

// hangingUp ends the request just as its fencing begins.
type hangingUp struct {
	*reconcile.Controller
	hangUp func()
}

func (c hangingUp) Fence(ctx context.Context, r planner.FenceRequest) error {
	c.hangUp()
	return c.Controller.Fence(ctx, r)
}

func TestAFencingOutlivesItsRequestAndIsHiddenFromTenants(t *testing.T) {
	t.Parallel()
	h, _ := newStacks(t)
	s := hostStack()
	s.Hosts[0].Fence = &spec.Fence{Agent: "fence_canary"}
	h.apply(h.as(state.Admin), h.encoded(s), "devices")
	address := s.Hosts[0].Address

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ports := h.ports
	ports.Executor = hangingUp{h.ctl, cancel}
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/v1/host/fence",
		strings.NewReader(`{"address": "`+string(address)+`", "by": "somebody else"}`))
	r.Header.Set("Authorization", "Bearer "+h.tokens[state.Admin])
	r.Header.Set("Content-Type", "application/json")
	r.RemoteAddr, r.Host = "127.0.0.1:1", "127.0.0.1"
	w := httptest.NewRecorder()
	api.New(ports).ServeHTTP(w, r)
	f := h.rec.State().HostFencing(address)
	if f.Stage != state.HostFenced || !strings.Contains(f.Steps[0].By, "the admin") {
		t.Fatalf("%+v: %s", f, w.Body)
	}

	for _, path := range []string{"status", "hosts", "host?address=" + string(address), "overview", "history"} {
		if _, text := h.ask(state.Viewer, "GET /v1/"+path, nil); !strings.Contains(text, "fence_canary reports") {
			t.Errorf("%s lacks the evidence: %s", path, text)
		}
		if code, text := h.ask(shopOperator, "GET /v1/"+path, nil); code != 200 || canaries.MatchString(text) {
			t.Errorf("%s for a tenant: %d, %s", path, code, canaries.FindString(text))
		}
	}
	if code, text := h.ask(state.Admin, "POST /v1/host/unfence", map[string]string{"address": "host.x"}); code != 404 {
		t.Errorf("an unknown host: %d, %s", code, text)
	}
}
