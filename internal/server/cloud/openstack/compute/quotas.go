package compute

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
	"github.com/novaplan/novaplan/spec"
)

// quotaKey is one field of a quota set.
type quotaKey struct {
	resource    spec.Resource // "" for the network's, which Nova too accepts and never limits
	last        int           // the last microversion that has it
	limit, used string        // its fields in /limits
}

// quotaKeys are by their names in a quota set. No files are injected into guests, so any limit on them holds.
var quotaKeys = map[string]quotaKey{
	"instances":            {spec.QuotaInstances, maxVersion, "maxTotalInstances", "totalInstancesUsed"},
	"cores":                {spec.QuotaVCPUs, maxVersion, "maxTotalCores", "totalCoresUsed"},
	"ram":                  {spec.QuotaRAM, maxVersion, "maxTotalRAMSize", "totalRAMUsed"},
	"key_pairs":            {state.QuotaKeypairs, maxVersion, "maxTotalKeypairs", ""},
	"server_groups":        {state.QuotaGroups, maxVersion, "maxServerGroups", "totalServerGroupsUsed"},
	"server_group_members": {state.QuotaGroupMembers, maxVersion, "maxServerGroupMembers", ""},
	"metadata_items":       {state.QuotaMetadata, maxVersion, "maxServerMeta", ""},

	"injected_files":              {"injected_files", 56, "maxPersonality", ""},
	"injected_file_content_bytes": {"injected_file_content_bytes", 56, "maxPersonalitySize", ""},
	"injected_file_path_bytes":    {"injected_file_path_bytes", 56, "", ""},

	"fixed_ips":            {"", 35, "", ""},
	"floating_ips":         {"", 35, "maxTotalFloatingIps", "totalFloatingIpsUsed"},
	"security_groups":      {"", 35, "maxSecurityGroups", "totalSecurityGroupsUsed"},
	"security_group_rules": {"", 35, "maxSecurityGroupRules", ""},
}

func addQuotaRoutes(s *rest.Service) {
	const path = " /v2.1/os-quota-sets/{project}"
	s.Handle("GET"+path, withProject(func(r *rest.Request, tenant string) error {
		return r.OK(rest.Object{"quota_set": quotaSet(r, r.PathValue("project"), r.View.QuotaOf(tenant))})
	}))
	s.Handle("GET"+path+"/defaults", func(r *rest.Request) error {
		return r.OK(rest.Object{"quota_set": quotaSet(r, r.PathValue("project"), r.View.DefaultQuota())})
	})
	s.Handle("GET"+path+"/detail", withProject(showQuotaDetail))
	s.Handle("PUT"+path, forAdmins(withProject(updateQuota)))
	s.Handle("DELETE"+path, forAdmins(withProject(func(r *rest.Request, tenant string) error {
		if err := cmp.Or(refuseUserQuota(r), r.View.RequireOperator()); err != nil {
			return err
		}
		if err := r.View.ResetQuota(r.Context(), tenant); err != nil {
			return err
		}
		return r.Reply(http.StatusAccepted, nil)
	})))
	s.Handle("GET /v2.1/os-quota-class-sets/{class}", func(r *rest.Request) error {
		o := quotaClass(r)
		o["id"] = r.PathValue("class")
		return r.OK(rest.Object{"quota_class_set": o})
	})
	s.Handle("PUT /v2.1/os-quota-class-sets/{class}", forAdmins(updateQuotaClass))
	s.Handle("GET /v2.1/limits", showLimits)
}

// tenantOf returns the tenant of a project's id. Only admins may name another than their own.
func tenantOf(r *rest.Request, project string) (string, error) {
	if project == r.View.ProjectID(r.View.Tenant) {
		return r.View.Tenant, nil
	}
	if err := r.View.RequireAdmin("ask about another project"); err != nil {
		return "", err
	}
	tenant, err := r.View.TenantByID(project)
	if err != nil {
		return "", cloud.Errorf(cloud.Invalid, "Project ID %.80s is not a valid project.", project)
	}
	return tenant, nil
}

func withProject(h func(r *rest.Request, tenant string) error) rest.Handler {
	return func(r *rest.Request) error {
		tenant, err := tenantOf(r, r.PathValue("project"))
		if err != nil {
			return err
		}
		return h(r, tenant)
	}
}

func quotaSet(r *rest.Request, id string, q cloud.Quota) rest.Object {
	o := rest.Object{"id": id}
	for name, key := range quotaKeys {
		if r.Version <= key.last {
			o[name] = q.Limit(key.resource)
		}
	}
	return o
}

func showQuotaDetail(r *rest.Request, tenant string) error {
	q, o := r.View.QuotaOf(tenant), rest.Object{"id": r.PathValue("project")}
	for name, key := range quotaKeys {
		if r.Version <= key.last {
			o[name] = rest.Object{"limit": q.Limit(key.resource), "in_use": q.Used[key.resource], "reserved": 0}
		}
	}
	return r.OK(rest.Object{"quota_set": o})
}

func refuseUserQuota(r *rest.Request) error {
	if r.URL.Query().Get("user_id") != "" {
		return cloud.Errorf(cloud.NotImplemented, "Quotas are of projects here, not of users.")
	}
	return nil
}

func updateQuota(r *rest.Request, tenant string) error {
	var body struct {
		Set map[string]json.RawMessage `json:"quota_set"`
	}
	if err := cmp.Or(refuseUserQuota(r), r.Decode(&body)); err != nil {
		return err
	}
	if body.Set == nil {
		return rest.Required("quota_set")
	}
	var force rest.Bool
	if given := body.Set["force"]; given != nil {
		if err := rest.Unmarshal(given, &force); err != nil {
			return err
		}
	}
	delete(body.Set, "force")
	limits, err := readLimits(body.Set, func(key quotaKey) bool { return r.Version <= key.last })
	if err != nil {
		return err
	}
	if err := r.View.SetQuota(r.Context(), tenant, limits, bool(force)); err != nil {
		return err
	}
	o := quotaSet(r, "", r.View.QuotaOf(tenant))
	delete(o, "id")
	return r.OK(rest.Object{"quota_set": o})
}

// readLimits returns the limits of a request. has tells which keys its microversion knows.
func readLimits(set map[string]json.RawMessage, has func(quotaKey) bool) (map[spec.Resource]int64, error) {
	limits := map[spec.Resource]int64{}
	for _, name := range slices.Sorted(maps.Keys(set)) {
		var limit *rest.Int
		switch key, known := quotaKeys[name]; {
		case !known || !has(key):
			return nil, cloud.Errorf(cloud.Invalid,
				"Additional properties are not allowed (%.80q was unexpected).", name)
		case json.Unmarshal(set[name], &limit) != nil || limit == nil || *limit < cloud.Unlimited:
			return nil, invalidField(name, "it is an integer of 32 bits, -1 or greater")
		case key.resource != "":
			limits[key.resource] = int64(*limit)
		}
	}
	return limits, nil
}

// classCleanup is the microversion in which quota classes lost the network's keys, and began to show server groups.
const classCleanup = 50

func (key quotaKey) isInClass(r *rest.Request) bool {
	return r.Version <= max(key.last, classCleanup-1)
}

func quotaClass(r *rest.Request) rest.Object {
	q, o := r.View.DefaultQuota(), rest.Object{}
	for name, key := range quotaKeys {
		if key.isInClass(r) && (r.Version >= classCleanup || !strings.HasPrefix(name, "server_group")) {
			o[name] = q.Limit(key.resource)
		}
	}
	return o
}

func updateQuotaClass(r *rest.Request) error {
	if r.PathValue("class") != "default" {
		return cloud.Errorf(cloud.NotImplemented, "Only the quota class default has an effect, as in Nova.")
	}
	var body struct {
		Set map[string]json.RawMessage `json:"quota_class_set"`
	}
	if err := r.Decode(&body); err != nil || body.Set == nil {
		return cmp.Or(err, rest.Required("quota_class_set"))
	}
	limits, err := readLimits(body.Set, func(key quotaKey) bool { return key.isInClass(r) })
	if err != nil {
		return err
	}
	if err := r.View.SetDefaultQuota(r.Context(), limits); err != nil {
		return err
	}
	return r.OK(rest.Object{"quota_class_set": quotaClass(r)})
}

func showLimits(r *rest.Request) error {
	tenant, err := tenantOf(r, cmp.Or(r.URL.Query().Get("tenant_id"), r.View.ProjectID(r.View.Tenant)))
	if err != nil {
		return err
	}
	q, absolute := r.View.QuotaOf(tenant), rest.Object{}
	for _, key := range quotaKeys {
		if r.Version <= key.last {
			absolute[key.limit], absolute[key.used] = q.Limit(key.resource), q.Used[key.resource]
		}
	}
	delete(absolute, "")
	if r.Version < 39 {
		absolute["maxImageMeta"] = q.Limit(state.QuotaMetadata)
	}
	return r.OK(rest.Object{"limits": rest.Object{"rate": []any{}, "absolute": absolute}})
}
