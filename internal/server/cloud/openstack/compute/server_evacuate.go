package compute

import (
	"cmp"
	"encoding/json"
	"net/http"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

type evacuation struct {
	Host            string     `json:"host"`
	AdminPass       string     `json:"adminPass"`
	OnSharedStorage *rest.Bool `json:"onSharedStorage"` // before microversion 2.14
	Force           *rest.Bool `json:"force"`           // from 2.29 to 2.67
}

func (e *evacuation) expectsItsDisks() bool {
	return e.OnSharedStorage != nil && bool(*e.OnSharedStorage)
}

func (e *evacuation) check(r *rest.Request, s *cloud.Server) error {
	switch {
	case e.OnSharedStorage == nil && r.Version < 14:
		return rest.Required("onSharedStorage")
	case e.OnSharedStorage != nil && r.Version >= 14:
		return invalidField("onSharedStorage", "microversion 2.14 has removed it")
	case e.Force != nil && (r.Version < 29 || r.Version >= 68):
		return invalidField("force", "only microversions 2.29 to 2.67 have it")
	case e.Force != nil && bool(*e.Force):
		return cloud.Errorf(cloud.Invalid, "An evacuation can't be forced past the scheduler.")
	case e.expectsItsDisks() && e.AdminPass != "":
		return cloud.Errorf(cloud.Invalid, "admin password can't be changed on existing disk")
	case e.expectsItsDisks() && s.Have != nil && s.Have.HasLocalData():
		return invalidField("onSharedStorage", "the server has local disks")
	}
	return nil
}

func evacuate(r *rest.Request, s *cloud.Server, argument json.RawMessage) error {
	var body evacuation
	err := cmp.Or(r.View.RequireFleetAdmin("evacuate a server"), rest.Unmarshal(argument, &body), body.check(r, s))
	if err == nil {
		err = r.View.Evacuate(r.Context(), s, body.Host)
	}
	switch {
	case err != nil:
		return err
	case r.Version >= 14:
		return r.Reply(http.StatusOK, nil)
	case body.expectsItsDisks():
		return r.OK(rest.Object{"adminPass": nil})
	}
	return r.OK(rest.Object{"adminPass": cloud.NewPassword(body.AdminPass).Text})
}

func resetState(r *rest.Request, s *cloud.Server, argument json.RawMessage) error {
	var body struct {
		State string `json:"state"`
	}
	err := cmp.Or(r.View.RequireFleetAdmin("reset a server's state"), rest.Unmarshal(argument, &body))
	switch {
	case err != nil:
		return err
	case body.State == "error":
		return accepted(r, r.View.MarkError(r.Context(), s))
	case body.State == "active":
		return accepted(r, r.View.ClearError(r.Context(), s.ID))
	}
	return invalidField("state", "it is active or error")
}
