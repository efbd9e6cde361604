package compute

import (
	"cmp"
	"net/http"
	"strings"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
	"github.com/novaplan/novaplan/spec"
)

type groupItem = cloud.Item[spec.ServerGroup]

func addGroupRoutes(s *rest.Service) {
	s.Handle("GET /v2.1/os-server-groups", listGroups)
	s.Handle("POST /v2.1/os-server-groups", createGroup)
	s.Handle("GET /v2.1/os-server-groups/{id}", func(r *rest.Request) error {
		g, err := r.View.ServerGroup(r.PathValue("id"))
		if err != nil {
			return err
		}
		return r.OK(rest.Object{"server_group": groupObject(r, g)})
	})
	s.Handle("DELETE /v2.1/os-server-groups/{id}", func(r *rest.Request) error {
		if err := r.View.DeleteServerGroup(r.Context(), r.PathValue("id")); err != nil {
			return err
		}
		return r.Reply(http.StatusNoContent, nil)
	})
}

func groupObject(r *rest.Request, g groupItem) rest.Object {
	o := rest.Object{"id": g.ID, "name": g.Name, "members": r.View.MembersOf(g.Address)}
	if r.Version >= 13 {
		o["project_id"], o["user_id"] = r.View.ProjectID(g.Address.Tenant()), ""
		if g.Object != nil {
			o["user_id"] = userPrefix + g.Object.User
		}
	}
	if r.Version < 64 {
		o["policies"], o["metadata"] = []spec.Policy{g.Block.Policy}, rest.Object{}
		return o
	}
	rules := rest.Object{}
	if n := g.Block.MaxServerPerHost; n > 0 {
		rules["max_server_per_host"] = n
	}
	o["policy"], o["rules"] = g.Block.Policy, rules
	return o
}

// listGroups pages by offset and without links, as Nova does for this resource alone.
func listGroups(r *rest.Request) error {
	all := r.View.ServerGroups()
	if r.Flag("all_projects") {
		all = r.View.AllServerGroups()
	}
	limit, limitErr := queryCount(r, "limit")
	offset, offsetErr := queryCount(r, "offset")
	if err := cmp.Or(limitErr, offsetErr); err != nil {
		return err
	}
	all = all[min(offset, len(all)):]
	all = all[:min(cmp.Or(limit, rest.MaxPage), rest.MaxPage, len(all))]
	return r.OK(rest.Object{"server_groups": rest.Map(all, func(g groupItem) rest.Object { return groupObject(r, g) })})
}

// groupRequest is the body of a new server group.
type groupRequest struct {
	Name     string        `json:"name"`
	Policies []spec.Policy `json:"policies"`
	Policy   spec.Policy   `json:"policy"`
	Rules    *struct {
		PerHost *rest.Int `json:"max_server_per_host"`
	} `json:"rules"`
}

// read returns the policy and the servers per host, from the fields that the microversion has.
func (g *groupRequest) read(r *rest.Request) (policy spec.Policy, perHost int, err error) {
	switch version := r.Version; {
	case version >= 64 && g.Policies != nil:
		err = cloud.Errorf(cloud.Invalid, "Additional properties are not allowed (\"policies\" was unexpected): "+
			"from microversion 2.64 on it is \"policy\".")
	case version >= 64 && (g.Rules == nil || g.Rules.PerHost == nil):
		policy = g.Policy
	case version >= 64: // A zero that is written is out of range, like a negative number.
		policy, perHost = g.Policy, cmp.Or(int(*g.Rules.PerHost), -1)
	case g.Policy != "":
		err = requireVersion(r, "policy", 64, true)
	case g.Rules != nil:
		err = requireVersion(r, "rules", 64, true)
	case len(g.Policies) != 1:
		err = cloud.Errorf(cloud.Invalid, "Invalid input for field/attribute policies: it has exactly one policy.")
	case version < 15 && strings.HasPrefix(string(g.Policies[0]), "soft-"):
		err = invalidField("policies", "soft ones need microversion 2.15")
	default:
		policy = g.Policies[0]
	}
	return policy, perHost, err
}

func createGroup(r *rest.Request) error {
	var body struct {
		Group groupRequest `json:"server_group"`
	}
	if err := r.Decode(&body); err != nil {
		return err
	}
	policy, perHost, err := body.Group.read(r)
	if err != nil {
		return err
	}
	g, err := r.View.CreateServerGroup(r.Context(), body.Group.Name, policy, perHost)
	if err != nil {
		return err
	}
	return r.OK(rest.Object{"server_group": groupObject(r, g)})
}
