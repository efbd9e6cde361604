package compute

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

// addHostRoutes adds os-hosts, which os-services and os-hypervisors have replaced.
func addHostRoutes(s *rest.Service) {
	const path = " /v2.1/os-hosts"
	for pattern, h := range map[string]rest.Handler{
		"GET" + path: listHosts, "GET" + path + "/{name}": showHost, "PUT" + path + "/{name}": updateHost,
		"GET" + path + "/{name}/startup": refusePower, "GET" + path + "/{name}/shutdown": refusePower,
		"GET" + path + "/{name}/reboot": refusePower,
	} {
		s.Handle(pattern, between(1, 42, forAdmins(h)))
	}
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

// updateHost enables or disables a host's compute service.
func updateHost(r *rest.Request) error {
	var body struct {
		Status      string `json:"status"`
		Maintenance string `json:"maintenance_mode"`
	}
	if err := r.Decode(&body); err != nil {
		return err
	}
	status, mode := strings.ToLower(body.Status), strings.ToLower(body.Maintenance)
	known := []string{"", "enable", "disable"}
	if status+mode == "" || !slices.Contains(known, status) || !slices.Contains(known, mode) {
		return invalidField("status or maintenance_mode", "one is required, and each is enable or disable")
	}
	host, err := r.View.HostNamed(r.PathValue("name"))
	if err != nil {
		return err
	}
	if mode != "" {
		return cloud.Errorf(cloud.NotImplemented, "A host is drained by its mode, in the folder that has the hosts.")
	}
	if err := r.View.SetHostEnabled(r.Context(), host.Name, status == "enable", ""); err != nil {
		return err
	}
	return r.OK(rest.Object{"host": host.Name, "status": status + "d"})
}

// refusePower answers a request to switch a host, which Nova can't do with libvirt either.
func refusePower(r *rest.Request) error {
	_, err := r.View.HostNamed(r.PathValue("name"))
	return cmp.Or[error](err, cloud.Errorf(cloud.NotImplemented, "Hosts are not switched from here."))
}
