package network

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

var ports = resource{name: "port", all: func(r *rest.Request) ([]rest.Object, error) {
	return showAll(r, portsNamed(r.View, r.URL.Query()["id"], r.URL.Query()["device_id"]), showPort)
}}

// portsNamed returns the ports with the ids, or else those of the servers, or else all.
func portsNamed(v *cloud.View, ids, servers []string) (all []*cloud.Port) {
	distinct := func(list []string) []string { return slices.Compact(slices.Sorted(slices.Values(list))) }
	switch {
	case ids != nil:
		for _, id := range distinct(ids) {
			if p, err := v.Port(id); err == nil {
				all = append(all, p)
			}
		}
	case servers != nil && !slices.Contains(servers, ""):
		for _, id := range distinct(servers) {
			if s, err := v.Server(id); err == nil {
				all = append(all, v.PortsOf(s)...)
			}
		}
	default:
		return slices.DeleteFunc(v.AllPorts(), func(p *cloud.Port) bool {
			return servers != nil && p.Server != nil && !slices.Contains(servers, p.Server.ID)
		})
	}
	return all
}

func addPortRoutes(s *rest.Service) {
	s.Handle("POST /v2.0/ports", create(ports, (*newPort).parse, (*cloud.View).CreatePorts))
	addTagRoutes(s, ports, func(v *cloud.View, ctx context.Context, id string, e cloud.LabelEdit) error {
		return v.UpdatePort(ctx, id, cloud.PortEdit{LabelEdit: e})
	})
	s.Handle("PUT /v2.0/ports/{id}", updatePort)
	s.Handle("DELETE /v2.0/ports/{id}", func(r *rest.Request) error {
		return deleted(r, r.View.DeletePort(r.Context(), r.PathValue("id")))
	})
}

func showPort(r *rest.Request, p *cloud.Port) rest.Object {
	v := r.View
	o := rest.Object{
		"id": p.ID, "name": p.Name, "description": p.Description, "network_id": v.IDOf(p.Network), "mac_address": p.MAC,
		"status": p.Status(), "admin_state_up": !p.Down, "device_id": "", "device_owner": "",
		"fixed_ips": v.FixedIPs(p), "tags": cloud.NeutronTags(p.Object),
		"security_groups": append([]string{}, p.SecurityGroups...), "port_security_enabled": !p.Open,
		"allowed_address_pairs": rest.Map(p.Allowed, func(ip string) rest.Object {
			return rest.Object{"ip_address": ip, "mac_address": p.MAC}
		}),
		"extra_dhcp_opts": []string{}, "binding:vnic_type": "normal",
	}
	zone, host := cloud.DefaultZone, ""
	if s := p.Server; s != nil {
		if s.Host != nil {
			zone, host = v.ZoneOf(s.Host), s.Host.Name
		}
		o["device_id"], o["device_owner"] = s.ID, "compute:"+zone
	}
	if v.IsAdmin() {
		o["binding:host_id"] = host
	}
	return standard(r, p.Tenant, p.Created, p.Updated, o)
}

// portFields are the fields shared by requests to create and to update a port.
type portFields struct {
	labelFields
	SecurityGroups []string      `json:"security_groups"`
	Up             *rest.Bool    `json:"admin_state_up"`
	PortSecurity   *rest.Bool    `json:"port_security_enabled"`
	Pairs          []addressPair `json:"allowed_address_pairs"`
	MAC            string        `json:"mac_address"`
	// These can only have their defaults.
	DHCPOptions []json.RawMessage          `json:"extra_dhcp_opts"`
	Profile     map[string]json.RawMessage `json:"binding:profile"`
	Type        string                     `json:"binding:vnic_type"`
	Device      string                     `json:"device_id"`
	DeviceOwner string                     `json:"device_owner"`
}

type addressPair struct {
	IP  string `json:"ip_address"`
	MAC string `json:"mac_address"`
}

func (f *portFields) edit() (e cloud.PortEdit, err error) {
	switch {
	case len(f.DHCPOptions)+len(f.Profile) > 0, cmp.Or(f.Type, "normal") != "normal":
		err = cloud.Errorf(cloud.NotImplemented,
			"A port has no DHCP options or binding profile, and its type is normal.")
	case f.Device+f.DeviceOwner != "":
		err = cloud.Errorf(cloud.NotImplemented, "A port gets its device when a server is made with it.")
	}
	e = cloud.PortEdit{
		LabelEdit: f.labels(), Up: (*bool)(f.Up), SecurityGroups: f.SecurityGroups,
		PortSecurity: (*bool)(f.PortSecurity), MAC: f.MAC,
	}
	if f.Pairs != nil {
		e.Allowed = []string{}
	}
	for _, pair := range f.Pairs {
		e.Allowed, e.PairMACs = append(e.Allowed, pair.IP), append(e.PairMACs, pair.MAC)
	}
	return e, err
}

type newPort struct {
	portFields
	owner
	Network  string `json:"network_id"`
	FixedIPs []struct {
		Subnet string `json:"subnet_id"`
		IP     string `json:"ip_address"`
	} `json:"fixed_ips"`
}

// ip returns the address that the port asks for, or "".
func (p *newPort) ip(v *cloud.View) (string, error) {
	n, err := v.Networks().Find("Network", p.Network)
	switch {
	case p.Network == "":
		return "", rest.Required("network_id")
	case err != nil || p.FixedIPs == nil || len(p.FixedIPs) == 0 && n.Block.CIDR == "":
		return "", err
	case len(p.FixedIPs) != 1:
		return "", cloud.Errorf(cloud.NotImplemented, "A port has exactly one IP address.")
	case p.FixedIPs[0].Subnet == "":
		return p.FixedIPs[0].IP, nil
	}
	switch s, err := v.Subnet(p.FixedIPs[0].Subnet); {
	case err != nil || s.Network.ID != n.ID:
		return "", cloud.Errorf(cloud.Invalid, "Subnet %.60s is not on network %s.", p.FixedIPs[0].Subnet, n.ID)
	case s.Version() == 6 && n.Block.IPv6CIDR != "":
		return "", cloud.Errorf(cloud.NotImplemented, "Beside IPv4, a port gets its IPv6 address with its server.")
	}
	return p.FixedIPs[0].IP, nil
}

func (p *newPort) parse(v *cloud.View) (cloud.NewPort, error) {
	edit, editErr := p.edit()
	ip, err := p.ip(v)
	return cloud.NewPort{PortEdit: edit, Network: p.Network, IP: ip}, cmp.Or(editErr, err)
}

func updatePort(r *rest.Request) error {
	var body struct {
		Port *struct {
			portFields
			FixedIPs json.RawMessage `json:"fixed_ips"`
		} `json:"port"`
	}
	if err := r.Decode(&body); err != nil || body.Port == nil {
		return cmp.Or(err, rest.Required("port"))
	}
	if body.Port.FixedIPs != nil {
		return cloud.Errorf(cloud.NotImplemented, "A port keeps the address that it was made with.")
	}
	edit, err := body.Port.edit()
	if err == nil {
		err = r.View.UpdatePort(r.Context(), r.PathValue("id"), edit)
	}
	if err != nil {
		return err
	}
	return ports.reply(r, http.StatusOK, r.PathValue("id"))
}
