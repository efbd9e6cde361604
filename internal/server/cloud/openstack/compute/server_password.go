package compute

import (
	"net/http"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

func showPassword(r *rest.Request, s *cloud.Server) error {
	encrypted, err := r.View.EncryptedPassword(s)
	if err != nil {
		return err
	}
	return r.OK(rest.Object{"password": encrypted})
}

// clearPassword hides the password from showPassword. As in Nova, the guest keeps it.
func clearPassword(r *rest.Request, s *cloud.Server) error {
	err := r.View.RequireOperator()
	if err == nil && !s.Block().AdminPass.IsZero() && r.View.State.OwnedByAPI(s.Address.Tenant()) {
		err = r.View.Update(r.Context(), s.ID, "", func(_ *cloud.Server, p *state.Put) error {
			cloud.SetAttribute(p, cloud.AttrPasswordCleared, "true")
			return nil
		})
	}
	if err != nil {
		return err
	}
	return r.Reply(http.StatusNoContent, nil)
}
