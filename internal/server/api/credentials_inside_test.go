package api

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
)

// recordOnlyPlanner is a planner that knows the record and nothing else.
type recordOnlyPlanner struct {
	Planner
	*cluster.Memory
}

func (r recordOnlyPlanner) State() state.State { return r.Memory.State() }

// TestTokensEndInTheMiddle: what lasts ends with the token that let it in, when that expires and nothing tells so too.
func TestTokensEndInTheMiddle(t *testing.T) {
	for name, test := range map[string]struct {
		kind  auth.Kind
		lasts time.Duration
	}{
		"a token":       {auth.ByToken, time.Minute + sseKeepAlive/2},
		"a certificate": {auth.Certificate, time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				rec := cluster.NewMemory(state.Sim)
				h := &Handler{Ports: Ports{Planner: recordOnlyPlanner{Memory: rec}, Record: rec}}
				r, err := rec.Propose(t.Context(), state.Command{CreateToken: &state.CreateToken{
					ID: "a", Role: state.Viewer, Hash: make([]byte, 32), Expires: time.Now().Add(time.Minute),
				}})
				if err != nil || r.Refused != nil {
					t.Fatal(err, r.Refused)
				}
				begun := time.Now()
				ctx := context.WithValue(t.Context(), callKey{}, &call{caller: auth.Caller{Kind: test.kind, ID: "a"}})
				during, end := h.watchCredentials(ctx)
				defer end()
				select {
				case <-during.Done():
				case <-time.After(time.Hour):
				}
				if took := time.Since(begun); took < test.lasts-sseKeepAlive || took > test.lasts+sseKeepAlive {
					t.Errorf("it lasted %v, want about %v", took, test.lasts)
				}
			})
		})
	}
}
