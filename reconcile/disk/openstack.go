package disk

import (
	"cmp"
	"encoding/pem"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// openStackDir is the folder that guests read if they find no dated version of OpenStack's files that they support.
const openStackDir = "openstack/latest/"

// openStackFiles returns the files of an OpenStack config drive, version 2, as Nova writes them.
func (c ConfigDrive) openStackFiles() ([]driveFile, error) {
	network, err := c.networkData()
	if err != nil {
		return nil, err
	}
	var files []driveFile
	if len(c.UserData) > 0 { // the keys are in meta_data.json
		files = append(files, driveFile{openStackDir + "user_data", c.UserData})
	}
	return appendJSON(files, []jsonFile{
		{openStackDir + "meta_data.json", c.openStackMeta()}, {openStackDir + "network_data.json", network},
		{openStackDir + "vendor_data.json", struct{}{}}, {openStackDir + "vendor_data2.json", struct{}{}},
		{"ec2/latest/meta-data.json", c.ec2Meta()},
	})
}

// ec2Meta is the file in EC2's terms, from which CoreOS's Afterburn takes a guest's address and flavor.
type ec2Meta struct {
	InstanceID    string `json:"instance-id"`
	InstanceType  string `json:"instance-type,omitempty"`
	Hostname      string `json:"hostname"`
	LocalHostname string `json:"local-hostname"`
	LocalIPv4     string `json:"local-ipv4,omitempty"`
	Launch        int    `json:"ami-launch-index"`
	Placement     struct {
		Zone string `json:"availability-zone,omitempty"`
	} `json:"placement"`
}

func (c ConfigDrive) ec2Meta() ec2Meta {
	m := ec2Meta{
		InstanceID: c.InstanceID, InstanceType: c.Server.Flavor, Hostname: c.Hostname, LocalHostname: c.Hostname,
		Launch: c.Server.LaunchIndex,
	}
	m.Placement.Zone = c.Server.Zone
	if i := slices.IndexFunc(c.NICs, func(n GuestNIC) bool { return n.Address.Addr().Is4() }); i >= 0 {
		m.LocalIPv4 = c.NICs[i].Address.Addr().String()
	}
	return m
}

// openStackMeta is the file meta_data.json.
type openStackMeta struct {
	UUID       string            `json:"uuid"`
	Hostname   string            `json:"hostname"`
	Name       string            `json:"name"`
	Launch     int               `json:"launch_index"`
	PublicKeys map[string]string `json:"public_keys,omitempty"` // by name
	Keys       []openStackKey    `json:"keys,omitempty"`        // the same keys as a list
	Meta       map[string]string `json:"meta,omitempty"`
	AdminPass  string            `json:"admin_pass,omitempty"`
	Zone       string            `json:"availability_zone,omitempty"`
	ProjectID  string            `json:"project_id,omitempty"`
	Devices    []Device          `json:"devices"` // those with tags
	Dedicated  []int             `json:"dedicated_cpus"`
}

type openStackKey struct {
	Name string `json:"name"`
	Type string `json:"type"`
	Data string `json:"data"`
}

func (c ConfigDrive) openStackMeta() openStackMeta {
	m := openStackMeta{
		UUID: c.InstanceID, Hostname: c.Hostname, Name: cmp.Or(c.Server.Name, c.Hostname), Meta: c.Metadata,
		Launch: c.Server.LaunchIndex, Zone: c.Server.Zone, ProjectID: c.Server.ProjectID,
		AdminPass: c.Metadata[spec.AdminPassKey],
		Devices:   append([]Device{}, c.Server.Devices...),
		Dedicated: append([]int{}, c.Server.DedicatedVCPUs...),
	}
	for i, key := range c.PublicKeys {
		name := fmt.Sprintf("key%d", i)
		if i == 0 {
			name = cmp.Or(c.KeyName, name)
		}
		if m.PublicKeys == nil {
			m.PublicKeys = map[string]string{}
		}
		m.PublicKeys[name] = key
		m.Keys = append(m.Keys, openStackKey{name, "ssh", key})
	}
	if c.Certificate != nil {
		text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Certificate})
		m.Keys = append(m.Keys, openStackKey{c.KeyName, "x509", string(text)})
	}
	return m
}

// networkData is the file network_data.json. Nova publishes a schema of it.
type networkData struct {
	Links    []dataLink    `json:"links"`
	Networks []dataNetwork `json:"networks"`
	Services []dataService `json:"services"`
}

type dataLink struct {
	ID   string `json:"id"` // Windows uses this as the interface's name
	Type string `json:"type"`
	MAC  string `json:"ethernet_mac_address"`
	MTU  *int   `json:"mtu"` // null: the default
}

type dataNetwork struct {
	ID        string      `json:"id"`
	Type      string      `json:"type"`
	Link      string      `json:"link"`
	NetworkID string      `json:"network_id"`
	Address   string      `json:"ip_address,omitempty"`
	Netmask   string      `json:"netmask,omitempty"`
	Routes    []dataRoute `json:"routes,omitempty"`
}

type dataRoute struct {
	Network string `json:"network"`
	Netmask string `json:"netmask"`
	Gateway string `json:"gateway"`
	Metric  int    `json:"metric,omitempty"`
}

type dataService struct {
	Type    string `json:"type"`
	Address string `json:"address"`
}

func (c ConfigDrive) networkData() (networkData, error) {
	out := networkData{Links: []dataLink{}, Networks: []dataNetwork{}, Services: []dataService{}}
	names, err := c.interfaceNames()
	if err != nil {
		return out, err
	}
	seen := map[netip.Addr]bool{}
	for i, nic := range c.nicsWithDefaultRoutes() {
		mac, err := net.ParseMAC(nic.MAC)
		if err != nil {
			return out, fmt.Errorf("nic %s: %w", nic.Name, err)
		}
		link := dataLink{ID: names[i], Type: "phy", MAC: mac.String()}
		if nic.MTU > 0 {
			link.MTU = &nic.MTU
		}
		out.Links = append(out.Links, link)
		for _, s := range nic.subnets() {
			out.Networks = append(out.Networks, s.dataNetwork(fmt.Sprintf("network%d", len(out.Networks)), names[i]))
		}
		for _, server := range nic.DNS {
			if !seen[server] {
				seen[server] = true
				out.Services = append(out.Services, dataService{"dns", server.String()})
			}
		}
	}
	return out, nil
}

func (s guestSubnet) dataNetwork(id, link string) dataNetwork {
	out := dataNetwork{ID: id, NetworkID: id, Link: link, Type: "ipv4_dhcp"}
	if address := s.address.Addr(); address.IsValid() {
		out.Type, out.Address, out.Netmask = "ipv4", address.String(), netmask(address, s.address.Bits())
		if address.Is6() {
			out.Type = "ipv6"
		}
	}
	for _, r := range s.routes {
		to := r.To.Addr()
		out.Routes = append(out.Routes, dataRoute{to.String(), netmask(to, r.To.Bits()), r.Via.String(), r.Metric})
	}
	return out
}

// netmask formats a prefix length as a mask in the address's family, such as "255.255.0.0" or "ffff:ffff::".
func netmask(of netip.Addr, bits int) string {
	return net.IP(net.CIDRMask(bits, of.BitLen())).String()
}
