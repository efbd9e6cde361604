package api_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/reconcile"
)

// blockingExecutor has operations that are never settled.
type blockingExecutor struct {
	*reconcile.Controller
	waits chan struct{} // somebody began to wait
}

// AwaitOperations waits until ctx ends.
func (e *blockingExecutor) AwaitOperations(ctx context.Context, _ []string) error {
	e.waits <- struct{}{}
	<-ctx.Done()
	return ctx.Err()
}

// asked is a record that says when somebody begins to wait for its changes.
type asked struct {
	*cluster.Memory
	waits chan struct{}
}

// Changes says that somebody waits.
func (a *asked) Changes() <-chan struct{} {
	select {
	case a.waits <- struct{}{}:
	default:
	}
	return a.Memory.Changes()
}

// TestRevokedTokensAreToldNoMore: a token counts when a request begins, and what lasts longer than that ends when it is
// revoked, at once: nothing else happens here that could wake it.
func TestRevokedTokensAreToldNoMore(t *testing.T) {
	h := newFixture(t)
	h.apply(h.as(state.Operator), h.encoded(fleet(1, "")), "first")
	executor := &blockingExecutor{h.ctl, make(chan struct{}, 1)}
	record := &asked{h.rec, make(chan struct{}, 1)}
	h.ports.Executor, h.ports.Record = executor, record
	h.server = h.serve(h.ports)
	for name, ask := range map[string]func(c *client.Client, token string, begun func()) error{
		"events": func(c *client.Client, _ string, begun func()) error {
			return c.Events(t.Context(), h.rec.State().LastEvent-1, false, func(wire.HistoryEvent) error {
				begun()
				return nil
			}, nil)
		},
		"what becomes of a request": func(c *client.Client, _ string, begun func()) error {
			go func() { <-executor.waits; begun() }()
			return c.Follow(t.Context(), "first", func(wire.Event) error { return nil })
		},
		"a question that waits": func(_ *client.Client, token string, begun func()) error {
			// The other cases leave events behind, but never change the instances.
			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, h.server.URL+"/v1/instances", nil)
			if err != nil {
				return err
			}
			req.Header.Set("Authorization", "Bearer "+token)
			first, err := http.DefaultClient.Do(req)
			if err != nil {
				return err
			}
			first.Body.Close()
			req.URL.RawQuery = "index=" + first.Header.Get(api.IndexHeader)
			select {
			case <-record.waits: // somebody else's
			default:
			}
			go func() { <-record.waits; begun() }()
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			if resp.StatusCode == http.StatusUnauthorized {
				return &wire.Error{Code: wire.CodeUnauthorized}
			}
			return errors.New(resp.Status)
		},
		"a console": func(c *client.Client, _ string, begun func()) error {
			port, err := c.Console(t.Context(), "instance.vm[0]", false, 0)
			if err != nil {
				return err
			}
			defer port.Close()
			if _, err := port.Read(make([]byte, 1)); err != nil {
				return err
			}
			begun()
			said, err := io.ReadAll(port)
			if err != nil || !strings.Contains(string(said), "novaplan: this token is no longer valid") {
				return errors.Join(errors.New(string(said)), err)
			}
			return &wire.Error{Code: wire.CodeUnauthorized} // a serial port has no other end than that
		},
	} {
		t.Run(name, func(t *testing.T) {
			id, text, hash := auth.NewToken()
			h.propose(state.Command{
				CreateToken: &state.CreateToken{ID: id, Name: "lent", Role: state.Operator, Hash: hash},
			})
			c, err := client.Remote{Addresses: []string{h.server.URL}, Token: text}.Open()
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			begun, once := make(chan struct{}), false
			ended := make(chan error, 1)
			go func() {
				ended <- ask(c, text, func() {
					if !once {
						once = true
						close(begun)
					}
				})
			}()
			select {
			case <-begun:
			case err := <-ended:
				t.Fatalf("it ended before it had begun: %v", err)
			}
			h.propose(state.Command{RevokeToken: &state.RevokeToken{ID: id}})
			select {
			case err := <-ended:
				if api.AsError(err).Code != wire.CodeUnauthorized {
					t.Errorf("it ended with %v", err)
				}
			case <-time.After(time.Minute):
				t.Error("it goes on")
			}
		})
	}
}
