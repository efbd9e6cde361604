package forward

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/api/client"
)

// TestForwardWaitsForTheNextLeader sends a request whose leader is gone: it arrives whole at the next one.
func TestForwardWaitsForTheNextLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pipe := client.NewPipe()
		server := &http.Server{
			Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.Copy(w, r.Body) }),
		}
		served := make(chan error)
		go func() { served <- server.Serve(pipe) }()
		defer func() { server.Close(); <-served }()

		leaders := []string{"", "alpha:1", "alpha:1", "beta:1"}
		var mu sync.Mutex
		leader := func() string {
			mu.Lock()
			defer mu.Unlock()
			now := leaders[0]
			if len(leaders) > 1 {
				leaders = leaders[1:]
			}
			return now
		}
		var tried []string
		f := NewTransport(func(ctx context.Context, address, protocol string) (net.Conn, error) {
			tried = append(tried, address)
			if address != "beta:1" || protocol != Protocol {
				return nil, errors.New("connection refused")
			}
			return pipe.Dial(ctx)
		}, leader)
		defer f.CloseIdleConnections()
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost,
			"https://old:1/v1/plan", strings.NewReader("the spec"))
		if err != nil {
			t.Fatal(err)
		}
		resp, err := f.RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if err != nil || string(body) != "the spec" {
			t.Errorf("%q, %v", body, err)
		}
		time.Sleep(deposedPollInterval) // until the polling goroutine exits
		if got := strings.Join(tried, " "); got != "old:1 alpha:1 alpha:1 beta:1" {
			t.Errorf("tried %s", got)
		}
	})
}

// TestForwardGivesUpOnADeposedLeader forwards to a leader that never answers or never finishes its answer. Once another
// member leads, the caller gets an error and can retry there.
func TestForwardGivesUpOnADeposedLeader(t *testing.T) {
	for name, answer := range map[string]func(http.ResponseWriter){
		"no answer":   func(http.ResponseWriter) {},
		"half of one": func(w http.ResponseWriter) { _ = http.NewResponseController(w).Flush() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				pipe := client.NewPipe()
				server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					_, _ = io.Copy(io.Discard, r.Body)
					answer(w)
					<-r.Context().Done()
				})}
				served := make(chan error)
				go func() { served <- server.Serve(pipe) }()
				defer func() { server.Close(); <-served }()

				begun := time.Now()
				f := NewTransport(func(ctx context.Context, _, _ string) (net.Conn, error) {
					return pipe.Dial(ctx)
				}, func() string {
					if time.Since(begun) < time.Minute {
						return "alpha:1"
					}
					return "beta:1"
				})
				defer f.CloseIdleConnections()
				req, err := http.NewRequestWithContext(t.Context(), http.MethodPut,
					"https://alpha:1/v1/settings", strings.NewReader("x"))
				if err != nil {
					t.Fatal(err)
				}
				resp, err := f.RoundTrip(req)
				if err == nil {
					_, err = io.ReadAll(resp.Body)
					resp.Body.Close()
				}
				if took := time.Since(begun); !errors.Is(err, errDeposed) || took < time.Minute+deposedGrace ||
					took > time.Minute+2*deposedGrace {
					t.Errorf("after %v: %v", took, err)
				}
			})
		})
	}
}

// TestForwardLeavesADeadLeader dials a leader whose machine has no power: nothing refuses the connection. The request
// goes to the next leader, once.
func TestForwardLeavesADeadLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pipe := client.NewPipe()
		asked := 0
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			asked++
			_, _ = io.Copy(w, r.Body)
		})}
		served := make(chan error)
		go func() { served <- server.Serve(pipe) }()
		defer func() { server.Close(); <-served }()

		begun := time.Now()
		f := NewTransport(func(ctx context.Context, address, _ string) (net.Conn, error) {
			if address == "beta:1" {
				return pipe.Dial(ctx)
			}
			<-time.After(30 * time.Second) // ignores cancellation
			return nil, errors.New("no answer")
		}, func() string {
			if time.Since(begun) < time.Second {
				return "alpha:1"
			}
			return "beta:1"
		})
		defer f.CloseIdleConnections()
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPut,
			"https://alpha:1/v1/settings", strings.NewReader("the settings"))
		if err != nil {
			t.Fatal(err)
		}
		resp, err := f.RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if took := time.Since(begun); err != nil || string(body) != "the settings" || asked != 1 ||
			took > 2*time.Second {
			t.Errorf("after %v, asked %d times: %q, %v", took, asked, body, err)
		}
		time.Sleep(time.Minute) // until the first dial has ended
	})
}

// TestForwardLooksOnceForAll: the leader is polled at the same rate however many requests hang, and not at all when
// none do.
func TestForwardLooksOnceForAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var looks atomic.Int64
		f := NewTransport(func(context.Context, string, string) (net.Conn, error) {
			<-time.After(30 * time.Second) // ignores cancellation
			return nil, errors.New("no answer")
		}, func() string { looks.Add(1); return "alpha:1" })
		const requests = 50
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		var asking sync.WaitGroup
		for range requests {
			asking.Go(func() {
				req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://alpha:1/v1/status", nil)
				if err != nil {
					t.Error(err)
					return
				}
				if resp, err := f.RoundTrip(req); !errors.Is(err, context.DeadlineExceeded) {
					resp.Body.Close()
					t.Errorf("%v", err)
				}
			})
			synctest.Wait() // each request also looks up the leader once
		}
		asking.Wait()
		if most := requests + int64(10*time.Second/deposedPollInterval) + 1; looks.Load() > most {
			t.Errorf("%d looks, want at most %d", looks.Load(), most)
		}
		time.Sleep(time.Minute) // until the dials have ended
		before := looks.Load()
		if before == 0 {
			t.Error("nobody looked")
		}
		time.Sleep(time.Minute)
		if after := looks.Load(); after != before {
			t.Errorf("%d looks for nobody", after-before)
		}
	})
}
