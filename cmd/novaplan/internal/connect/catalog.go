package connect

import (
	"context"
	"fmt"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/spec"
)

// ServerCatalog returns the source of the catalog for a folder that is to be planned. Without a server it refuses a
// tenant's folder, which must not get a record of its own.
func ServerCatalog(c *cli.Context, dir string) specdir.CatalogFunc {
	return func(ctx context.Context) (*spec.Spec, error) {
		server := ServerOfSpec(c, dir)
		if server == nil {
			return localCatalog(dir, noServerError())
		}
		catalog, err := fetchCatalog(ctx, server)
		if err != nil && catalog == nil {
			catalog = specdir.ReadKeptCatalog(dir).Spec // The host stack's folder may use it too.
		}
		return catalog, err
	}
}

// SimulationCatalog is ServerCatalog for -simulate, which never asks a server.
func SimulationCatalog(dir string) specdir.CatalogFunc {
	return func(context.Context) (*spec.Spec, error) {
		return localCatalog(dir, &wire.Error{
			Code: wire.CodeInvalid, Message: "-simulate needs hosts, and this stack uses those of another one",
			Detail: []string{`novaplan plan changes nothing. To try more, use a server with mode = "sim".`},
		})
	}
}

// localCatalog returns the refusal for a tenant. A folder that has a record is none: it has given up its own hosts.
func localCatalog(dir string, refusal error) (*spec.Spec, error) {
	kept := specdir.ReadKeptCatalog(dir).Spec
	if kept == nil && (cluster.Exists(Location{Dir: dir}.RecordDir()) ||
		cluster.Exists(Location{Dir: dir, Simulate: true}.RecordDir())) {
		return nil, nil
	}
	return kept, refusal
}

func noServerError() error {
	return &wire.Error{
		Code: wire.CodeInvalid, Message: "this stack has no hosts of its own, so it needs the fleet's server",
		Detail: append([]string{
			"Name it with -addr or " + EnvAddr + ", or as servers in the novaplan block. " +
				"`novaplan validate` works without.",
		}, AdviseOnLogins()...),
	}
}

// fetchCatalog asks the server. If the fleet has no hosts yet, it returns an error together with an empty catalog.
func fetchCatalog(ctx context.Context, server *Target) (*spec.Spec, error) {
	s, err := openRemote(ctx, server)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	catalog, err := s.Catalog(ctx)
	if err != nil {
		return nil, err
	}
	if catalog.Spec == nil {
		return &spec.Spec{Stack: spec.DefaultStack}, &wire.Error{
			Code:    wire.CodeInvalid,
			Message: fmt.Sprintf("this stack has no hosts of its own, and fleet %s has none yet", s.Peer.Fleet),
			Detail:  []string{"Apply the folder that has the hosts first."},
		}
	}
	return api.DecodeSpec(catalog.Spec)
}
