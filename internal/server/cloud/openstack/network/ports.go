package network

import (
	"cmp"
	"encoding/json"
	"net/http"
	"slices"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

var ports = resource{name: "port", all: func(r *rest.Request) ([]rest.Object, error) {
	id, devices := r.PathValue("id"), r.URL.Query()["device_id"]
	return showAll(r, slices.DeleteFunc(r.View.AllPorts(), func(p *cloud.Port) bool {
		return id != "" && p.ID != id || devices != nil && p.Server != nil && !slices.Contains(devices, p.Server.ID)
	}), showPort)
}}

func addPortRoutes(s *rest.Service) {
	s.Handle("POST /v2.0/ports", createPort)
	s.Handle("PUT /v2.0/ports/{id}", updatePort)
	s.Handle("DELETE /v2.0/ports/{id}", func(r *rest.Request) error {
		return deleted(r, r.View.DeletePort(r.Context(), r.PathValue("id")))
	})
}

func showPort(r *rest.Request, p *cloud.Port) rest.Object {
	v := r.View
	o := rest.Object{
		"id": p.ID, "name": p.Name, "description": p.Description, "network_id": v.IDOf(p.Network), "mac_address": p.MAC,
		"status": p.Status(), "admin_state_up": true, "device_id": "", "device_owner": "", "fixed_ips": []rest.Object{},
		"security_groups": append([]string{}, p.SecurityGroups...), "port_security_enabled": !p.Open,
		"allowed_address_pairs": rest.Map(p.Allowed, func(ip string) rest.Object {
			return rest.Object{"ip_address": ip, "mac_address": p.MAC}
		}),
		"extra_dhcp_opts": []string{}, "binding:vnic_type": "normal",
	}
	if p.IP != "" {
		o["fixed_ips"] = []rest.Object{{"subnet_id": v.SubnetID(p.Network), "ip_address": p.IP}}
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
	Name           *string  `json:"name"`
	Description    *string  `json:"description"`
	SecurityGroups []string `json:"security_groups"`
	// These can only have their defaults.
	Up           *rest.Bool                 `json:"admin_state_up"`
	PortSecurity *rest.Bool                 `json:"port_security_enabled"`
	Pairs        []json.RawMessage          `json:"allowed_address_pairs"`
	DHCPOptions  []json.RawMessage          `json:"extra_dhcp_opts"`
	Profile      map[string]json.RawMessage `json:"binding:profile"`
	Type         string                     `json:"binding:vnic_type"`
	MAC          string                     `json:"mac_address"`
	Device       string                     `json:"device_id"`
	DeviceOwner  string                     `json:"device_owner"`
}

func (f *portFields) edit() (e cloud.PortEdit, err error) {
	switch {
	case f.PortSecurity != nil && !bool(*f.PortSecurity), len(f.Pairs) > 0, f.MAC != "":
		err = cloud.Errorf(cloud.Forbidden, "The network belongs to another stack, so a port can't have "+
			"port_security_enabled false, allowed_address_pairs or a mac_address of its choice.")
	case f.Up != nil && !bool(*f.Up):
		err = cloud.Errorf(cloud.NotImplemented, "A port can't be disabled.")
	case len(f.DHCPOptions)+len(f.Profile) > 0, cmp.Or(f.Type, "normal") != "normal":
		err = cloud.Errorf(cloud.NotImplemented,
			"A port has no DHCP options or binding profile, and its type is normal.")
	case f.Device+f.DeviceOwner != "":
		err = cloud.Errorf(cloud.NotImplemented, "A port gets its device when a server is made with it.")
	}
	return cloud.PortEdit{Name: f.Name, Description: f.Description, SecurityGroups: f.SecurityGroups}, err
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
	case p.FixedIPs[0].Subnet != "" && p.FixedIPs[0].Subnet != v.SubnetID(n.Address):
		return "", cloud.Errorf(cloud.Invalid, "Subnet %.60s is not on network %s.", p.FixedIPs[0].Subnet, n.ID)
	}
	return p.FixedIPs[0].IP, nil
}

func createPort(r *rest.Request) error {
	var body struct {
		Port newPort `json:"port"`
	}
	if err := r.Decode(&body); err != nil {
		return err
	}
	if err := body.Port.enter(r); err != nil {
		return err
	}
	edit, editErr := body.Port.edit()
	ip, err := body.Port.ip(r.View)
	if err = cmp.Or(editErr, err); err != nil {
		return err
	}
	id, err := r.View.CreatePort(r.Context(), body.Port.Network, ip, edit)
	if err != nil {
		return asNeutron(err)
	}
	return ports.reply(r, http.StatusCreated, id)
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
