package compute

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

func addServerMigrationRoutes(s *rest.Service) {
	const path = " /v2.1/servers/{id}/migrations"
	s.Handle("GET"+path, since(23, forAdmins(withServer(func(r *rest.Request, s *cloud.Server) error {
		return r.OK(rest.Object{
			"migrations": rest.Map(liveMovesOf(r, s), func(m move) rest.Object { return showLiveMove(r, m) }),
		})
	}))))
	s.Handle("GET"+path+"/{migration}", since(23, withLiveMove(func(r *rest.Request, m move) error {
		return r.OK(rest.Object{"migration": showLiveMove(r, m)})
	})))
	s.Handle("DELETE"+path+"/{migration}", since(24, withLiveMove(func(r *rest.Request, m move) error {
		return accepted(r, r.View.AbortMigration(r.Context(), m.Operation))
	})))
	s.Lacks("A migration can't be forced to complete. Set timeout and on_timeout in the fleet's migration block.",
		"/v2.1/servers/{id}/migrations/{migration}/action")
}

// liveMovesOf returns the live migrations of a server that wait or run.
func liveMovesOf(r *rest.Request, s *cloud.Server) []move {
	return slices.DeleteFunc(movesOf(r.View, r.View.OperationsOn(s.Address)), func(m move) bool {
		return m.Kind != state.Live || m.Phase.Final()
	})
}

// withLiveMove looks up the migration that the path names by its number or its UUID.
func withLiveMove(h func(*rest.Request, move) error) rest.Handler {
	return forAdmins(withServer(func(r *rest.Request, s *cloud.Server) error {
		id := r.PathValue("migration")
		for _, m := range liveMovesOf(r, s) {
			if id == m.id || id == fmt.Sprint(cloud.Number(m.id)) {
				return h(r, m)
			}
		}
		return cloud.Errorf(cloud.NotFound, "In-progress live migration %.40s is not found for server %s.", id, s.ID)
	}))
}

func showLiveMove(r *rest.Request, m move) rest.Object {
	o := m.fields(r.View)
	o["server_uuid"] = m.server.ID
	for _, field := range []string{"instance_uuid", "migration_type", "old_instance_type_id", "new_instance_type_id"} {
		delete(o, field)
	}
	for _, amount := range []string{"total", "processed", "remaining"} { // The record doesn't have the progress.
		o["memory_"+amount+"_bytes"], o["disk_"+amount+"_bytes"] = nil, nil
	}
	return o
}
