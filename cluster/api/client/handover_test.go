package client

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

func TestApplyOutlastsAHandover(t *testing.T) {
	for name, tc := range map[string]struct {
		request, code   string
		refusals, calls int32
	}{
		"handover":           {"r1", wire.CodeNoLeader, 2, 3},
		"lost leaders":       {"r1", wire.CodeUnavailable, handoverTries + 1, handoverTries + 2},
		"no end":             {"r1", wire.CodeNoLeader, 100, 1 + handoverTries},
		"no idempotency key": {"", wire.CodeNoLeader, 2, 1},
		"another refusal":    {"r1", wire.CodeRefused, 2, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			var calls atomic.Int32
			server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				if calls.Add(1) > tc.refusals {
					fmt.Fprintf(w, "data: {\"type\":%q,\"result\":{}}\n\n", wire.EventSettled)
					return
				}
				w.WriteHeader(http.StatusServiceUnavailable)
				_ = json.NewEncoder(w).Encode(wire.Problem{Code: tc.code})
			})}
			pipe := NewPipe()
			go func() { _ = server.Serve(pipe) }()
			defer server.Close()
			c := New(pipe.Dial)
			defer c.Close()
			err := c.Apply(t.Context(), wire.ApplyRequest{Request: tc.request}, func(wire.Event) error { return nil })
			if calls.Load() != tc.calls || (err == nil) != (tc.calls > tc.refusals) {
				t.Errorf("%s: %d calls, want %d; %v", name, calls.Load(), tc.calls, err)
			}
		})
	}
}

// A leader that dies with a request leaves it unanswered. The next one gets it with the same key.
func TestRequestsOfAnApplyOutlastALostAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var keys []string
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			w.Header().Set("Connection", "close") // On an old connection, net/http repeats a request by itself.
			switch keys = append(keys, r.URL.Path+" "+r.Header.Get("Idempotency-Key")); {
			case len(keys)%2 == 1:
				panic(http.ErrAbortHandler)
			case r.URL.Path == "/v1/plan":
				fmt.Fprint(w, "{}")
			default:
				fmt.Fprintf(w, "data: {\"type\":%q,\"result\":{}}\n\n", wire.EventSettled)
			}
		})}
		pipe := NewPipe()
		go func() { _ = server.Serve(pipe) }()
		defer server.Close()
		c := New(pipe.Dial)
		c.remote = true
		defer c.Close()
		_, err := c.Plan(t.Context(), wire.PlanRequest{})
		ignore := func(wire.Event) error { return nil }
		err = errors.Join(err, c.Apply(t.Context(), wire.ApplyRequest{Request: "r1"}, ignore))
		want := []string{"/v1/plan ", "/v1/plan ", "/v1/apply r1", "/v1/apply r1"}
		if err != nil || !slices.Equal(keys, want) {
			t.Errorf("got %q, want %q: %v", keys, want, err)
		}
	})
}
