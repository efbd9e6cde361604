package api_test

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// serversByPath returns the ways to one leader with a budget of 16 MiB: both versions of HTTP, direct and forwarded.
func serversByPath(t *testing.T, ports api.Ports) map[string]*httptest.Server {
	ports.RequestMemory = 16 << 20
	leader := api.New(ports)
	inner := httptest.NewUnstartedServer(leader)
	inner.Config.ConnContext = auth.FromMember
	inner.StartTLS()
	t.Cleanup(inner.Close)
	ports.Leader = func() (string, bool) { return inner.Listener.Addr().String(), false }
	ports.Forward = inner.Client().Transport
	all := map[string]*httptest.Server{}
	for member, handler := range map[string]http.Handler{"leader": leader, "follower": api.New(ports)} {
		for _, version := range []string{"1.1", "2"} {
			server := httptest.NewUnstartedServer(handler)
			server.Config.ConnContext, server.EnableHTTP2 = auth.ConnContext, version == "2"
			server.StartTLS()
			t.Cleanup(server.Close)
			all[member+" over HTTP/"+version] = server
		}
	}
	return all
}

// postTo returns the answer, whose body is closed, and the code of its problem.
func postTo(t *testing.T, server *httptest.Server, token, path string, body io.Reader) (*http.Response, string) {
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, server.URL+path, body)
	req.Header.Set("Authorization", "Bearer "+token)
	resp, err := server.Client().Do(req)
	if err != nil {
		return &http.Response{}, err.Error()
	}
	defer resp.Body.Close()
	var problem wire.Problem
	data, _ := io.ReadAll(resp.Body)
	_ = json.Unmarshal(data, &problem) // other answers have no code
	return resp, problem.Code
}

func planBody(s *wire.Spec) string {
	data, _ := json.Marshal(wire.PlanRequest{Spec: s})
	return string(data)
}

func TestRefusalsAreTheSameEverywhere(t *testing.T) {
	h := newFixture(t)
	zw, _ := zstd.NewWriter(nil)
	defer zw.Close()
	zeros := func(chunks, size int) string {
		return planBody(&wire.Spec{
			Chunks: slices.Repeat([]wire.Chunk{chunkOf(zw.EncodeAll(make([]byte, size), nil))}, chunks),
		})
	}
	shared, nics := fleet(50, ""), make([]spec.NIC, 500)
	for i := range shared.Instances {
		shared.Instances[i].NICs = nics
	}
	long, servers := `{"texts":["`+strings.Repeat("x", 3<<20)+`"]}`, serversByPath(t, h.ports)
	for _, tc := range []struct {
		name, path, body string
		status           int
		code             string
	}{
		{"many bytes", "/v1/seal", long, 413, wire.CodeTooLarge},
		{"many values", "/v1/seal", `{"texts":[` + strings.Repeat(`"",`, 50_000) + `""]}`, 413, wire.CodeTooLarge},
		{"a chunk that expands", "/v1/plan", zeros(1, 8<<20), 413, wire.CodeTooLarge},
		{"many that expand", "/v1/status", zeros(100, 200<<10), 413, wire.CodeTooLarge},
		{"many instances", "/v1/plan", planBody(h.encoded(fleet(3000, ""))), 413, wire.CodeTooLarge},
		{"much that instances share", "/v1/plan", planBody(h.encoded(shared)), 413, wire.CodeTooLarge},
		{"forbidden", "/v1/apply", long, 403, wire.CodeForbidden},
		{"no body", "/v1/plan", "", 422, wire.CodeInvalid},
		{"what fits", "/v1/plan", planBody(h.encoded(fleet(3, ""))), 200, ""},
	} {
		for way, server := range servers {
			withLength, without := strings.NewReader(tc.body), io.MultiReader(strings.NewReader(tc.body))
			for _, body := range []io.Reader{withLength, without} {
				resp, code := postTo(t, server, h.tokens[state.Viewer], tc.path, body)
				if resp.StatusCode != tc.status || code != tc.code {
					t.Errorf("%s, %s, %T: %d %s", tc.name, way, body, resp.StatusCode, code)
				}
			}
		}
	}
}

// stuckPlanner looks at hosts until the request ends.
type stuckPlanner struct {
	api.Planner
	begun chan struct{}
}

func (p stuckPlanner) Observe(ctx context.Context, _ *spec.Spec) (*observed.Fleet, error) {
	close(p.begun)
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestBusyServerSaysWhenToComeBack(t *testing.T) {
	h := newFixture(t)
	id, other, hash := auth.NewToken()
	h.propose(state.Command{CreateToken: &state.CreateToken{ID: id, Name: "other", Role: state.Viewer, Hash: hash}})
	stuck := stuckPlanner{h.ctl, make(chan struct{})}
	h.ports.Planner = stuck
	servers, body := serversByPath(t, h.ports), planBody(h.encoded(fleet(1, "")))+strings.Repeat(" ", 1<<20)
	go postTo(t, servers["leader over HTTP/2"], h.tokens[state.Viewer], "/v1/status", strings.NewReader(body))
	<-stuck.begun
	for way, server := range servers {
		for token, want := range map[string]int{
			h.tokens[state.Viewer]: 429, other: 503, h.tokens[state.Operator]: 200,
		} {
			resp, code := postTo(t, server, token, "/v1/plan", strings.NewReader(body))
			if resp.StatusCode != want || (resp.Header.Get("Retry-After") == "") != (want == 200) {
				t.Errorf("%s: %d %s with %v, want %d", way, resp.StatusCode, code, resp.Header, want)
			}
		}
	}
}

func TestStaleTokenLocksNobodyOut(t *testing.T) {
	h, now := newFixture(t), time.Now()
	h.ports.Auth = &auth.Authenticator{Tokens: h.rec.State, Now: func() time.Time { return now }}
	_, stale, _ := auth.NewToken()
	for way, server := range serversByPath(t, h.ports) {
		var resp *http.Response
		for range 11 {
			resp, _ = postTo(t, server, stale, "/v1/status", strings.NewReader("{}"))
		}
		if resp.StatusCode != 429 || resp.Header.Get("Retry-After") != "3" ||
			resp.Header.Get("WWW-Authenticate") == "" {
			t.Errorf("%s: the stale token gets %d with %v", way, resp.StatusCode, resp.Header)
		}
		if resp, code := postTo(t, server, h.tokens[state.Viewer],
			"/v1/status", strings.NewReader("{}")); resp.StatusCode != 200 {
			t.Errorf("%s: a valid token gets %s", way, code)
		}
	}
}
