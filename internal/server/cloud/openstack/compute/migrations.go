package compute

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
	"github.com/novaplan/novaplan/spec"
)

func addMigrationRoutes(s *rest.Service) {
	s.Handle("GET /v2.1/os-migrations", forAdmins(listFleetMigrations))
}

// move is an operation that Nova calls a migration: one that moves or resizes a server.
type move struct {
	*state.Operation
	server *cloud.Server
	id     string
	next   state.Action // of the server's next move or revert, if it has had one
}

// movesOf returns the moves of existing servers among some operations, the newest first.
func movesOf(v *cloud.View, among iter.Seq2[string, *state.Operation]) (all []move) {
	var ops []*state.Operation
	for _, op := range among {
		if op.Action == state.Migrate || op.Action == state.Resize || op.Action == state.Revert {
			ops = append(ops, op)
		}
	}
	slices.SortFunc(ops, func(a, b *state.Operation) int { return state.CompareIDs(b.ID, a.ID) })
	next := map[spec.Address]state.Action{}
	for _, op := range ops {
		s := v.ServerAt(op.Instance)
		if op.Intent() != state.Revert && s != nil && s.Have != nil && !op.Approved.Before(s.Have.CreatedAt) {
			all = append(all, move{op, s, v.DeriveID("migration " + op.ID), next[op.Instance]})
		}
		if op.Intent() != state.Revert || op.Phase == state.Done || op.Moved() {
			next[op.Instance] = op.Intent()
		}
	}
	return all
}

func (m move) kind() string {
	switch {
	case m.Action == state.Resize:
		return "resize"
	case m.Kind == state.Live:
		return "live-migration"
	case m.Kind.FromDead():
		return "evacuation"
	}
	return "migration"
}

func (m move) status() string {
	switch live := m.Kind == state.Live; {
	case m.Phase == state.Pending:
		return "accepted"
	case !m.Phase.Final() && live:
		return "running"
	case !m.Phase.Final():
		return "migrating"
	case m.Phase == state.Cancelled:
		return "cancelled"
	case m.Phase != state.Done:
		return "error"
	case live:
		return "completed"
	case m.Kind.FromDead():
		return "done"
	case m.next == state.Revert:
		return "reverted"
	case m.next == "" && m.server.AwaitsConfirmation():
		return "finished"
	}
	return "confirmed"
}

func (m move) updated() time.Time { return cmp.Or(m.Ended, m.Started, m.Approved) }

// fields returns all that any microversion shows.
func (m move) fields(v *cloud.View) rest.Object {
	name := func(a spec.Address) string {
		if h := v.State.Desired.Index.Hosts[a]; h != nil {
			return h.Name
		}
		return a.Short()
	}
	from, to := name(cmp.Or(m.From, m.To, m.server.Have.Host)), name(cmp.Or(m.To, m.From, m.server.Have.Host))
	flavor, user := cloud.Number(v.IDOf(cmp.Or(m.Flavor, m.server.Flavor()))), ""
	if m.server.Object != nil {
		user = userPrefix + m.server.Object.User
	}
	o := rest.Object{
		"id": cloud.Number(m.id), "uuid": m.id, "instance_uuid": m.server.ID, "status": m.status(),
		"source_compute": from, "source_node": from, "dest_compute": to, "dest_node": to, "dest_host": to,
		"old_instance_type_id": flavor, "new_instance_type_id": flavor, "migration_type": m.kind(),
		"created_at": rest.MicroTime(m.Approved), "updated_at": rest.MicroTime(m.updated()),
		"project_id": v.ProjectID(m.Instance.Tenant()), "user_id": rest.OrNull(user),
	}
	if kept := m.server.Have.Kept; m.Action == state.Resize && m.next == "" && kept != nil {
		o["old_instance_type_id"] = cloud.Number(v.IDOf(kept.Flavor))
	} else if m.Action == state.Resize { // The record has forgotten it.
		o["old_instance_type_id"] = nil
	}
	return o
}

// matches applies the filters of the query that compare a field.
func (m move) matches(r *rest.Request) bool {
	query, o := r.URL.Query(), m.fields(r.View)
	for _, field := range []string{
		"instance_uuid", "status", "source_compute", "migration_type", "project_id", "user_id",
	} {
		if query.Has(field) && query.Get(field) != fmt.Sprint(o[field]) {
			return false
		}
	}
	host := query.Get("host")
	return host == "" || host == o["source_compute"] || host == o["dest_compute"]
}

func listFleetMigrations(r *rest.Request) error {
	all := slices.DeleteFunc(movesOf(r.View, r.View.State.Operations.All()), func(m move) bool { return !m.matches(r) })
	for name, outside := range map[string]func(time.Time, time.Time) bool{
		"changes-since": time.Time.Before, "changes-before": time.Time.After,
	} {
		if text := r.URL.Query().Get(name); text != "" {
			limit, err := rest.ParseTime(name, text)
			if err != nil {
				return err
			}
			all = slices.DeleteFunc(all, func(m move) bool { return outside(m.updated(), limit) })
		}
	}
	show := func(m move) rest.Object {
		o := m.fields(r.View)
		for field, minor := range map[string]int{"migration_type": 23, "uuid": 59, "project_id": 80, "user_id": 80} {
			if r.Version < minor {
				delete(o, field)
			}
		}
		return o
	}
	if r.Version < 59 {
		return r.OK(rest.Object{"migrations": rest.Map(all, show)})
	}
	return rest.List(r, "migrations", all, func(m move) string { return m.id }, show)
}
