package compute

import (
	"cmp"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

func addInstanceActionRoutes(s *rest.Service) {
	s.Handle("GET /v2.1/servers/{id}/os-instance-actions", withServerOrDeleted(listInstanceActions))
	s.Handle("GET /v2.1/servers/{id}/os-instance-actions/{request}", withServerOrDeleted(showInstanceAction))
}

// withServerOrDeleted is like withServer. From microversion 2.21 on it also finds a server that is in the trash.
func withServerOrDeleted(h serverHandler) rest.Handler {
	return func(r *rest.Request) error {
		if s := r.View.DeletedServer(r.PathValue("id")); s != nil && r.Version >= 21 {
			return h(r, s)
		}
		return withServer(h)(r)
	}
}

func listInstanceActions(r *rest.Request, s *cloud.Server) error {
	if err := checkChangesRange(r); err != nil {
		return err
	}
	all := r.View.ActionsOn(s)
	for _, key := range []string{"changes-since", "changes-before"} {
		if text := r.URL.Query().Get(key); text != "" {
			at, err := rest.ParseTime(key, text)
			if err != nil {
				return err
			}
			all = slices.DeleteFunc(all, func(a *cloud.Action) bool {
				return a.Begun.Before(at) == (key == "changes-since")
			})
		}
	}
	page, next, err := rest.Page(r, all, func(a *cloud.Action) string { return a.Request })
	if err != nil {
		return err
	}
	body := rest.Object{"instanceActions": rest.Map(page, func(a *cloud.Action) rest.Object {
		return showAction(r, s, a)
	})}
	if next != "" {
		body["links"] = []rest.Object{{"rel": "next", "href": r.Exchange.BaseURL() + r.URL.EscapedPath() + "?" + next}}
	}
	return r.OK(body)
}

func showAction(r *rest.Request, s *cloud.Server, a *cloud.Action) rest.Object {
	o := rest.Object{
		"action": a.Name, "request_id": a.Request, "start_time": rest.MicroTime(a.Begun), "instance_uuid": s.ID,
		"message": rest.OrNull(a.Error), "user_id": a.User, "project_id": r.View.ProjectID(s.Address.Tenant()),
	}
	updated := a.Begun
	if n := len(a.Operations); n > 0 && a.Operations[n-1].Phase.Final() {
		updated = a.Operations[n-1].Ended
	}
	addSince(r, o, 58, "updated_at", rest.MicroTime(updated))
	return o
}

func showInstanceAction(r *rest.Request, s *cloud.Server) error {
	all := r.View.ActionsOn(s)
	at := slices.IndexFunc(all, func(a *cloud.Action) bool { return a.Request == r.PathValue("request") })
	if at < 0 {
		return cloud.Missing("Action", r.PathValue("request"))
	}
	o := showAction(r, s, all[at])
	a, ops := all[at], all[at].Operations
	if a.Error != "" && len(ops) == 0 { // No plan was found for it.
		ops = []*state.Operation{
			{Action: "plan", Phase: state.Failed, Approved: a.Begun, Ended: a.Begun, Error: a.Error},
		}
	}
	o["events"] = rest.Map(ops, func(op *state.Operation) rest.Object { return showEvent(r, s, op) })
	return r.OK(rest.Object{"instanceAction": o})
}

// showEvent returns an operation as an event of an action. Unlike Nova it tells the project too why that has failed.
func showEvent(r *rest.Request, s *cloud.Server, op *state.Operation) rest.Object {
	why, host := rest.OrNull(r.Cloud.Redact(r.View.Caller, op.Error)), ""
	event := rest.Object{
		"event": string(op.Action), "start_time": rest.MicroTime(op.Approved), "finish_time": rest.MicroTime(op.Ended),
		"result": nil, "traceback": why,
	}
	if op.Phase == state.Done {
		event["result"] = "Success"
	} else if op.Phase.Final() {
		event["result"] = "Error"
	}
	if h := r.View.State.Desired.Index.Hosts[cmp.Or(op.To, op.From)]; h != nil {
		host = h.Name
	}
	if addSince(r, event, 62, "hostId", hostID(r, s, host)); r.View.IsAdmin() {
		addSince(r, event, 62, "host", host)
		addSince(r, event, 84, "details", why)
	}
	return event
}
