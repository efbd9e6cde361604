package simulation

import (
	"context"
	"net"
	"net/http"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/spec"
)

// protocolAPI names the API's protocol on the simulated network, for clients and for forwarding to the leader.
const protocolAPI = "novaplan-api/1"

// serve answers the API at the member's port until the port is closed.
func (m *member) serve() {
	node, port := m.node, m.port
	to := &http.Transport{DialTLSContext: func(ctx context.Context, _, address string) (net.Conn, error) {
		return port.Dial(ctx, address, protocolAPI)
	}}
	handler := api.New(api.Ports{
		Planner: apiBackend{m, node}, Executor: apiBackend{m, node}, Record: node, Shared: true, Forward: to,
		Verify: node.Verify,
		Leader: func() (string, bool) {
			id, address := node.Leader()
			return address, id == m.id
		},
	})
	server := &http.Server{Handler: handler, ConnContext: auth.InProcess}
	listener := port.Listen(protocolAPI)
	go func() {
		_ = server.Serve(listener) // ends with the port
		to.CloseIdleConnections()
		_ = server.Close()
	}()
}

// apiBackend routes API calls to the member's current controller.
type apiBackend struct {
	*member
	node interface{ State() state.State }
}

func (s apiBackend) activeController() (*reconcile.Controller, error) {
	if c, _ := s.controller(); c != nil {
		return c, nil
	}
	return nil, &wire.Error{Code: wire.CodeNoLeader, Message: "this member doesn't lead"}
}

func (s apiBackend) State() state.State { return s.node.State() }

func (s apiBackend) Observe(ctx context.Context, desired *spec.Spec) (*observed.Fleet, error) {
	c, err := s.activeController()
	if err != nil {
		return nil, err
	}
	return c.Observe(ctx, desired)
}

func (s apiBackend) Plan(
	ctx context.Context, desired *spec.Spec, opts plan.Options,
) (*plan.Plan, *observed.Fleet, error) {
	c, err := s.activeController()
	if err != nil {
		return nil, nil, err
	}
	return c.Plan(ctx, desired, opts)
}

func (s apiBackend) Explain(
	ctx context.Context, desired *spec.Spec, address spec.Address,
) (*planner.Explanation, error) {
	c, err := s.activeController()
	if err != nil {
		return nil, err
	}
	return c.Explain(ctx, desired, address)
}

func (s apiBackend) Approve(ctx context.Context, a planner.Approval) (planner.Approved, error) {
	c, err := s.activeController()
	if err != nil {
		return planner.Approved{}, err
	}
	select { // blocking on the controller's mutex instead would stop the bubble's clock
	case s.approving <- struct{}{}:
	case <-ctx.Done():
		return planner.Approved{}, ctx.Err()
	}
	defer func() { <-s.approving }()
	return c.Approve(ctx, a)
}

func (s apiBackend) Submit(ctx context.Context, p planner.Submitted) (string, error) {
	c, err := s.activeController()
	if err != nil {
		return "", err
	}
	return c.Submit(ctx, p)
}

func (s apiBackend) AwaitOperations(ctx context.Context, ids []string) error {
	c, err := s.activeController()
	if err != nil {
		return err
	}
	return c.AwaitOperations(ctx, ids)
}

func (s apiBackend) Follow(ctx context.Context) <-chan planner.Progress {
	if c, _ := s.controller(); c != nil {
		return c.Follow(ctx)
	}
	none := make(chan planner.Progress)
	close(none)
	return none
}

func (apiBackend) Halt()  {}
func (apiBackend) Abort() {}

// clientTimeout is how long a client waits for an answer.
const clientTimeout = 8 * time.Second
