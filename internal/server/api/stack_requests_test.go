package api_test

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/internal/server/api/budget"
	"github.com/novaplan/novaplan/spec"
)

// newTwoTeams returns a fleet with operators' tokens under the keys "shop" and "lab".
func newTwoTeams(t *testing.T) *fixture {
	h := newFixture(t)
	admin := h.as(state.Admin)
	h.apply(admin, h.encoded(hostStack()), "hosts")
	for _, name := range []string{"shop", "lab"} {
		made, err := admin.CreateToken(t.Context(), wire.TokenRequest{Name: name, Role: "operator", Stack: name})
		if err != nil {
			t.Fatal(err)
		}
		h.tokens[state.Role(name)] = made.Secret
	}
	return h
}

func (h *fixture) wantAnswer(role state.Role, request string, body any, status int, part string) {
	h.t.Helper()
	if got, text := h.ask(role, request, body); got != status || !strings.Contains(text, part) {
		h.t.Errorf("%s of %s: %d %.300s, want %d and %q", request, role, got, text, status, part)
	}
}

func TestRefusedAppliesHaveTheirStatus(t *testing.T) {
	h, forgetful := newTwoTeams(t), tenant("shop", 1)
	forgetful.Removed = []spec.Removed{{From: "shop/instance.old"}}
	for code, s := range map[string]*spec.Spec{wire.CodeOverQuota: tenant("shop", 500), wire.CodeRefused: forgetful} {
		encoded := h.encoded(s)
		p := h.plan(encoded)
		if len(p.Changes) > 0 {
			t.Errorf("%s: instances were placed before the refusal", code)
		}
		h.wantAnswer("shop", "POST /v1/apply", wire.ApplyRequest{Spec: encoded, Base: p.Base, Digest: p.Digest},
			http.StatusConflict, `"code":"`+code)
	}
	if e := api.AsError(cluster.ErrTooLarge); e.Code != wire.CodeTooLarge {
		t.Errorf("%v has the code %s", e, e.Code)
	}
}

func TestEvaluatedSpecsAreChecked(t *testing.T) {
	h := newTwoTeams(t)
	h.ports.CheckEvaluated = func(_ context.Context, s, catalog *spec.Spec) []wire.Diagnostic {
		return []wire.Diagnostic{{Severity: wire.SeverityError, Summary: s.Stack + " with " + catalog.Flavors[0].Name}}
	}
	h.server = h.serve(h.ports)
	s := h.encoded(tenant("shop", 1))
	for path, body := range map[string]any{
		"plan": wire.PlanRequest{Spec: s}, "apply": wire.ApplyRequest{Spec: s, Digest: "d"},
		"plans": wire.SubmitRequest{Spec: s, Digest: "d", Summary: "s", Why: []string{}},
	} {
		h.wantAnswer("shop", "POST /v1/"+path, body, http.StatusUnprocessableEntity, "shop with small")
	}
}

func TestASpecIsCheckedOnceForItsPlanAndItsApply(t *testing.T) {
	h, checks := newTwoTeams(t), 0
	h.ports.CheckEvaluated = func(context.Context, *spec.Spec, *spec.Spec) []wire.Diagnostic { checks++; return nil }
	h.server = h.serve(h.ports)
	for i, guests := range []int{1, 1, 2, 2} {
		h.wantAnswer("shop", "POST /v1/plan", wire.PlanRequest{Spec: h.encoded(tenant("shop", guests))}, http.StatusOK, "")
		if checks != guests {
			t.Errorf("%d checks after %d requests", checks, i+1)
		}
	}
}

func TestChunksOfAStackExpandWithinItsMemory(t *testing.T) {
	h, s := newTwoTeams(t), tenant("shop", 1)
	h.ports.RequestMemory = 32 << 20
	h.server = h.serve(h.ports)
	s.Instances[0].Locked = strings.Repeat("x", 2<<20) // Most of its chunks are equal.
	request := wire.PlanRequest{Spec: h.encoded(s)}
	h.wantAnswer("shop", "POST /v1/plan", request, http.StatusRequestEntityTooLarge, "one of a stack may take 7 MiB")
	h.wantAnswer(state.Operator, "POST /v1/plan", request, http.StatusOK, "")
}

func TestSlowFolderHoldsUpNoOtherStack(t *testing.T) {
	h := newTwoTeams(t)
	h.evaluateWith(func(u api.Upload) (*api.Evaluated, error) {
		if u.MemoryMiB != 512 {
			t.Errorf("an evaluation gets %d MiB", u.MemoryMiB)
		}
		if u.Files["a"] == "slow" {
			h.wantAnswer("lab", "POST /v1/plan", `{"files": {"a": "quick"}}`, http.StatusUnprocessableEntity, "quick")
		}
		return &api.Evaluated{Diagnostics: []wire.Diagnostic{{Summary: u.Files["a"]}}}, nil
	})
	h.wantAnswer("shop", "POST /v1/plan", `{"files": {"a": "slow"}}`, http.StatusUnprocessableEntity, "slow")
}

func TestStreamsOfAStackAreCounted(t *testing.T) {
	h := newTwoTeams(t)
	h.wantAnswer("shop", "GET /v1/stacks", nil, http.StatusOK, "") // A request that has ended doesn't count.
	for range budget.MaxOpenOfStack {
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, h.server.URL+"/v1/events", nil)
		r.Header = http.Header{"Authorization": {"Bearer " + h.tokens["shop"]}, "Accept": {"text/event-stream"}}
		resp, err := h.server.Client().Do(r)
		if err != nil || resp.StatusCode != http.StatusOK {
			t.Fatal(resp, err)
		}
		defer resp.Body.Close()
	}
	h.wantAnswer("shop", "GET /v1/stacks", nil, http.StatusTooManyRequests, "close some")
	h.wantAnswer("lab", "GET /v1/stacks", nil, http.StatusOK, "")
}
