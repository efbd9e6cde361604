package compute

import (
	"cmp"
	"net/http"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
	"github.com/novaplan/novaplan/spec"
)

type keypairItem = cloud.Item[spec.Keypair]

// userPrefix turns a token id into a user id.
const userPrefix = "np_"

func addKeypairRoutes(s *rest.Service) {
	s.Handle("GET /v2.1/os-keypairs", listKeypairs)
	s.Handle("POST /v2.1/os-keypairs", createKeypair)
	s.Handle("GET /v2.1/os-keypairs/{name}", showKeypair)
	s.Handle("DELETE /v2.1/os-keypairs/{name}", deleteKeypair)
}

// enterProjectOf moves the view to another user's project. Key pairs belong to users in Nova, and to projects here.
func enterProjectOf(r *rest.Request, user string) error {
	v := r.View
	if user == "" || user == userPrefix+v.Caller.ID || r.Version < 10 {
		return nil
	}
	if err := v.RequireAdmin("manage the key pairs of another user"); err != nil {
		return err
	}
	token, ok := v.State.Tokens.Get(strings.TrimPrefix(user, userPrefix))
	if !ok {
		return cloud.Missing("User", user)
	}
	v.Tenant = cmp.Or(token.Tenant, v.Tenant)
	return nil
}

func briefKeypair(r *rest.Request, k keypairItem) rest.Object {
	o := rest.Object{"name": k.Name, "public_key": cloud.PublicKeyAsSent(k), "fingerprint": cloud.Fingerprint(k.Block)}
	if addSince(r, o, 2, "type", "ssh"); k.Block.Certificate() != nil {
		addSince(r, o, 2, "type", "x509")
	}
	return o
}

func listKeypairs(r *rest.Request) error {
	if err := enterProjectOf(r, r.URL.Query().Get("user_id")); err != nil {
		return err
	}
	show := func(k keypairItem) rest.Object { return rest.Object{"keypair": briefKeypair(r, k)} }
	if r.Version < 35 {
		return r.OK(rest.Object{"keypairs": rest.Map(r.View.KeypairsByName(), show)})
	}
	return rest.List(r, "keypairs", r.View.KeypairsByName(), func(k keypairItem) string { return k.Name }, show)
}

func showKeypair(r *rest.Request) error {
	if err := enterProjectOf(r, r.URL.Query().Get("user_id")); err != nil {
		return err
	}
	k, err := r.View.Keypair(r.PathValue("name"))
	if err != nil {
		return err
	}
	o := briefKeypair(r, k)
	// Not the user who made it: Terraform sends the user back, and only an admin may name another.
	o["id"], o["user_id"] = cloud.Number(k.ID), cmp.Or(r.URL.Query().Get("user_id"), userPrefix+r.View.Caller.ID)
	o["created_at"], o["updated_at"], o["deleted"], o["deleted_at"] = rest.MicroTime(k.Created), nil, false, nil
	return r.OK(rest.Object{"keypair": o})
}

// keypairRequest is the body of a new key pair.
type keypairRequest struct {
	Name      string  `json:"name"`
	PublicKey *string `json:"public_key"`
	Type      string  `json:"type"`
	User      string  `json:"user_id"`
}

// The names of key pairs before microversion 2.92, and from then on.
var (
	oldKeypairName = lazy.Regexp(`^[a-zA-Z0-9 _-]+$`)
	keypairName    = lazy.Regexp(`^[a-zA-Z0-9 _@.-]+$`)
)

func (k *keypairRequest) check(r *rest.Request) error {
	switch version := r.Version; {
	case k.Name == "":
		return rest.Required("name")
	case !keypairName().MatchString(k.Name) || version < 92 && !oldKeypairName().MatchString(k.Name):
		return cloud.Errorf(cloud.Invalid, "Keypair data is invalid: Keypair name contains unsafe characters.")
	case k.Type != "" && version < 2:
		return requireVersion(r, "type", 2, true)
	case k.User != "" && version < 10:
		return requireVersion(r, "user_id", 10, true)
	case k.Type != "" && k.Type != "ssh" && k.Type != "x509":
		return cloud.Errorf(cloud.Invalid, "Invalid input for field/attribute type: %.40q is not ssh or x509.", k.Type)
	case k.PublicKey == nil && version >= 92:
		return rest.Required("public_key")
	}
	return nil
}

// create imports the key, or generates one and returns its private part too.
func (k *keypairRequest) create(r *rest.Request) (made keypairItem, private string, err error) {
	var public string
	switch {
	case k.PublicKey != nil:
		public = *k.PublicKey
	case k.Type == "x509":
		public, private, err = cloud.GenerateCertificate(k.User)
	default:
		public, private, err = cloud.GenerateKey(cloud.KeyRSA)
	}
	switch {
	case err != nil:
	case k.Type == "x509":
		made, err = r.View.ImportCertificate(r.Context(), k.Name, public)
	default:
		made, err = r.View.ImportKeypair(r.Context(), k.Name, public, nil)
	}
	return made, private, err
}

func createKeypair(r *rest.Request) error {
	var body struct{ Keypair keypairRequest }
	in := &body.Keypair
	err := cmp.Or(r.View.RequireOperator(), r.Decode(&body), in.check(r), enterProjectOf(r, in.User))
	if err != nil {
		return err
	}
	in.User = cmp.Or(in.User, userPrefix+r.View.Caller.ID)
	k, private, err := in.create(r)
	if err != nil {
		return err
	}
	o := briefKeypair(r, k)
	o["user_id"] = in.User
	if private != "" {
		o["private_key"] = private
	}
	if r.Version < 2 {
		return r.OK(rest.Object{"keypair": o})
	}
	return r.Reply(http.StatusCreated, rest.Object{"keypair": o})
}

func deleteKeypair(r *rest.Request) error {
	if err := enterProjectOf(r, r.URL.Query().Get("user_id")); err != nil {
		return err
	}
	if err := r.View.DeleteKeypair(r.Context(), r.PathValue("name")); err != nil {
		return err
	}
	if r.Version < 2 {
		return r.Reply(http.StatusAccepted, nil)
	}
	return r.Reply(http.StatusNoContent, nil)
}
