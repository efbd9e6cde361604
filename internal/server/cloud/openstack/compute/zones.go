package compute

import (
	"maps"
	"slices"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
	"github.com/novaplan/novaplan/spec"
)

func addZoneRoutes(s *rest.Service) {
	s.Handle("GET /v2.1/os-availability-zone", listZones)
	s.Handle("GET /v2.1/os-availability-zone/detail", forAdmins(listZonesWithHosts))
}

// forAdmins keeps a route from the credentials of one stack.
func forAdmins(h rest.Handler) rest.Handler {
	return func(r *rest.Request) error {
		if err := r.View.RequireAdmin("use this resource"); err != nil {
			return err
		}
		return h(r)
	}
}

// listZones lists the zones that have hosts and that the project may use. One is available if any host is enabled.
func listZones(r *rest.Request) error {
	usable, available := map[string]bool{cloud.DefaultZone: true}, map[string]bool{}
	for _, z := range r.View.Zones() {
		usable[z.Name] = true
	}
	for _, h := range r.View.Hosts() {
		if usable[h.ZoneName] {
			available[h.ZoneName] = available[h.ZoneName] || !h.Disabled
		}
	}
	return replyZones(r, available, nil)
}

func listZonesWithHosts(r *rest.Request) error {
	available, hosts := map[string]bool{}, map[string]map[string]rest.Object{}
	for _, s := range servicesOf(r.View) {
		available[s.zone] = available[s.zone] || !s.disabled
		if hosts[s.zone] == nil {
			hosts[s.zone] = map[string]rest.Object{}
		}
		if hosts[s.zone][s.host] == nil {
			hosts[s.zone][s.host] = rest.Object{}
		}
		hosts[s.zone][s.host][s.binary] = rest.Object{
			"available": s.up, "active": !s.disabled, "updated_at": rest.MicroTime(s.seen),
		}
	}
	return replyZones(r, available, hosts)
}

func replyZones(r *rest.Request, available map[string]bool, hosts map[string]map[string]rest.Object) error {
	zones := rest.Map(slices.Sorted(maps.Keys(available)), func(name string) rest.Object {
		return rest.Object{
			"zoneName": name, "zoneState": rest.Object{"available": available[name]}, "hosts": hosts[name],
		}
	})
	return r.OK(rest.Object{"availabilityZoneInfo": zones})
}

func hasHostInZone(r *rest.Request, zone string) bool {
	return slices.ContainsFunc(r.View.Spec().Hosts, func(h spec.Host) bool { return r.View.ZoneOf(&h) == zone })
}
