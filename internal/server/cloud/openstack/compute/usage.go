package compute

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

func addUsageRoutes(s *rest.Service) {
	s.Handle("GET /v2.1/os-simple-tenant-usage", forAdmins(func(r *rest.Request) error {
		return replyUsage(r, "tenant_usages", func(string) bool { return true })
	}))
	s.Handle("GET /v2.1/os-simple-tenant-usage/{project}", withProject(func(r *rest.Request, tenant string) error {
		return replyUsage(r, "tenant_usage", func(other string) bool { return other == tenant })
	}))
}

// lifetime is a server from its creation to its end.
type lifetime struct {
	*state.Instance
	id, name, vmState string
	ended             time.Time // zero if it still exists
}

// period is the time that a request for usage is about.
type period struct{ start, stop time.Time }

func periodOf(r *rest.Request) (p period, err error) {
	now := time.Now()
	p = period{now, now}
	for name, t := range map[string]*time.Time{"start": &p.start, "end": &p.stop} {
		if text := r.URL.Query().Get(name); text != "" {
			*t, err = rest.ParseTime(name, text)
			if err != nil {
				return p, err
			}
		}
	}
	if p.start.After(p.stop) {
		return p, cloud.Errorf(cloud.Invalid, "Invalid start time. The start time cannot occur after the end time.")
	}
	if p.stop.After(now) {
		p.stop = now
	}
	return p, nil
}

// hoursOf returns how long a server existed within the period.
func (p period) hoursOf(l lifetime) float64 {
	from := slices.MaxFunc([]time.Time{p.start, l.CreatedAt}, time.Time.Compare)
	to := slices.MinFunc([]time.Time{p.stop, cmp.Or(l.ended, p.stop)}, time.Time.Compare)
	return max(0, to.Sub(from).Hours())
}

// lifetimesOf returns the servers that existed in a period, in order of id. The record knows a deleted one for as long
// as its disks are in the trash.
func lifetimesOf(v *cloud.View, p period, of func(tenant string) bool) []lifetime {
	byUUID := map[string]lifetime{}
	for _, t := range v.State.Trash.All() {
		if t.Was != nil && t.ID == t.UUID && of(t.Instance.Tenant()) {
			byUUID[t.UUID] = lifetime{t.Was, t.UUID, t.Was.Name, "terminated", t.At}
		}
	}
	for _, s := range v.AllServers() {
		if s.Have != nil && of(s.Address.Tenant()) {
			byUUID[s.Have.UUID] = lifetime{Instance: s.Have, id: s.ID, name: s.Name, vmState: s.VMState()}
		}
	}
	all := slices.SortedFunc(maps.Values(byUUID), func(a, b lifetime) int { return cmp.Compare(a.id, b.id) })
	return slices.DeleteFunc(all, func(l lifetime) bool {
		return l.CreatedAt.After(p.stop) || !l.ended.IsZero() && l.ended.Before(p.start)
	})
}

func replyUsage(r *rest.Request, key string, of func(tenant string) bool) error {
	p, err := periodOf(r)
	if err != nil {
		return err
	}
	all, body := lifetimesOf(r.View, p, of), rest.Object{}
	if r.Version >= 40 {
		var next string
		if all, next, err = rest.Page(r, all, func(l lifetime) string { return l.id }); err != nil {
			return err
		} else if next != "" {
			body[key+"_links"] = []rest.Object{{"rel": "next", "href": r.Exchange.BaseURL() + r.URL.Path + "?" + next}}
		}
	}
	byTenant := map[string][]lifetime{}
	for _, l := range all {
		byTenant[l.Address.Tenant()] = append(byTenant[l.Address.Tenant()], l)
	}
	single := key == "tenant_usage"
	usages := rest.Map(slices.Sorted(maps.Keys(byTenant)), func(tenant string) rest.Object {
		return tenantUsage(r.View, p, byTenant[tenant], single || r.Flag("detailed"))
	})
	body[key] = usages
	if single {
		body[key] = append(usages, rest.Object{})[0]
	}
	return r.OK(body)
}

// tenantUsage adds up the servers of one project, each at the size that it had last.
func tenantUsage(v *cloud.View, p period, all []lifetime, detailed bool) rest.Object {
	var hours, vcpus, memory, disk float64
	var servers []rest.Object
	project := v.ProjectID(all[0].Address.Tenant())
	for _, l := range all {
		h, gib := p.hoursOf(l), wholeGiB(l.Size.DiskMiB+l.Size.EphemeralMiB)
		hours, vcpus = hours+h, vcpus+h*float64(l.Size.VCPUs)
		memory, disk = memory+h*float64(l.Size.MemoryMiB), disk+h*float64(gib)
		if !detailed {
			continue
		}
		flavor := l.Flavor.Label()
		if f := v.State.Desired.Index.Flavors[l.Flavor]; f != nil {
			flavor = f.Name
		}
		servers = append(servers, rest.Object{
			"instance_id": l.id, "name": l.name, "tenant_id": project, "flavor": flavor, "state": l.vmState, "hours": h,
			"vcpus": l.Size.VCPUs, "memory_mb": l.Size.MemoryMiB, "local_gb": gib,
			"started_at": rest.MicroTime(l.CreatedAt), "ended_at": rest.MicroTime(l.ended),
			"uptime": int64(cmp.Or(l.ended, time.Now()).Sub(l.CreatedAt).Seconds()),
		})
	}
	o := rest.Object{
		"tenant_id": project, "start": rest.MicroTime(p.start), "stop": rest.MicroTime(p.stop), "total_hours": hours,
		"total_vcpus_usage": vcpus, "total_memory_mb_usage": memory, "total_local_gb_usage": disk,
	}
	if detailed {
		o["server_usages"] = servers
	}
	return o
}
