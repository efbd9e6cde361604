package compute

import (
	"cmp"
	"net/http"
	"net/netip"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

func addServerRoutes(s *rest.Service) {
	s.Handle("GET /v2.1/servers", listServers(showBriefly))
	s.Handle("GET /v2.1/servers/detail", listServers(showServer))
	s.Handle("POST /v2.1/servers", createServer)
	s.Handle("POST /v2.1/os-volumes_boot", createServer) // Older clients boot from volumes here.
	s.Handle("GET /v2.1/servers/{id}", withServer(func(r *rest.Request, s *cloud.Server) error {
		return r.OK(rest.Object{"server": showOneServer(r, s)})
	}))
	s.Handle("PUT /v2.1/servers/{id}", withServer(updateServer))
	s.Handle("DELETE /v2.1/servers/{id}", withServer(deleteServer))
	s.Handle("POST /v2.1/servers/{id}/action", serveAction)
	s.Handle("GET /v2.1/servers/{id}/ips", withServer(func(r *rest.Request, s *cloud.Server) error {
		return r.OK(rest.Object{"addresses": showPlainAddresses(r, s)})
	}))
	s.Handle("GET /v2.1/servers/{id}/ips/{network}", withServer(showNetworkAddresses))
	s.Handle("POST /v2.1/servers/{id}/remote-consoles", since(6, withServer(createRemoteConsole)))
	s.Handle("GET /v2.1/servers/{id}/os-server-password", withServer(showPassword))
	s.Handle("DELETE /v2.1/servers/{id}/os-server-password", withServer(clearPassword))
	s.Handle("GET /v2.1/servers/{id}/diagnostics", withServer(showDiagnostics))
	s.Handle("GET /v2.1/servers/{id}/topology", since(78, withServer(showTopology)))
	addMetadataRoutes(s)
	addTagRoutes(s)
	addServerMigrationRoutes(s)
	addInstanceActionRoutes(s)
}

// serverHandler answers a request about the server that the path names.
type serverHandler func(*rest.Request, *cloud.Server) error

// withServer looks the server up first. Clients find a name by trying it as an id, and need the 404.
func withServer(h serverHandler) rest.Handler {
	return func(r *rest.Request) error {
		s, err := r.View.Server(r.PathValue("id"))
		if err != nil {
			return err
		}
		return h(r, s)
	}
}

func listServers(show func(*rest.Request, *cloud.Server) rest.Object) rest.Handler {
	return func(r *rest.Request) error {
		all, err := selectServers(r)
		if err != nil {
			return err
		}
		return rest.List(r, "servers", all, func(s *cloud.Server) string { return s.ID },
			func(s *cloud.Server) rest.Object { return show(r, s) })
	}
}

func showNetworkAddresses(r *rest.Request, s *cloud.Server) error {
	network := r.PathValue("network")
	addresses, ok := showPlainAddresses(r, s)[network]
	if !ok {
		return cloud.Errorf(cloud.NotFound, "Instance is not a member of specified network")
	}
	return r.OK(rest.Object{network: addresses})
}

// serverLabels are the fields that only describe a server. Create, update and rebuild take them all.
type serverLabels struct {
	Name        *string       `json:"name"`
	Description rest.Optional `json:"description"`
	Hostname    *string       `json:"hostname"`
	AccessIPv4  *string       `json:"accessIPv4"`
	AccessIPv6  *string       `json:"accessIPv6"`
	DiskConfig  *string       `json:"OS-DCF:diskConfig"`
}

// The attributes of a server's object that only Nova's clients read.
const (
	attrAccessIPv4 = "access_ip_v4"
	attrAccessIPv6 = "access_ip_v6"
	attrDiskConfig = "disk_config"
	attrTags       = "tags" // separated by commas, which a tag can't have
)

// attributes checks the labels, and returns the attributes that they set or, if empty, remove.
func (l *serverLabels) attributes(r *rest.Request) (map[string]string, error) {
	err := cmp.Or(
		requireVersion(r, "description", 19, l.Description.Value != nil),
		requireVersion(r, "hostname", 90, l.Hostname != nil),
		normalizeIP("accessIPv4", l.AccessIPv4, netip.Addr.Is4),
		normalizeIP("accessIPv6", l.AccessIPv6, netip.Addr.Is6),
	)
	switch {
	case err != nil:
		return nil, err
	case l.Name != nil && checkServerName(*l.Name) != nil:
		return nil, checkServerName(*l.Name)
	case l.Hostname != nil && cloud.HostName(*l.Hostname) != strings.ToLower(*l.Hostname):
		return nil, invalidField("hostname", "it has letters, digits and hyphens, 63 at most")
	case l.DiskConfig != nil && *l.DiskConfig != "AUTO" && *l.DiskConfig != "MANUAL":
		return nil, invalidField("OS-DCF:diskConfig", "it is AUTO or MANUAL")
	}
	all := map[string]string{}
	for key, value := range map[string]*string{
		cloud.AttrDescription: l.Description.Value, attrDiskConfig: l.DiskConfig,
		attrAccessIPv4: l.AccessIPv4, attrAccessIPv6: l.AccessIPv6,
	} {
		if value == nil {
			continue
		}
		all[key] = *value
		if utf8.RuneCountInString(*value) > cloud.MaxText {
			return nil, invalidField(key, "it has 255 characters at most")
		}
	}
	return all, nil
}

// normalizeIP checks an address and rewrites it in its shortest form. text may be nil, or empty to remove the address.
func normalizeIP(field string, text *string, isOfFamily func(netip.Addr) bool) error {
	if text == nil || *text == "" {
		return nil
	}
	ip, err := netip.ParseAddr(*text)
	if err != nil || !isOfFamily(ip) || ip.Zone() != "" {
		return invalidField(field, "it is an IP address of that version")
	}
	*text = ip.String()
	return nil
}

func checkServerName(name string) error {
	if name == "" || utf8.RuneCountInString(name) > cloud.MaxText || name != strings.TrimSpace(name) ||
		strings.ContainsFunc(name, unicode.IsControl) {
		return invalidField("name", "it has 1 to 255 printable characters, and no space at either end")
	}
	return nil
}

func invalidField(field, rule string) error {
	return cloud.Errorf(cloud.Invalid, "Invalid input for field/attribute %s: %s.", field, rule)
}

// requireVersion refuses a field that is set although the request's microversion doesn't have it yet.
func requireVersion(r *rest.Request, field string, minor int, isSet bool) error {
	if isSet && r.Version < minor {
		return cloud.Errorf(cloud.Invalid,
			"Additional properties are not allowed ('%s' was unexpected): it needs microversion %s.",
			field, versionText(minor))
	}
	return nil
}

func updateServer(r *rest.Request, s *cloud.Server) error {
	var body struct {
		Server *serverLabels `json:"server"`
	}
	if err := r.Decode(&body); err != nil || body.Server == nil {
		return cmp.Or(err, rest.Required("server"))
	}
	attributes, err := body.Server.attributes(r)
	if err != nil {
		return err
	}
	if err := r.View.Update(r.Context(), s.ID, "", func(_ *cloud.Server, p *state.Put) error {
		p.Name = *cmp.Or(body.Server.Name, &p.Name)
		if body.Server.Hostname != nil {
			p.Block.Instance.Name = cloud.HostName(*body.Server.Hostname)
		}
		for key, value := range attributes {
			cloud.SetAttribute(p, key, value)
		}
		return nil
	}); err != nil {
		return err
	}
	if s, err = r.View.Server(s.ID); err != nil {
		return err
	}
	return r.OK(rest.Object{"server": showEditedServer(r, s)})
}

func deleteServer(r *rest.Request, s *cloud.Server) error {
	if err := r.View.Delete(r.Context(), s.ID); err != nil {
		return err
	}
	return r.Reply(http.StatusNoContent, nil)
}
