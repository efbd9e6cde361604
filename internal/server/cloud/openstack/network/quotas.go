package network

import (
	"cmp"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

// limits are the same for every project. Rules are limited by the group and the server instead.
var limits = map[string]int{
	"port": cloud.MaxPorts, "security_group": state.MaxSmallObjects, "security_group_rule": -1,
	"network": 0, "subnet": 0, "subnetpool": 0, "router": 0, "floatingip": 0, "rbac_policy": 0,
}

func addQuotaRoutes(s *rest.Service) {
	show := inProject(func(r *rest.Request) error { return r.OK(rest.Object{"quota": limits}) })
	s.Handle("GET /v2.0/quotas", func(r *rest.Request) error { return r.OK(rest.Object{"quotas": []string{}}) })
	s.Handle("GET /v2.0/quotas/{project}", show)
	s.Handle("GET /v2.0/quotas/{project}/default", show)
	s.Handle("GET /v2.0/quotas/{project}/details", inProject(showUsage))
	s.Handle("DELETE /v2.0/quotas/{project}",
		inProject(func(r *rest.Request) error { return deleted(r, maySetQuota(r)) }))
	s.Handle("PUT /v2.0/quotas/{project}", inProject(func(r *rest.Request) error {
		var body struct {
			Quota map[string]any `json:"quota"`
		}
		if err := cmp.Or(maySetQuota(r), r.Decode(&body)); err != nil {
			return err
		}
		for name, value := range body.Quota { // `openstack quota set` asks every service, if only with these two flags.
			if limit, ok := limits[name]; name != "force" && name != "check_limit" && (!ok || value != float64(limit)) {
				return cloud.Errorf(cloud.NotImplemented,
					"The network's quotas are fixed, and %.40q can't be set.", name)
			}
		}
		return show(r)
	}))
}

func maySetQuota(r *rest.Request) error {
	return cmp.Or(r.View.RequireAdmin("set quotas"), r.View.RequireOperator())
}

// inProject moves a request to the project of its path.
func inProject(h rest.Handler) rest.Handler {
	return func(r *rest.Request) error {
		if err := (owner{ProjectID: r.PathValue("project")}).enter(r); err != nil {
			return err
		}
		return h(r)
	}
}

func showUsage(r *rest.Request) error {
	v := r.View
	used := map[string]int{"port": len(slices.Collect(v.State.ObjectsOf(v.Tenant, state.PortKind)))}
	for _, g := range v.SecurityGroups() {
		if g.Address.Tenant() == v.Tenant {
			used["security_group"]++
			used["security_group_rule"] += len(v.RulesOf(g))
		}
	}
	details := rest.Object{}
	for name, limit := range limits {
		details[name] = rest.Object{"limit": limit, "used": used[name], "reserved": 0}
	}
	return r.OK(rest.Object{"quota": details})
}
