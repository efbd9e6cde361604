package client

import (
	"encoding/json"
	"fmt"
	"net/http"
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
