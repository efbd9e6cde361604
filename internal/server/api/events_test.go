package api_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/internal/test/tooltest/property"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile"
)

func (h *fixture) note(n int) {
	h.t.Helper()
	h.propose(state.Command{Note: &state.Note{Kind: "test", Message: strconv.Itoa(n)}})
}

var errEnough = errors.New("enough")

// TestEventsResume: whoever loses the connection again and again, while things happen, sees every event once and in
// order.
func TestEventsResume(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	h := newFixture(t)
	c := h.as(state.Viewer)
	n := 0
	property.Check(t, func(rt *rapid.T) {
		after := h.rec.State().LastEvent
		begun := n
		rounds := rapid.IntRange(1, 5).Draw(rt, "rounds")
		var got []string
		for round := range rounds {
			before, during := rapid.IntRange(0, 4).Draw(rt, "before"), rapid.IntRange(0, 4).Draw(rt, "during")
			for range before {
				h.note(n)
				n++
			}
			read := rapid.IntRange(0, before+during).Draw(rt, "read")
			if round == rounds-1 {
				read = n + during - begun - len(got) // the last one reads all
			}
			go func(from int) {
				for i := range during {
					h.note(from + i)
				}
			}(n)
			n += during
			if read > 0 {
				left := read
				err := c.Events(t.Context(), after, false, func(e wire.HistoryEvent) error {
					if e.Seq != after+1 {
						rt.Fatalf("event %d after %d", e.Seq, after)
					}
					after = e.Seq
					got = append(got, e.Message)
					if left--; left == 0 {
						return errEnough
					}
					return nil
				}, nil)
				if !errors.Is(err, errEnough) {
					rt.Fatal(err)
				}
			}
			h.until("all is written", func(st state.State) bool { return h.written(st, n) })
		}
		for i, message := range got {
			if message != strconv.Itoa(begun+i) {
				rt.Fatalf("heard %v from %d on", got, begun)
			}
		}
		if len(got) != n-begun {
			rt.Fatalf("heard %d of %d", len(got), n-begun)
		}
	})
}

// written reports whether the test has written n notes.
func (h *fixture) written(st state.State, n int) bool {
	count := 0
	for _, e := range st.History.All() {
		if e.Kind == "test" {
			count++
		}
	}
	return count == n
}

// TestCompactedEvents: what is gone is said to be gone, never left out.
func TestCompactedEvents(t *testing.T) {
	h := newFixture(t)
	var oldest uint64
	for n := 0; oldest < 3; n++ {
		h.note(n)
		oldest, _ = h.rec.State().HistoryOf(func(string) bool { return true })
	}
	status, body := h.raw(state.Viewer, http.MethodGet, "/v1/events?index=1", nil, nil)
	if status != http.StatusGone {
		t.Errorf("%d %s", status, body)
	}
	err := h.as(state.Viewer).Events(t.Context(), oldest-2, false, nil, nil)
	if api.AsError(err).Code != wire.CodeCompacted {
		t.Errorf("from the last that is gone: %v", err)
	}
	err = h.as(state.Viewer).Events(t.Context(), oldest-1, false, func(e wire.HistoryEvent) error {
		if e.Seq != oldest {
			t.Errorf("the first is %d, want %d", e.Seq, oldest)
		}
		return errEnough
	}, nil)
	if !errors.Is(err, errEnough) {
		t.Error(err)
	}
	if status, _ := h.raw(state.Viewer, http.MethodGet, "/v1/events?index=x", nil,
		nil); status != http.StatusBadRequest {
		t.Errorf("no number: %d", status)
	}
}

// TestEventsGoOnAfterAReset: a connection that is reset is no worse than one that ends.
func TestEventsGoOnAfterAReset(t *testing.T) {
	h := newFixture(t)
	for n := range 3 {
		h.note(n)
	}
	first := h.rec.State().LastEvent - 2
	var asked []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked = append(asked, r.Header.Get("Last-Event-Id"))
		if len(asked) > 1 {
			api.New(h.ports).ServeHTTP(w, r)
			return
		}
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		_, _ = fmt.Fprintf(conn, "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\nevent: history\nid: %d\n"+
			"data: {\"seq\":%d}\n\nevent: his", first, first)
		_ = conn.(*net.TCPConn).SetLinger(0)
		_ = conn.Close()
	}))
	defer server.Close()
	var got []uint64
	err := h.at(state.Viewer, server.URL).Events(t.Context(), first-1, false, func(e wire.HistoryEvent) error {
		if got = append(got, e.Seq); len(got) == 3 {
			return errEnough
		}
		return nil
	}, nil)
	if diff := cmp.Diff([]uint64{first, first + 1, first + 2}, got); diff != "" || !errors.Is(err, errEnough) {
		t.Errorf("%v, asked after %v\n%s", err, asked, diff)
	}
}

// replaceableRecord is a record that is replaced by another.
type replaceableRecord struct {
	*reconcile.Controller
	mu   sync.Mutex
	now  *cluster.Memory
	news chan struct{}
}

func (c *replaceableRecord) State() state.State {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now.State()
}

func (c *replaceableRecord) Changes() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.news
}

func (c *replaceableRecord) Propose(ctx context.Context, command state.Command) (state.Result, error) {
	return c.now.Propose(ctx, command)
}

func (c *replaceableRecord) replace(by *cluster.Memory) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now = by
	close(c.news)
	c.news = make(chan struct{})
}

// TestEventsAfterARestore: an older record gives the numbers of events again. Whoever follows is told, and hears
// nothing of the other history as if it were the same.
func TestEventsAfterARestore(t *testing.T) {
	for name, newer := range map[string]int{"shorter": 0, "longer by then": 20} {
		t.Run(name, func(t *testing.T) {
			h := newFixture(t)
			old := cluster.NewMemoryFrom(h.rec.State(), time.Now)
			for n := range 5 {
				h.note(n)
			}
			for n := range newer {
				if _, err := old.Propose(t.Context(),
					state.Command{Note: &state.Note{Kind: "other", Message: strconv.Itoa(n)}}); err != nil {
					t.Fatal(err)
				}
			}
			record := &replaceableRecord{Controller: h.ctl, now: h.rec, news: make(chan struct{})}
			h.ports.Planner, h.ports.Record = record, record
			h.server = h.serve(h.ports)
			last := h.rec.State().LastEvent
			err := h.as(state.Viewer).Events(t.Context(), last-1, false, func(e wire.HistoryEvent) error {
				if e.Kind == "other" {
					t.Errorf("event %d of the other history", e.Seq)
				}
				record.replace(old)
				return nil
			}, nil)
			if api.AsError(err).Code != wire.CodeCompacted {
				t.Errorf("while following: %v", err)
			}
			if newer > 0 {
				return // nothing tells a number of this history from one of the other
			}
			if status, body := h.raw(state.Viewer, http.MethodGet, fmt.Sprintf("/v1/events?index=%d", last), nil,
				nil); status != http.StatusGone {
				t.Errorf("asked again: %d %s", status, body)
			}
			if status, body := h.raw(state.Viewer, http.MethodGet, fmt.Sprintf("/v1/events?stale=true&index=%d", last),
				nil, nil); status != http.StatusServiceUnavailable {
				t.Errorf("asked a member that may be behind: %d %s", status, body)
			}
		})
	}
}

// TestBlockingQueries wait for what is newer than what is known, and no longer than they were told.
func TestBlockingQueries(t *testing.T) {
	h := newFixture(t)
	index := h.rec.State().Index
	ask := func(query string) (uint64, string) {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, h.server.URL+"/v1/history?limit=1&"+query,
			nil)
		if err != nil {
			t.Error(err)
			return 0, ""
		}
		req.Header.Set("Authorization", "Bearer "+h.tokens[state.Viewer])
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Error(err)
			return 0, ""
		}
		defer resp.Body.Close()
		n, _ := strconv.ParseUint(resp.Header.Get(api.IndexHeader), 10, 64)
		return n, resp.Status
	}
	if got, status := ask(""); got != index {
		t.Errorf("at once: %d, %s, want %d", got, status, index)
	}
	if got, status := ask(fmt.Sprintf("index=%d&wait=1ms", index)); got != index {
		t.Errorf("nothing new: %d, %s", got, status)
	}
	for range 20 { // whichever comes first, the question or the news
		index := h.rec.State().Index
		answered := make(chan uint64)
		go func() {
			got, _ := ask(fmt.Sprintf("index=%d", index))
			answered <- got
		}()
		h.note(1)
		if got := <-answered; got <= index {
			t.Fatalf("something new: %d, want more than %d", got, index)
		}
	}
}
