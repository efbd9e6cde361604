package compute

import (
	"cmp"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

// addLegacyRoutes adds the resources that Nova has deprecated, and those that only its own services use.
func addLegacyRoutes(s *rest.Service) {
	s.Handle("GET /v2.1/os-hosts", between(1, 42, forAdmins(listHosts)))
	s.Handle("GET /v2.1/os-hosts/{name}", between(1, 42, forAdmins(showHost)))
	s.Handle("GET /v2.1/extensions", listExtensions)
	noPower := between(1, 42, forAdmins(func(*rest.Request) error {
		return cloud.Errorf(cloud.NotImplemented, "Hosts are not switched from here. To disable one, use os-services.")
	}))
	s.Handle("PUT /v2.1/os-hosts/{name}", noPower)
	s.Handle("GET /v2.1/os-hosts/{name}/{action}", noPower)
	s.Lacks("There are no floating IPs: guests are on the hosts' own networks.",
		"/v2.1/os-floating-ips", "/v2.1/os-floating-ip-pools", "/v2.1/os-floating-ips-bulk", "/v2.1/os-floating-ip-dns")
	s.Lacks("This proxy is not served: use /network/v2.0.", "/v2.1/os-networks", "/v2.1/os-tenant-networks",
		"/v2.1/os-fixed-ips")
	s.Lacks("This is for OpenStack's own services, which novaplan doesn't have.", "/v2.1/os-server-external-events",
		"/v2.1/os-assisted-volume-snapshots", "/v2.1/os-console-auth-tokens", "/v2.1/os-instance_usage_audit_log",
		"/v2.1/os-baremetal-nodes")
	s.Lacks("Nova has removed this resource.", "/v2.1/os-agents", "/v2.1/os-cells", "/v2.1/os-certificates",
		"/v2.1/os-cloudpipe", "/v2.1/os-fping", "/v2.1/os-security-group-default-rules")
}

func listHosts(r *rest.Request) error {
	all := slices.DeleteFunc(servicesOf(r.View), func(s novaService) bool {
		return s.disabled || cmp.Or(r.URL.Query().Get("zone"), s.zone) != s.zone
	})
	return r.OK(rest.Object{"hosts": rest.Map(all, func(s novaService) rest.Object {
		return rest.Object{"host_name": s.host, "service": s.binary[len("nova-"):], "zone": s.zone}
	})})
}

func showHost(r *rest.Request) error {
	block, err := r.View.HostNamed(r.PathValue("name"))
	if err != nil {
		return err
	}
	row := func(project string, u state.Usage) rest.Object {
		return rest.Object{"resource": rest.Object{
			"host": block.Name, "project": project,
			"cpu": u.VCPUs, "memory_mb": u.MemoryMiB, "disk_gb": wholeGiB(u.DiskMiB),
		}}
	}
	var ours state.Usage
	byProject := map[string]state.Usage{}
	for _, a := range r.View.State.Residents(block.Address) {
		if in, ok := r.View.State.Instances.Get(string(a)); ok {
			u := state.Usage{VCPUs: in.Size.VCPUs, MemoryMiB: in.Size.MemoryMiB, DiskMiB: in.Size.TotalDiskMiB()}
			project := r.View.ProjectID(a.Tenant())
			ours, byProject[project] = ours.Plus(u), byProject[project].Plus(u)
		}
	}
	h := r.View.HostOf(block)
	rows := []rest.Object{row("(total)", h.Size), row("(used_now)", h.Used), row("(used_max)", ours)}
	for _, project := range slices.Sorted(maps.Keys(byProject)) {
		rows = append(rows, row(project, byProject[project]))
	}
	return r.OK(rest.Object{"host": rows})
}

// extensions are the aliases of the supported extensions, for clients from before microversions.
var extensions = []string{
	"OS-EXT-AZ", "OS-EXT-SRV-ATTR", "OS-EXT-STS", "OS-FLV-EXT-DATA", "OS-SCH-HNT", "OS-SRV-USG", "os-aggregates",
	"os-availability-zone", "os-config-drive", "os-console-output", "os-flavor-access", "os-flavor-extra-specs",
	"os-flavor-manage", "os-hosts", "os-hypervisors", "os-instance-actions", "os-keypairs", "os-migrations",
	"os-multiple-create", "os-quota-sets", "os-rescue", "os-server-groups", "os-server-start-stop", "os-services",
	"os-shelve", "os-simple-tenant-usage", "os-used-limits", "os-user-data",
}

func listExtensions(r *rest.Request) error {
	return r.OK(rest.Object{"extensions": rest.Map(extensions, func(alias string) rest.Object {
		return rest.Object{
			"alias": alias, "name": alias, "description": "", "links": []any{}, "updated": "2014-12-03T00:00:00Z",
			"namespace": "http://docs.openstack.org/compute/ext/fake_xml",
		}
	})})
}
