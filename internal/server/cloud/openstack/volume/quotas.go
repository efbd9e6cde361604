package volume

import (
	"cmp"
	"encoding/json"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
	"github.com/novaplan/novaplan/spec"
)

func addQuotaRoutes(s *rest.Service) {
	const path = " /v3/os-quota-sets/{project}"
	s.Handle("GET /v3/limits", showLimits)
	s.Handle("GET"+path, inProject(showQuota))
	s.Handle("GET"+path+"/defaults", func(r *rest.Request) error { return replyWithQuota(r, r.View.DefaultQuota()) })
	s.Handle("PUT"+path, inProject(updateQuota))
	s.Handle("DELETE"+path, inProject(func(r *rest.Request, tenant string) error {
		err := r.View.ResetQuota(r.Context(), tenant, spec.QuotaVolumes, spec.QuotaDisk, spec.QuotaSnapshots)
		if err != nil {
			return err
		}
		return r.OK(nil)
	}))
}

// inProject looks up the project of a request's path.
func inProject(h func(r *rest.Request, tenant string) error) rest.Handler {
	return func(r *rest.Request) error {
		tenant, err := r.View.TenantByID(r.PathValue("project"))
		if err != nil {
			return cmp.Or(r.View.RequireAdmin("use the quota of another project"), err)
		}
		return h(r, tenant)
	}
}

// allowance is the limit of a resource, and how much of it is used.
type allowance struct{ limit, used int64 }

// allowances returns a quota in Cinder's terms. Its gigabytes are the stack's disk, which the servers' disks use too.
func allowances(q cloud.Quota) map[string]allowance {
	gigabytes := allowance{q.Limit(spec.QuotaDisk) >> 10, (q.Used[spec.QuotaDisk] + 1023) >> 10} // -1 stays -1
	return map[string]allowance{
		"volumes": {q.Limit(spec.QuotaVolumes), q.Used[spec.QuotaVolumes]}, "gigabytes": gigabytes,
		"snapshots": {q.Limit(spec.QuotaSnapshots), q.Used[spec.QuotaSnapshots]},
		"backups":   {}, "backup_gigabytes": {}, "groups": {},
		"per_volume_gigabytes": {limit: cloud.MaxVolumeGiB},
	}
}

func showQuota(r *rest.Request, tenant string) error {
	return replyWithQuota(r, r.View.QuotaOf(tenant))
}

func replyWithQuota(r *rest.Request, q cloud.Quota) error {
	o := rest.Object{"id": r.PathValue("project")}
	for name, a := range allowances(q) {
		o[name] = a.limit
		if r.Flag("usage") {
			o[name] = rest.Object{"limit": a.limit, "in_use": a.used, "reserved": 0}
		}
	}
	return r.OK(rest.Object{"quota_set": o})
}

func updateQuota(r *rest.Request, tenant string) error {
	var body struct {
		Set map[string]json.RawMessage `json:"quota_set"`
	}
	if err := r.Decode(&body); err != nil {
		return err
	}
	delete(body.Set, "tenant_id") // The path says it.
	delete(body.Set, "force")
	limits, now := map[spec.Resource]int64{}, allowances(r.View.QuotaOf(tenant))
	for name, text := range body.Set {
		var n rest.Int
		err := rest.Unmarshal(text, &n)
		switch has, known := now[name]; {
		case err != nil:
			return err
		case known && has.limit == int64(n):
		case name == "volumes", name == "snapshots":
			limits[spec.Resource(name)] = int64(n)
		case name == "gigabytes":
			limits[spec.QuotaDisk] = max(int64(n)<<10, min(int64(n), 0))
		default:
			return cloud.Errorf(cloud.Invalid,
				"The quota %.40q can't be set, only volumes, snapshots and gigabytes.", name)
		}
	}
	// Unlike Nova, Cinder accepts a limit below what is in use.
	if err := r.View.SetQuota(r.Context(), tenant, limits, true); err != nil {
		return err
	}
	return showQuota(r, tenant)
}

func showLimits(r *rest.Request) error {
	tenant := r.View.Tenant
	if other, err := r.View.TenantByID(r.URL.Query().Get("project_id")); err == nil {
		tenant = other
	}
	q := allowances(r.View.QuotaOf(tenant))
	return r.OK(rest.Object{"limits": rest.Object{"rate": []string{}, "absolute": rest.Object{
		"maxTotalVolumes": q["volumes"].limit, "totalVolumesUsed": q["volumes"].used,
		"maxTotalVolumeGigabytes": q["gigabytes"].limit, "totalGigabytesUsed": q["gigabytes"].used,
		"maxTotalSnapshots": q["snapshots"].limit, "totalSnapshotsUsed": q["snapshots"].used,
		"maxTotalBackups": 0, "totalBackupsUsed": 0,
		"maxTotalBackupGigabytes": 0, "totalBackupGigabytesUsed": 0,
	}}})
}
