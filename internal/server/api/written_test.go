package api_test

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api"
)

// evaluateWith serves with a stand-in for the evaluation of uploads.
func (h *fixture) evaluateWith(evaluate func(api.Upload) (*api.Evaluated, error)) {
	h.ports.EvaluateUpload = func(_ context.Context, u api.Upload) (*api.Evaluated, error) { return evaluate(u) }
	h.server = h.serve(h.ports)
}

func TestWrittenSpecsThatAreNeverEvaluated(t *testing.T) {
	h := newFixture(t)
	h.evaluateWith(func(u api.Upload) (*api.Evaluated, error) {
		t.Errorf("%v was evaluated", u.Files)
		return &api.Evaluated{}, nil
	})
	for body, want := range map[string]string{
		`{"files": {}}`:                                   "there are none",
		`{"variables": {"n": "1"}}`:                       "there are none",
		`{"files": {"../a": ""}}`:                         "inside the folder",
		`{"files": {"blocks.np.json": ""}, "blocks": {}}`: "the file name reserved for blocks",
		`{"blocks": {}, "from": {"revision": 1}}`:         "about one spec",
		`{"blocks": {}, "folder": true}`:                  "about one spec",
	} {
		if status, text := h.raw(state.Viewer, "POST", "/v1/plan", body, nil); status/100 != 4 ||
			!strings.Contains(text, want) {
			t.Errorf("%s: %d %s, want %q", body, status, text, want)
		}
	}
	form := http.Header{"Content-Type": {"multipart/form-data; boundary=B"}}
	file := "--B\r\nContent-Disposition: form-data; name=f; filename=a\r\n\r\nx\r\n--B--\r\n"
	for _, c := range []struct {
		path, body string
		header     http.Header
		want       string
	}{
		{"/v1/plan", "--B--\r\n", form, "there are none"},
		{"/v1/plan?target=a;b", file, form, "query:"},
		{"/v1/apply?base=0", file, form, "digest: is missing"},
		{"/v1/plan?target=instance.a", `{"blocks": {}}`, nil, "no such parameter"},
	} {
		if status, text := h.raw(state.Operator, "POST", c.path, c.body, c.header); status != 422 ||
			!strings.Contains(text, c.want) {
			t.Errorf("%s: %d %s, want %q", c.path, status, text, c.want)
		}
	}
}

func TestEvaluatedSpecIsChargedToTheBudget(t *testing.T) {
	h := newFixture(t)
	h.ports.RequestMemory = 64 << 20
	h.evaluateWith(func(u api.Upload) (*api.Evaluated, error) {
		s := fleet(map[string]int{"few": 1, "many": 20_000}[u.Variables["n"]], "")
		return &api.Evaluated{Spec: s}, u.Admit(h.encoded(s))
	})
	for _, n := range []string{"many", "few", "few", "few"} { // Memory that isn't returned would run out.
		status, text := h.raw(state.Viewer, "POST", "/v1/plan", `{"blocks": {}, "variables": {"n": "`+n+`"}}`, nil)
		if status != map[string]int{"few": 200, "many": 413}[n] {
			t.Errorf("%s instances: %d %.200s", n, status, text)
		}
	}
}

func TestMisnamedFileBlocksAnApply(t *testing.T) {
	h := newFixture(t)
	h.evaluateWith(func(u api.Upload) (*api.Evaluated, error) {
		if u.MayFetch != (u.Variables["role"] == "operator") {
			t.Errorf("%s may fetch: %v", u.Variables["role"], u.MayFetch)
		}
		return &api.Evaluated{Spec: fleet(1, ""), Check: func(p *wire.Plan) {
			p.Errors = append(p.Errors, wire.Message{Summary: "a.txt isn't read", Blocks: true})
		}}, nil
	})
	written := wire.Written{Files: map[string]string{"a.txt": ""}, Variables: map[string]string{"role": "viewer"}}
	plan, err := h.as(state.Viewer).Plan(t.Context(), wire.PlanRequest{Written: written})
	if err != nil || len(plan.Errors) != 1 {
		t.Fatalf("%+v, %v", plan, err)
	}
	written.Variables["role"] = "operator"
	status, text := h.raw(state.Operator, "POST", "/v1/apply",
		wire.ApplyRequest{Written: written, Base: plan.Base, Digest: plan.Digest}, nil)
	if status != http.StatusConflict || !strings.Contains(text, "a.txt") || h.rec.State().Revision != 0 {
		t.Errorf("%d %s", status, text)
	}
}
