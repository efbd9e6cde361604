package compute

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

func addInstanceActionRoutes(s *rest.Service) {
	s.Handle("GET /v2.1/servers/{id}/os-instance-actions", withServer(listInstanceActions))
	s.Handle("GET /v2.1/servers/{id}/os-instance-actions/{request}", withServer(showInstanceAction))
}

func listInstanceActions(r *rest.Request, s *cloud.Server) error {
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
	o["events"] = rest.Map(all[at].Operations, func(op *state.Operation) rest.Object {
		event := rest.Object{
			"event": string(op.Action), "start_time": rest.MicroTime(op.Approved),
			"finish_time": rest.MicroTime(op.Ended),
			"result":      nil, "traceback": rest.OrNull(r.Cloud.Redact(r.View.Caller, op.Error)),
		}
		if op.Phase == state.Done {
			event["result"] = "Success"
		} else if op.Phase.Final() {
			event["result"] = "Error"
		}
		return event
	})
	if a := all[at]; a.Error != "" && len(a.Operations) == 0 { // No plan was found for it.
		begun := rest.MicroTime(a.Begun)
		o["events"] = []rest.Object{
			{"event": "plan", "start_time": begun, "finish_time": begun, "result": "Error", "traceback": a.Error},
		}
	}
	return r.OK(rest.Object{"instanceAction": o})
}
