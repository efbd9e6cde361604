package ec2

import (
	"context"
	"net/http"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/planner"
)

var errDryRun = &failure{
	http.StatusPreconditionFailed, "DryRunOperation", "Request would have succeeded, but DryRun flag is set.",
}

// withoutEffect returns a cloud in which every commit fails with errDryRun. A dry run thus takes the same path as a
// real one, up to the first change.
func withoutEffect(c *cloud.Cloud) *cloud.Cloud {
	return &cloud.Cloud{
		Record: dryRecord{c.Record}, Controller: dryController{c.Controller}, Sealer: c.Sealer, Opener: c.Opener,
		Uploads: c.Uploads,
	}
}

type dryRecord struct{ api.Record }

func (dryRecord) Propose(context.Context, state.Command) (state.Result, error) {
	return state.Result{}, errDryRun
}

type dryController struct{ cloud.Controller }

func (dryController) Approve(context.Context, planner.Approval) (planner.Approved, error) {
	return planner.Approved{}, errDryRun
}
