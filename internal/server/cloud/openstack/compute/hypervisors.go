package compute

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

type hypervisorView func(*rest.Request, *cloud.Host) rest.Object

func addHypervisorRoutes(s *rest.Service) {
	const path = "GET /v2.1/os-hypervisors"
	s.Handle(path, forAdmins(listHypervisors(briefHypervisor)))
	s.Handle(path+"/detail", forAdmins(listHypervisors(detailedHypervisor)))
	s.Handle(path+"/statistics", between(1, 87, forAdmins(showStatistics)))
	s.Handle(path+"/{id}", forAdmins(showHypervisor))
	s.Handle(path+"/{id}/search", between(1, 52, forAdmins(searchHypervisors(false))))
	s.Handle(path+"/{id}/servers", between(1, 52, forAdmins(searchHypervisors(true))))
	s.Handle(path+"/{id}/uptime", between(1, 87, forAdmins(func(r *rest.Request) error {
		_, err := hypervisorOfPath(r)
		return cmp.Or[error](err, cloud.Errorf(cloud.NotImplemented, "libvirt doesn't tell a host's uptime."))
	})))
}

func hypervisorID(r *rest.Request, h *cloud.Host) string {
	return r.View.DeriveID("hypervisor " + h.Name)
}

func briefHypervisor(r *rest.Request, h *cloud.Host) rest.Object {
	s := serviceOf(r.View, h)
	return rest.Object{
		"id": idByVersion(r, hypervisorID(r, h)), "hypervisor_hostname": h.Name,
		"state": s.state(), "status": s.status(),
	}
}

func detailedHypervisor(r *rest.Request, h *cloud.Host) rest.Object {
	o, s := briefHypervisor(r, h), serviceOf(r.View, h)
	o["service"] = rest.Object{"id": idByVersion(r, s.id), "host": h.Name, "disabled_reason": rest.OrNull(s.reason)}
	o["hypervisor_type"], o["host_ip"] = cmp.Or(h.Capability("hypervisor_type"), "QEMU"), hostIP(h)
	o["hypervisor_version"], _ = strconv.Atoi(h.Capability("hypervisor_version"))
	if r.Version >= 88 {
		o["uptime"] = nil
		return o
	}
	maps.Copy(o, resourcesOf(h.Size, h.Used))
	cpu := rest.Object{
		"arch": h.Inventory.Arch, "model": h.Capability("cpu_model"), "vendor": h.Capability("cpu_vendor"),
		"features": []string{}, "topology": rest.Object{},
	}
	o["cpu_info"] = cpu
	if r.Version < 28 {
		text, _ := json.Marshal(cpu) // can't fail for strings
		o["cpu_info"] = string(text)
	}
	return o
}

// hostIP returns the address of a host if its block has one, or else nil. Names are not looked up.
func hostIP(h *cloud.Host) any {
	candidates := []string{h.InboundAddress}
	if u, err := url.Parse(h.URI); err == nil {
		candidates = []string{u.Hostname(), h.InboundAddress}
	}
	for _, text := range candidates {
		if ip, err := netip.ParseAddr(text); err == nil {
			return ip
		}
	}
	return nil
}

func resourcesOf(size, used state.Usage) rest.Object {
	disk, diskUsed := size.DiskMiB>>10, wholeGiB(used.DiskMiB)
	return rest.Object{
		"vcpus": size.VCPUs, "vcpus_used": used.VCPUs,
		"memory_mb": size.MemoryMiB, "memory_mb_used": used.MemoryMiB, "free_ram_mb": size.MemoryMiB - used.MemoryMiB,
		"local_gb": disk, "local_gb_used": diskUsed, "free_disk_gb": disk - diskUsed,
		"disk_available_least": disk - diskUsed, "running_vms": used.Instances, "current_workload": used.IOOps,
	}
}

// addResidents lists the servers of a host. Before microversion 2.75 an empty list is left out.
func addResidents(r *rest.Request, h *cloud.Host, o rest.Object) rest.Object {
	servers := []rest.Object{}
	for _, a := range r.View.State.Residents(h.Address) {
		if in, ok := r.View.State.Instances.Get(string(a)); ok && in.Host == h.Address {
			servers = append(servers, rest.Object{"uuid": r.View.IDOf(a), "name": in.Domain})
		}
	}
	if len(servers) > 0 || r.Version >= 75 {
		o["servers"] = servers
	}
	return o
}

// hostsMatching returns the hosts whose names contain a text.
func hostsMatching(r *rest.Request, text string) ([]*cloud.Host, error) {
	all := slices.DeleteFunc(r.View.Hosts(), func(h *cloud.Host) bool { return !strings.Contains(h.Name, text) })
	if len(all) == 0 && text != "" {
		return nil, cloud.Errorf(cloud.NotFound, "No hypervisor matching '%.80s' could be found.", text)
	}
	return all, nil
}

func listHypervisors(view hypervisorView) rest.Handler {
	return func(r *rest.Request) error {
		pattern := ""
		if r.Version >= 53 {
			pattern = r.URL.Query().Get("hypervisor_hostname_pattern")
		}
		all, err := hostsMatching(r, pattern)
		if err != nil {
			return err
		}
		show := func(h *cloud.Host) rest.Object { return withServersIfAsked(r, h, view(r, h)) }
		if r.Version < 33 {
			return r.OK(rest.Object{"hypervisors": rest.Map(all, show)})
		}
		id := func(h *cloud.Host) string { return fmt.Sprint(idByVersion(r, hypervisorID(r, h))) }
		return rest.List(r, "hypervisors", all, id, show)
	}
}

func withServersIfAsked(r *rest.Request, h *cloud.Host, o rest.Object) rest.Object {
	if r.Version >= 53 && r.Flag("with_servers") {
		return addResidents(r, h, o)
	}
	return o
}

func searchHypervisors(withServers bool) rest.Handler {
	return func(r *rest.Request) error {
		all, err := hostsMatching(r, r.PathValue("id"))
		if err != nil {
			return err
		}
		return r.OK(rest.Object{"hypervisors": rest.Map(all, func(h *cloud.Host) rest.Object {
			if withServers {
				return addResidents(r, h, briefHypervisor(r, h))
			}
			return briefHypervisor(r, h)
		})})
	}
}

func hypervisorOfPath(r *rest.Request) (*cloud.Host, error) {
	for _, h := range r.View.Hosts() {
		if isIDOfPath(r, hypervisorID(r, h)) {
			return h, nil
		}
	}
	return nil, unknownID(r, "Hypervisor")
}

func showHypervisor(r *rest.Request) error {
	h, err := hypervisorOfPath(r)
	if err != nil {
		return err
	}
	return r.OK(rest.Object{"hypervisor": withServersIfAsked(r, h, detailedHypervisor(r, h))})
}

// showStatistics adds up the hosts that are enabled. Like Nova it counts shared storage once for each.
func showStatistics(r *rest.Request) error {
	var size, used state.Usage
	count := 0
	for _, h := range r.View.Hosts() {
		if !h.Disabled {
			size, used, count = size.Plus(h.Size), used.Plus(h.Used), count+1
		}
	}
	o := resourcesOf(size, used)
	o["count"] = count
	return r.OK(rest.Object{"hypervisor_statistics": o})
}
