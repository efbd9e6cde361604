package volume

import (
	"cmp"

	"github.com/novaplan/novaplan/cloud"
	"github.com/novaplan/novaplan/cloud/openstack/rest"
	"github.com/novaplan/novaplan/spec"
)

func addQuotaRoutes(s *rest.Service) {
	const path = " /v3/os-quota-sets/{project}"
	s.Handle("GET /v3/limits", showLimits)
	s.Handle("GET"+path, showQuota)
	s.Handle("GET"+path+"/defaults", func(r *rest.Request) error {
		return replyWithQuota(r, quotaOf(nil, nil))
	})
	for _, method := range []string{"PUT", "DELETE"} {
		s.Handle(method+path, func(r *rest.Request) error {
			return cmp.Or[error](r.View.RequireAdmin("set quotas"), cloud.Errorf(cloud.Conflict,
				"Quotas belong to the folder that has the hosts: edit its quota block, and run `novaplan apply`."))
		})
	}
}

// allowance is the limit of a resource, or -1 for none, and how much of it is used.
type allowance struct{ limit, used int64 }

// quotaOf returns a quota in Cinder's terms. Its gigabytes are the stack's disk, which the servers' disks use too.
func quotaOf(q *spec.Quota, used map[spec.Resource]int64) map[string]allowance {
	of := func(resource spec.Resource, unit int64) allowance {
		a := allowance{-1, (used[resource] + unit - 1) / unit}
		if limit, ok := cmp.Or(q, &spec.Quota{}).Limits[resource]; ok {
			a.limit = limit / unit
		}
		return a
	}
	return map[string]allowance{
		"volumes": of(spec.QuotaVolumes, 1), "gigabytes": of(spec.QuotaDisk, 1024),
		"per_volume_gigabytes": {limit: cloud.MaxVolumeGiB},
		"snapshots":            {}, "backups": {}, "backup_gigabytes": {}, "groups": {},
	}
}

func quotaOfTenant(v *cloud.View, tenant string) map[string]allowance {
	return quotaOf(v.Spec().QuotaOf(v.ProjectOf(tenant)), v.State.QuotaUsage(nil)[tenant])
}

func showQuota(r *rest.Request) error {
	tenant, err := r.View.TenantByID(r.PathValue("project"))
	if err != nil {
		return cmp.Or(r.View.RequireAdmin("read the quota of another project"), err)
	}
	return replyWithQuota(r, quotaOfTenant(r.View, tenant))
}

func replyWithQuota(r *rest.Request, quota map[string]allowance) error {
	o := rest.Object{"id": r.PathValue("project")}
	for name, a := range quota {
		if o[name] = a.limit; r.Flag("usage") {
			o[name] = rest.Object{"limit": a.limit, "in_use": a.used, "reserved": 0}
		}
	}
	return r.OK(rest.Object{"quota_set": o})
}

func showLimits(r *rest.Request) error {
	tenant := r.View.Tenant
	if other, err := r.View.TenantByID(r.URL.Query().Get("project_id")); err == nil {
		tenant = other
	}
	q := quotaOfTenant(r.View, tenant)
	return r.OK(rest.Object{"limits": rest.Object{"rate": []string{}, "absolute": rest.Object{
		"maxTotalVolumes": q["volumes"].limit, "totalVolumesUsed": q["volumes"].used,
		"maxTotalVolumeGigabytes": q["gigabytes"].limit, "totalGigabytesUsed": q["gigabytes"].used,
		"maxTotalSnapshots": 0, "totalSnapshotsUsed": 0, "maxTotalBackups": 0, "totalBackupsUsed": 0,
		"maxTotalBackupGigabytes": 0, "totalBackupGigabytesUsed": 0,
	}}})
}
