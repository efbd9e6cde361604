package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/test/tooltest/property"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

func TestMessages(t *testing.T) {
	type heard struct{ Name, ID, Data string }
	for name, tc := range map[string]struct {
		body string
		want []heard
		end  error
	}{
		"two": {"event: history\nid: 7\ndata: {}\n\nevent: x\ndata: 1\n\n",
			[]heard{{"history", "7", "{}"}, {"x", "", "1"}}, io.EOF},
		"comments":   {": \n\n: still here\n\ndata: 1\n\n", []heard{{"", "", "1"}}, io.EOF},
		"CRLF":       {"id: 1\r\ndata: 2\r\n\r\n", []heard{{"", "1", "2"}}, io.EOF},
		"no space":   {"id:1\ndata:2\n\n", []heard{{"", "1", "2"}}, io.EOF},
		"cut off":    {"data: 1\n\ndata: half", []heard{{"", "", "1"}}, io.EOF},
		"in between": {"data: 1\n", nil, io.EOF},
	} {
		t.Run(name, func(t *testing.T) {
			var got []heard
			err := readMessages(strings.NewReader(tc.body), func(m message) error {
				got = append(got, heard{m.name, m.id, string(m.data)})
				return nil
			})
			if diff := cmp.Diff(tc.want, got); diff != "" || !errors.Is(err, tc.end) {
				t.Errorf("%v\n%s", err, diff)
			}
		})
	}
}

// TestACutStreamIsHeardUpToTheCut: whatever was cut off in the middle is not taken for an event.
func TestACutStreamIsHeardUpToTheCut(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	property.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(0, 5).Draw(t, "events")
		body := strings.Repeat("id: 5\ndata: payload\n\n", n)
		cut := rapid.IntRange(0, len(body)).Draw(t, "cut")
		heard := 0
		_ = readMessages(strings.NewReader(body[:cut]), func(m message) error {
			heard++
			if string(m.data) != "payload" {
				t.Fatalf("half an event: %q", m.data)
			}
			return nil
		})
		if want := strings.Count(body[:cut], "\n\n"); heard != want {
			t.Fatalf("heard %d, want %d", heard, want)
		}
	})
}

func TestRemoteRefusesWhatIsNotSafe(t *testing.T) {
	empty := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(empty, []byte("none"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, tc := range map[string]struct {
		r    Remote
		want string
	}{
		"plain text":     {Remote{Addresses: []string{"http://10.0.0.1:7461"}}, "use https"},
		"a lookalike":    {Remote{Addresses: []string{"http://127.0.0.1.example.org"}}, "use https"},
		"another scheme": {Remote{Addresses: []string{"ftp://x"}}, "want https://"},
		"nothing":        {Remote{}, "no address"},
		"no CA":          {Remote{Addresses: []string{"x:1"}, CACert: empty}, "holds none"},
		"no key":         {Remote{Addresses: []string{"x:1"}, ClientCert: empty}, "client certificate"},
	} {
		if _, err := tc.r.Open(); err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
	c, err := Remote{
		Addresses: []string{"n1:7461", "https://n2:7461/", "data/sock", "http://localhost:1", "http://[::1]:2"},
	}.Open()
	if err != nil {
		t.Fatal(err)
	}
	want := []string{
		"https://n1:7461", "https://n2:7461", "http://socket-2.invalid", "http://localhost:1", "http://[::1]:2",
	}
	if diff := cmp.Diff(want, c.endpoints.inOrder()); diff != "" {
		t.Error(diff)
	}
	c.endpoints.promote("https://n2:7461")
	if got := c.endpoints.inOrder(); got[0] != "https://n2:7461" || len(got) != len(want) {
		t.Errorf("after n2 answered: %v", got)
	}
}

func TestWhatAnotherMemberMayAnswer(t *testing.T) {
	for _, tc := range []struct {
		err  error
		want bool
	}{
		{&noResponseError{io.EOF}, true}, {&wire.Error{Code: "no-leader"}, true},
		{&wire.Error{Code: "unavailable"}, true},
		{&wire.Error{Code: "stale"}, false}, {errors.New("x"), false},
	} {
		if got := shouldFailOver(tc.err); got != tc.want {
			t.Errorf("%v: %v", tc.err, got)
		}
	}
}

// TestAHungMemberIsAskedLast: the first address takes a request and never answers. The next call begins elsewhere.
func TestAHungMemberIsAskedLast(t *testing.T) {
	hung := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	defer hung.Close()
	well := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "{}")
	}))
	defer well.Close()
	c, err := Remote{Addresses: []string{hung.URL, well.URL}}.Open()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := c.Settings(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("a member that hangs: %v", err)
	}
	if _, err := c.Settings(t.Context()); err != nil {
		t.Error(err)
	}
}

// TestASilentStreamIsGivenUp: events come late, and then nothing does, not even a sign that the server is there.
func TestASilentStreamIsGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		body, server := io.Pipe()
		go func() {
			for range 3 {
				time.Sleep(streamIdle * 3 / 4)
				_, _ = io.WriteString(server, "data: 1\n\n")
			}
		}()
		heard := 0
		err := readMessages(idleTimeoutBody{body}, func(message) error { heard++; return nil })
		if want := 3*streamIdle*3/4 + streamIdle; heard != 3 || !shouldFailOver(err) || time.Since(begun) != want {
			t.Errorf("heard %d, gave up after %v with %v; want 3, %v and to ask another member",
				heard, time.Since(begun), err, want)
		}
	})
}

// TestACutAnswerIsAskedForAgain, but only when asking changes nothing.
func TestACutAnswerIsAskedForAgain(t *testing.T) {
	asked := 0
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		answer := `{"leader":"a"}`
		if asked++; asked == 1 {
			w.Header().Set("Content-Length", "100")
			answer = answer[:6]
		}
		_, _ = io.WriteString(w, answer)
	}))
	defer server.Close()
	c := &Client{http: server.Client(), endpoints: newEndpoints(server.URL)}
	for method, want := range map[string]int{http.MethodGet: 2, http.MethodPost: 1} {
		asked = 0
		var out struct{ Leader string }
		err := c.call(t.Context(), method, "/v1/status", nil, &out)
		if asked != want || (err == nil) != (want == 2) {
			t.Errorf("%s was asked %d times, want %d: %v", method, asked, want, err)
		}
	}
}
