package api_test

import (
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// observedFixture applies s and observes the result. The API's last observation is then the returned value.
func observedFixture(t *testing.T, s *spec.Spec) (*fixture, *atomic.Pointer[observed.Fleet]) {
	t.Helper()
	h := newFixture(t)
	h.apply(h.as(state.Operator), h.encoded(s), "first")
	seen, err := h.ctl.Observe(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	last := new(atomic.Pointer[observed.Fleet])
	last.Store(seen)
	h.ports.LastObservation = last.Load
	h.server = h.serve(h.ports)
	return h, last
}

func TestOverviewWakesWhenAHostFallsSilent(t *testing.T) {
	t.Parallel()
	s := fleet(4, "")
	s.Hosts[0].ReservedMemory, s.Hosts[0].Labels = 512, map[string]string{"bmc": "https://root:pw@bmc/"}
	h, last := observedFixture(t, s)
	c := h.as(state.Viewer)
	first, err := c.Overview(t.Context(), "", 0)
	if err != nil || !first.Full || len(first.Instances) != 4 || first.Instances[3].State != "running" ||
		first.Instances[3].Metadata["n"] != "3" || first.Hosts[0].Memory.Reserved != 512 ||
		first.Hosts[0].Labels["bmc"] != "https://bmc/" {
		t.Fatalf("%+v, %v", first, err)
	}
	silent := *last.Load()
	silent.Hosts = maps.Clone(silent.Hosts)
	again := *silent.Hosts["host.kvm1"]
	again.LastSeen = again.LastSeen.Add(time.Minute)
	silent.Hosts["host.kvm1"], silent.Hosts["host.kvm2"] = &again, &observed.Host{Error: "no route"}
	last.Store(&silent)
	next, err := c.Overview(t.Context(), first.Cursor, time.Minute)
	if err != nil || next.Full || len(next.Hosts) != 1 || next.Hosts[0].State != "unreachable" ||
		len(next.Instances) != 2 || next.Instances[0].State != "unknown" {
		t.Fatalf("%+v, %v", next, err)
	}
}

func TestNewInstanceIsNotMissingBeforeItIsObserved(t *testing.T) {
	t.Parallel()
	h, _ := observedFixture(t, fleet(1, ""))
	h.apply(h.as(state.Operator), h.encoded(fleet(2, "")), "second")
	if in, err := h.as(state.Viewer).Instance(t.Context(), "instance.vm[1]"); err != nil || in.State != "creating" {
		t.Errorf("%+v, %v", in, err)
	}
}

func TestInstanceDetail(t *testing.T) {
	t.Parallel()
	for _, shared := range []bool{false, true} {
		s := fleet(3, "")
		s.Pools[0].Shared = shared
		h, _ := observedFixture(t, s)
		in, err := h.as(state.Viewer).Instance(t.Context(), "instance.vm[1]")
		if err != nil || in.Block != "instance.vm" || in.Count != 3 || in.State != "running" || len(in.Disks) == 0 {
			t.Fatalf("%+v, %v", in, err)
		}
		if d := in.Disks[0]; d.Role != "root" || d.PoolName != "vms" || d.SizeMiB != 10240 || d.WrittenMiB == nil ||
			d.Shared != shared {
			t.Errorf("%+v", d)
		}
		for address, want := range map[string]int{"instance.vm[3]": 404, "vm": 400} {
			if status, text := h.raw(state.Viewer, "GET", "/v1/instance?address="+address, nil, nil); status != want {
				t.Errorf("%s: %d %s", address, status, text)
			}
		}
	}
}

func TestSearches(t *testing.T) {
	t.Parallel()
	h, _ := observedFixture(t, fleet(4, ""))
	c := h.as(state.Viewer)
	page, err := c.SearchInstances(t.Context(), "", 1, 2)
	if err != nil || page.Total != 4 || len(page.Instances) != 2 || page.Instances[0].Name != "vm-1" {
		t.Fatalf("%+v, %v", page, err)
	}
	one := page.Instances[0]
	for words, want := range map[string]int{
		"VM-2": 1, "small host:kvm1": 2, "label:n=3": 1, "-label:n=3 state:running": 3, "name:small": 0,
		one.NICs[0].MAC: 1, one.UUID: 1, one.UUID[:8]: 0, "ip:" + one.Addresses[0]: 1,
	} {
		if found, err := c.SearchInstances(t.Context(), words, 9, 0); err != nil || found.Total != want {
			t.Errorf("%s: %+v, %v, want %d", words, found, err, want)
		}
	}

	about, err := c.SearchHistory(t.Context(), client.HistoryQuery{Address: one.Address, Words: "CREATE"})
	if err != nil || len(about.Events) == 0 || slices.ContainsFunc(about.Events, func(e wire.HistoryEvent) bool {
		return e.Address != one.Address || !strings.Contains(e.By, "the operator")
	}) {
		t.Errorf("%+v, %v", about, err)
	}
	for before, want := range map[uint64]string{6: "4 2 true", 3: "1 2 false"} {
		part, err := c.SearchHistory(t.Context(), client.HistoryQuery{Before: before, Limit: 2})
		if err != nil || fmt.Sprint(part.Events[0].Seq, len(part.Events), part.More) != want {
			t.Errorf("before %d: %+v, %v", before, part, err)
		}
	}

	for query, want := range map[string]int{"limit=3": 3, "instance=instance.vm[2]": 1} {
		_, text := h.raw(state.Viewer, "GET", "/v1/operations?"+query, nil, nil)
		if strings.Count(text, `"action"`) != want {
			t.Errorf("%s: %s", query, text)
		}
	}
}

func TestPendingPlanHasTextAndIsApprovedWithAWord(t *testing.T) {
	t.Parallel()
	h := newFixture(t)
	h.ports.PlanText = func(p *wire.Plan, o api.PlanTextOptions) string { return fmt.Sprint(p.Summary.Create, o) }
	h.server = h.serve(h.ports)
	c, s := h.as(state.Operator), h.encoded(fleet(2, ""))
	id, err := c.SubmitPlan(t.Context(), wire.SubmitRequest{
		Spec: s, Digest: h.plan(s).Digest, Why: []string{"large"}, Message: "two more",
	})
	if err != nil {
		t.Fatal(err)
	}
	from := wire.From{Pending: id}
	p, err := c.Plan(t.Context(), wire.PlanRequest{From: from, Text: "wide"})
	if err != nil || p.Text != "2 {true false 8}" {
		t.Fatalf("%q, %v", p.Text, err)
	}
	h.raw(state.Operator, "POST", "/v1/apply", wire.ApplyRequest{From: from, Digest: p.Digest, Message: "ann agrees"},
		nil)
	_, revisions := h.raw(state.Viewer, "GET", "/v1/revisions", nil, nil)
	if !strings.Contains(revisions, `"two more (approved: ann agrees)"`) {
		t.Errorf("a message is lost: %s", revisions)
	}
	h.until("the word is in the history", func(st state.State) bool {
		return slices.ContainsFunc(slices.Collect(st.EventsAfter(0)), func(e *state.Event) bool {
			return e.Message == "plan "+id+" approved: ann agrees" && strings.Contains(e.By, "the operator")
		})
	})
}

func TestLargeResponsesAreCompressed(t *testing.T) {
	t.Parallel()
	h, _ := observedFixture(t, fleet(20, ""))
	for _, tc := range []struct {
		path, accept string
		compressed   bool
	}{
		{"/v1/overview", "br, gzip", true}, {"/v1/status", "GZIP; q=0.5", true}, {"/v1/overview", "gzip;q=0", false},
		{"/v1/overview", "identity", false}, {"/v1/identity", "gzip", false},
	} {
		_, text := h.raw(state.Viewer, "GET", tc.path, nil, http.Header{"Accept-Encoding": {tc.accept}})
		data := []byte(text)
		if tc.compressed {
			r, err := gzip.NewReader(strings.NewReader(text))
			if err == nil {
				data, err = io.ReadAll(r)
			}
			if err != nil {
				t.Errorf("%+v: %v", tc, err)
			}
		}
		if !json.Valid(data) {
			t.Errorf("%+v: %.100q", tc, data)
		}
	}
}

func TestCachedExplanationUsesTheLastObservation(t *testing.T) {
	t.Parallel()
	h, last := observedFixture(t, fleet(2, ""))
	explain := func(req wire.ExplainRequest) string {
		req.Address = "instance.vm[0]"
		status, text := h.raw(state.Viewer, "POST", "/v1/explain", req, nil)
		if status != http.StatusOK {
			t.Fatal(text)
		}
		return text
	}
	fresh, cached := explain(wire.ExplainRequest{}), wire.ExplainRequest{Cached: true}
	if got := explain(cached); got != fresh {
		t.Errorf("cached: %s\nfresh: %s", got, fresh)
	}
	last.Store(&observed.Fleet{At: time.Now()})
	if explain(cached) == fresh || explain(wire.ExplainRequest{}) != fresh {
		t.Error("the last observation must decide the cached explanation, and only that")
	}
	last.Store(nil)
	if got := explain(cached); got != fresh {
		t.Errorf("before the first observation: %s", got)
	}
}
