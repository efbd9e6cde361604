package connect

import (
	"context"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
)

// withWaits makes a session with another process report to c, which may be nil, while that looks at the hosts.
func (s *Session) withWaits(c *cli.Context) *Session {
	if c == nil {
		return s
	}
	if c.HasTimeoutsFlag {
		c.HasTimeoutsFlag = false // A command may open several sessions.
		c.Warnf("-host-timeouts has no effect, because %s talks to the hosts: set them there", s.Executor())
	}
	s.waits = c.NewWaits()
	return s
}

// ShowWait reports that another process is being waited for, until done is called.
func (s *Session) ShowWait(purpose string) (done func()) {
	if s.waits == nil {
		return func() {}
	}
	return s.waits.Begin("waiting for " + s.Executor() + " to " + purpose)
}

// Plan is that of the client, with progress.
func (s *Session) Plan(ctx context.Context, request wire.PlanRequest) (*wire.Plan, error) {
	defer s.ShowWait("look at the hosts and plan")()
	return s.Client.Plan(ctx, request)
}
