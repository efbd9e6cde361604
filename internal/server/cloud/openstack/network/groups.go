package network

import (
	"cmp"
	"net/http"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

var groups = resource{name: "security_group", all: func(r *rest.Request) ([]rest.Object, error) {
	all, err := groupsFor(r)
	if err != nil {
		return nil, err
	}
	return rest.Map(all, func(g cloud.SecurityGroup) rest.Object { return showGroup(r, g) }), nil
}}

func addGroupRoutes(s *rest.Service) {
	s.Handle("POST "+groups.path(), createGroup)
	s.Handle("PUT "+groups.path()+"/{id}", updateGroup)
	s.Handle("DELETE "+groups.path()+"/{id}", func(r *rest.Request) error {
		return deleted(r, r.View.DeleteSecurityGroup(r.Context(), r.PathValue("id")))
	})
	addTagRoutes(s, groups, (*cloud.View).RetagSecurityGroup)
	s.Handle("POST "+rules.path(), createRules)
	s.Handle("DELETE "+rules.path()+"/{id}", func(r *rest.Request) error {
		return deleted(r, r.View.DeleteRule(r.Context(), r.PathValue("id")))
	})
}

// groupsFor returns the groups that a request is about, and reserves memory for them. An admin gets those of other
// projects only by an id, so that the name "default" stays unambiguous.
func groupsFor(r *rest.Request) ([]cloud.SecurityGroup, error) {
	all, query := r.View.SecurityGroups(), r.URL.Query()
	if tenant, err := r.View.TenantByID(cmp.Or(query.Get("project_id"), query.Get("tenant_id"))); err == nil {
		r.View.Tenant = tenant
		all = r.View.SecurityGroups()
	} else if query.Has("id") || query.Has("security_group_id") {
		all = r.View.AllSecurityGroups()
	}
	elements := len(all)
	for _, g := range all {
		elements += len(g.Block.Rules)
	}
	return all, r.Exchange.Reserve(r.Context(), int64(elements)*costOfElement)
}

func showGroup(r *rest.Request, g cloud.SecurityGroup) rest.Object {
	return standard(r, g.Address.Tenant(), g.Created, g.Updated, rest.Object{
		"id": g.ID, "name": g.Name, "description": g.Block.Description, "stateful": true, "shared": g.Shared,
		"security_group_rules": showRules(r, g, r.View.RulesOf(g)), "tags": cloud.NeutronTags(g.Object),
	})
}

type groupFields struct {
	owner
	labelFields
	Stateful *rest.Bool `json:"stateful"`
}

func decodeGroup(r *rest.Request) (*groupFields, error) {
	var body struct {
		Group *groupFields `json:"security_group"`
	}
	if err := r.Decode(&body); err != nil || body.Group == nil {
		return nil, cmp.Or(err, rest.Required("security_group"))
	}
	if stateful := body.Group.Stateful; stateful != nil && !bool(*stateful) {
		return nil, cloud.Errorf(cloud.NotImplemented, "Security groups are always stateful.")
	}
	return body.Group, body.Group.enter(r)
}

func createGroup(r *rest.Request) error {
	g, err := decodeGroup(r)
	if err != nil {
		return err
	}
	none := new(string)
	id, err := r.View.CreateSecurityGroup(r.Context(), *cmp.Or(g.Name, none), *cmp.Or(g.Description, none))
	if err != nil {
		return asNeutron(err)
	}
	return groups.reply(r, http.StatusCreated, id)
}

func updateGroup(r *rest.Request) error {
	g, err := decodeGroup(r)
	if err == nil {
		err = r.View.RelabelSecurityGroup(r.Context(), r.PathValue("id"), g.Name, g.Description)
	}
	if err != nil {
		return err
	}
	return groups.reply(r, http.StatusOK, r.PathValue("id"))
}
