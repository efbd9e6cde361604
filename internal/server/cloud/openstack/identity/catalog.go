package identity

import (
	"strings"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

// service is an entry of the catalog. A path that ends in a slash is followed by the project's id.
type service struct{ kind, name, path string }

var served = []service{
	{"identity", "keystone", "/identity"},
	{"compute", "nova", "/compute/v2.1"},
	{"image", "glance", "/image"},
	{"network", "neutron", "/network"},
	{"volumev3", "cinderv3", "/volume/v3/"},
	{"block-storage", "cinder", "/volume/v3/"},
}

// hexID returns an id in Keystone's form for something that has none in the record.
func hexID(v *cloud.View, text string) string { return strings.ReplaceAll(v.DeriveID(text), "-", "") }

func (s service) id(v *cloud.View) string { return hexID(v, "service "+s.kind) }

// endpoints returns the service's address for a view's project, once for each interface.
func (s service) endpoints(r *rest.Request, v *cloud.View) []rest.Object {
	url := r.Exchange.BaseURL() + s.path
	if strings.HasSuffix(url, "/") {
		url += v.ProjectID(v.Tenant)
	}
	return rest.Map([]string{"public", "internal", "admin"}, func(name string) rest.Object {
		return rest.Object{
			"id": hexID(v, "endpoint "+s.kind+" "+name), "interface": name,
			"region": region, "region_id": region, "url": url,
		}
	})
}

func catalog(r *rest.Request, v *cloud.View) []rest.Object {
	return rest.Map(served, func(s service) rest.Object {
		return rest.Object{"id": s.id(v), "type": s.kind, "name": s.name, "endpoints": s.endpoints(r, v)}
	})
}

func services(r *rest.Request) []rest.Object {
	return rest.Map(served, func(s service) rest.Object {
		return rest.Object{"id": s.id(r.View), "type": s.kind, "name": s.name, "enabled": true}
	})
}

func endpoints(r *rest.Request) (all []rest.Object) {
	for _, s := range served {
		for _, e := range s.endpoints(r, r.View) {
			e["service_id"], e["enabled"] = s.id(r.View), true
			all = append(all, e)
		}
	}
	return all
}
