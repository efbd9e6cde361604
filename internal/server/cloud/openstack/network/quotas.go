package network

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
	"github.com/novaplan/novaplan/spec"
)

// limitsOf returns Neutron's limits, of which only that of networks can be set. Subnets are limited by the network
// instead, and rules by the group and the server.
func limitsOf(q cloud.Quota) map[string]int64 {
	return map[string]int64{
		"port": cloud.MaxPorts, "security_group": state.MaxSmallObjects, "security_group_rule": -1, "subnet": -1,
		"network": q.Limit(spec.QuotaNetworks), "subnetpool": 0, "router": 0, "floatingip": 0, "rbac_policy": 0,
	}
}

func addQuotaRoutes(s *rest.Service) {
	s.Handle("GET /v2.0/quotas", listQuotas)
	s.Handle("GET /v2.0/quotas/{project}", inProject(showQuota))
	s.Handle("GET /v2.0/quotas/{project}/default", inProject(func(r *rest.Request) error {
		return r.OK(rest.Object{"quota": limitsOf(r.View.DefaultQuota())})
	}))
	s.Handle("GET /v2.0/quotas/{project}/details", inProject(showUsage))
	s.Handle("DELETE /v2.0/quotas/{project}", inProject(func(r *rest.Request) error {
		return deleted(r, r.View.ResetQuota(r.Context(), r.View.Tenant, spec.QuotaNetworks))
	}))
	s.Handle("PUT /v2.0/quotas/{project}", inProject(setQuota))
}

// listQuotas lists the projects whose limits differ from the defaults.
func listQuotas(r *rest.Request) error {
	all, standard := []rest.Object{}, r.View.DefaultQuota().Limit(spec.QuotaNetworks)
	for _, tenant := range r.View.Tenants() {
		q := cloud.Quota{Limits: r.View.State.QuotaOf(tenant).Over(nil).Limits}
		if tenant == "" || q.Limit(spec.QuotaNetworks) == standard {
			continue
		}
		o := rest.Object{"project_id": r.View.ProjectID(tenant), "tenant_id": r.View.ProjectID(tenant)}
		for name, limit := range limitsOf(q) {
			o[name] = limit
		}
		all = append(all, o)
	}
	return r.OK(rest.Object{"quotas": all})
}

func showQuota(r *rest.Request) error {
	return r.OK(rest.Object{"quota": limitsOf(r.View.QuotaOf(r.View.Tenant))})
}

func setQuota(r *rest.Request) error {
	var body struct {
		Quota map[string]any `json:"quota"`
	}
	if err := cmp.Or(maySetQuota(r), r.Decode(&body)); err != nil {
		return err
	}
	fixed, set := limitsOf(cloud.Quota{}), map[spec.Resource]int64{}
	for name, value := range body.Quota {
		n, err := strconv.ParseInt(fmt.Sprint(value), 10, 32)
		switch limit, ok := fixed[name]; {
		case name == "force", name == "check_limit": // `openstack quota set` asks every service, if only with these.
		case err != nil:
			return cloud.Errorf(cloud.Invalid, "Invalid input for %.40q: it is an integer below a million.", name)
		case name == "network":
			set[spec.QuotaNetworks] = n
		case !ok || n != limit:
			return cloud.Errorf(cloud.NotImplemented, "The quota %.40q is fixed: only network can be set.", name)
		}
	}
	checks, _ := body.Quota["check_limit"].(bool)
	if err := r.View.SetQuota(r.Context(), r.View.Tenant, set, !checks); err != nil {
		return err
	}
	return showQuota(r)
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
	for _, n := range v.Networks() {
		if n.Address.Tenant() == v.Tenant {
			used["subnet"] += len(v.SubnetsOf(n))
		}
	}
	details, q := rest.Object{}, v.QuotaOf(v.Tenant)
	used["network"] = int(q.Used[spec.QuotaNetworks])
	for name, limit := range limitsOf(q) {
		details[name] = rest.Object{"limit": limit, "used": used[name], "reserved": 0}
	}
	return r.OK(rest.Object{"quota": details})
}
