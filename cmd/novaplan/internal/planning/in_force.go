package planning

import (
	"context"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
)

// InForce obtains a plan for the applied spec, in a session that is open.
func InForce(ctx context.Context, s *connect.Session, at connect.Location, opts *Options) (p *Proposal, err error) {
	p = &Proposal{Session: s, Location: at, Request: wire.PlanRequest{Options: opts.ToWire()}}
	p.Plan, err = s.Plan(ctx, p.Request)
	return p, err
}

// Preview shows a plan for the applied spec.
func Preview(ctx context.Context, c *cli.Context, dir string, opts *Options, command string) error {
	at := opts.Locate(c, dir, command)
	s, err := connect.OpenExisting(ctx, at)
	if err != nil {
		return err
	}
	defer s.Close()
	p, err := InForce(ctx, s, at, opts)
	if err == nil {
		err = p.Show(c, opts)
	}
	if err == nil && p.Plan.Blocked() {
		err = cli.ExitCode(cli.ExitFailure)
	}
	return err
}
