package identity

import (
	"net/http"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

// addEC2Routes serves the access keys of a token as its user's EC2 credentials.
func addEC2Routes(s *rest.Service) {
	const path = "/v3/users/{id}/credentials/OS-EC2"
	s.Handle("POST "+path, createCredential)
	s.Handle("GET "+path, func(r *rest.Request) error {
		show := func(k wire.AccessKey) rest.Object { return credential(r, k) }
		return list(r, "credentials", rest.Map(keysOfUser(r), show))
	})
	s.Handle("GET "+path+"/{access}", func(r *rest.Request) error {
		key, err := namedKey(r)
		if err != nil {
			return err
		}
		return r.OK(rest.Object{"credential": credential(r, key)})
	})
	s.Handle("DELETE "+path+"/{access}", func(r *rest.Request) error {
		key, err := namedKey(r)
		if err == nil {
			err = r.Exchange.AccessKeys().Revoke(r.Context(), key.ID)
		}
		if err != nil {
			return err
		}
		return r.Reply(http.StatusNoContent, nil)
	})
}

func tokenOfPath(r *rest.Request) string { return strings.TrimPrefix(r.PathValue("id"), userPrefix) }

func createCredential(r *rest.Request) error {
	var body struct {
		Project string `json:"tenant_id"`
	}
	if err := r.Decode(&body); err != nil {
		return err
	}
	tenant, err := r.View.TenantByID(body.Project)
	if err != nil {
		return err
	}
	key, err := r.Exchange.AccessKeys().Create(r.Context(), r.Cloud.Sealer,
		wire.AccessKeyRequest{Token: tokenOfPath(r), Stack: r.View.ProjectOf(tenant)})
	if err != nil {
		return err
	}
	r.View.Refresh()
	return r.Reply(http.StatusCreated, rest.Object{"credential": credential(r, key)})
}

func keysOfUser(r *rest.Request) []wire.AccessKey {
	return slices.DeleteFunc(r.Exchange.AccessKeys().List().Keys, func(k wire.AccessKey) bool {
		return k.Token != tokenOfPath(r)
	})
}

func namedKey(r *rest.Request) (wire.AccessKey, error) {
	for _, key := range keysOfUser(r) {
		if key.ID == r.PathValue("access") {
			return key, nil
		}
	}
	return wire.AccessKey{}, cloud.Errorf(cloud.NotFound, "Could not find credential: %.80s.", r.PathValue("access"))
}

// credential shows a key. As in Keystone its owner can read the secret again; an admin sees it only when making it.
func credential(r *rest.Request, k wire.AccessKey) rest.Object {
	if stored, _ := r.View.State.AccessKey(k.ID); stored != nil && k.Token == r.View.Caller.ID {
		k.Secret, _ = r.Cloud.Opener.Open(stored.Secret) // A key that can't be opened is still listed, to be deleted.
	}
	tenant := k.Stack
	if tenant == r.View.ProjectOf("") {
		tenant = ""
	}
	return rest.Object{
		"access": k.ID, "secret": rest.OrNull(k.Secret), "user_id": k.Token, "tenant_id": r.View.ProjectID(tenant),
		"trust_id": nil, "links": rest.Object{"self": r.Link("/v3/users/" + k.Token + "/credentials/OS-EC2/" + k.ID)},
	}
}
