package disk

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"sync"

	"github.com/novaplan/novaplan/spec"
)

// ConfigDrive is the configuration that cloud-init or cloudbase-init reads at a guest's first boot.
type ConfigDrive struct {
	spec.ConfigDrive                   // the drive's layout and file system
	InstanceID       string            // a new ID makes cloud-init start over
	Hostname         string            // of the guest
	UserData         []byte            // as the user wrote it; if empty, only the keys are set up
	PublicKeys       []string          // in authorized_keys form
	KeyName          string            // the first key's name in OpenStack's files; empty: key0
	Metadata         map[string]string // shown to the guest under "meta"
	NICs             []GuestNIC
}

// GuestNIC is the configuration of one interface, found by its MAC.
type GuestNIC struct {
	Name    string       // shown to the guest; a bad interface name is replaced by nic<n>
	MAC     string       // required
	Address netip.Prefix // zero: DHCP
	Gateway netip.Addr   // zero: none; see nicsWithDefaultRoutes
	DNS     []netip.Addr // name servers
	MTU     int          // 0: the default
}

// Guests find the drive by these file system labels.
const (
	noCloudLabel      = "cidata"
	configDrive2Label = "config-2"
)

// OpenDrive returns the content of a config drive, which is a file system without a partition table. Equal inputs give
// equal bytes. It returns ErrTooLarge if the user data exceeds spec.MaxUserData.
func (i *Images) OpenDrive(c ConfigDrive) (*io.SectionReader, error) {
	if len(c.UserData) > spec.MaxUserData {
		return nil, fmt.Errorf("%w: user data has %d bytes, the limit is %d (64 KiB)",
			ErrTooLarge, len(c.UserData), spec.MaxUserData)
	}
	label, content := noCloudLabel, c.noCloudFiles
	if c.Type == spec.ConfigDrive2 {
		label, content = configDrive2Label, c.openStackFiles
	}
	files, err := content()
	if err != nil {
		return nil, err
	}
	if !c.CDROM() {
		return i.templates.fatDrive(files, label)
	}
	iso, err := isoDrive(files, label)
	if err != nil {
		return nil, err
	}
	return io.NewSectionReader(bytes.NewReader(iso), 0, int64(len(iso))), nil
}

// Bytes returns the whole drive; see OpenDrive.
func (c ConfigDrive) Bytes() ([]byte, error) {
	drive, err := new(Images).OpenDrive(c)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(drive)
}

// noCloudFiles returns the files that cloud-init's NoCloud data source reads.
func (c ConfigDrive) noCloudFiles() ([]driveFile, error) {
	network, err := c.networkConfig()
	if err != nil {
		return nil, err
	}
	return appendJSON([]driveFile{{name: "user-data", content: c.userData()}}, []jsonFile{
		{"meta-data", c.metaData()}, {"network-config", network},
	})
}

// driveFile is one file of a drive. Its name may have folders.
type driveFile struct {
	name    string
	content []byte
}

// jsonFile is a driveFile before it is encoded.
type jsonFile struct {
	name  string
	value any
}

func appendJSON(files []driveFile, more []jsonFile) ([]driveFile, error) {
	for _, f := range more {
		content, err := encodeJSON(f.value)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.name, err)
		}
		files = append(files, driveFile{f.name, content})
	}
	return files, nil
}

// encodeJSON returns indented JSON, which is also valid YAML.
func encodeJSON(v any) ([]byte, error) {
	e := jsonEncoders.Get().(*jsonEncoder)
	defer jsonEncoders.Put(e)
	e.out.Reset()
	err := e.Encode(v)
	return bytes.Clone(e.out.Bytes()), err
}

// jsonEncoder is an encoder with its output.
type jsonEncoder struct {
	*json.Encoder
	out bytes.Buffer
}

// jsonEncoders are reused, because a new one grows two buffers for each file.
var jsonEncoders = sync.Pool{New: func() any {
	e := new(jsonEncoder)
	e.Encoder = json.NewEncoder(&e.out)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	return e
}}

// metaData is the file meta-data.
type metaData struct {
	InstanceID string            `json:"instance-id"`
	Hostname   string            `json:"local-hostname"`
	PublicKeys []string          `json:"public-keys,omitempty"`
	Meta       map[string]string `json:"meta,omitempty"`
}

func (c ConfigDrive) metaData() metaData {
	return metaData{c.InstanceID, c.Hostname, c.PublicKeys, c.Metadata}
}

// userData returns the user's data, or else a cloud-config with the keys. cloud-init requires the file even if there is
// nothing to configure.
func (c ConfigDrive) userData() []byte {
	if len(c.UserData) > 0 {
		return c.UserData
	}
	out := []byte("#cloud-config\n")
	if len(c.PublicKeys) == 0 {
		return out
	}
	keys, err := encodeJSON(map[string][]string{"ssh_authorized_keys": c.PublicKeys})
	if err != nil {
		return out // strings always encode
	}
	return append(out, keys...)
}

// networkConfig is the file network-config, which says the same twice. cloud-init 22.2 and later read only Network,
// find each NIC by its MAC, and leave its name alone. Earlier releases would take the keys of version 2 for the names
// of existing devices. They ignore Network if it has siblings, and read version 1, which makes them rename the NICs.
//
// set-name would rename NICs with every release, even in an existing guest whose drive is written again: cloud-init
// applies names at each boot, but writes the configuration only at the first.
type networkConfig struct {
	Version int        `json:"version"`
	Config  []physical `json:"config"`
	Network networkV2  `json:"network"`

	// Ethernets repeats Network's where the first release had them, for scripts in guests. cloud-init ignores it.
	Ethernets map[string]ethernet `json:"ethernets"`
}

// physical is a NIC in version 1.
type physical struct {
	Type    string   `json:"type"`
	Name    string   `json:"name"`
	MAC     string   `json:"mac_address"`
	MTU     int      `json:"mtu,omitempty"`
	Subnets []subnet `json:"subnets"`
}

type subnet struct {
	Type    string   `json:"type"`
	Address string   `json:"address,omitempty"`
	Gateway string   `json:"gateway,omitempty"`
	DNS     []string `json:"dns_nameservers,omitempty"`
	Metric  int      `json:"metric,omitempty"`
}

// physical translates e into version 1.
func (e ethernet) physical(name string) physical {
	s := subnet{Type: "dhcp4"}
	if !e.DHCP4 {
		s.Type, s.Address = "static", e.Addresses[0]
	}
	if len(e.Routes) > 0 {
		s.Gateway = e.Routes[0].Via
	}
	if e.Nameservers != nil {
		s.DNS = e.Nameservers.Addresses
	}
	if e.Overrides != nil {
		s.Metric = e.Overrides.RouteMetric
	}
	return physical{Type: "physical", Name: name, MAC: e.Match.MAC, MTU: e.MTU, Subnets: []subnet{s}}
}

type networkV2 struct {
	Version   int                 `json:"version"`
	Ethernets map[string]ethernet `json:"ethernets"`
}

type ethernet struct {
	Match       match          `json:"match"`
	DHCP4       bool           `json:"dhcp4"`
	Overrides   *dhcpOverrides `json:"dhcp4-overrides,omitempty"`
	Addresses   []string       `json:"addresses,omitempty"`
	Routes      []route        `json:"routes,omitempty"`
	Nameservers *nameservers   `json:"nameservers,omitempty"`
	MTU         int            `json:"mtu,omitempty"`
}

type dhcpOverrides struct {
	RouteMetric int `json:"route-metric"`
}

type match struct {
	MAC string `json:"macaddress"`
}

type route struct {
	To  string `json:"to"`
	Via string `json:"via"`
}

type nameservers struct {
	Addresses []string `json:"addresses"`
}

// interfaceName matches the names that Linux and netplan accept without quoting.
var interfaceName = regexp.MustCompile(`^[a-z][a-z0-9_-]{0,14}$`)

func (c ConfigDrive) networkConfig() (networkConfig, error) {
	ethernets := map[string]ethernet{}
	out := networkConfig{
		Version: 1, Config: []physical{}, Network: networkV2{Version: 2, Ethernets: ethernets}, Ethernets: ethernets,
	}
	names, err := c.interfaceNames()
	if err != nil {
		return out, err
	}
	nics := c.nicsWithDefaultRoutes()
	metric := 0 // metric of the next DHCP default route; static routes have none and so take precedence
	if slices.ContainsFunc(nics, func(n GuestNIC) bool { return n.Gateway.Is4() }) {
		metric = dhcpMetric
	}
	for i, nic := range nics {
		e, err := nic.ethernet()
		if err != nil {
			return networkConfig{}, fmt.Errorf("nic %s: %w", nic.Name, err)
		}
		if e.DHCP4 {
			if metric > 0 {
				e.Overrides = &dhcpOverrides{RouteMetric: metric}
			}
			metric = max(metric, dhcpMetric) + dhcpMetric
		}
		ethernets[names[i]] = e
		out.Config = append(out.Config, e.physical(names[i]))
	}
	return out, nil
}

// nicsWithDefaultRoutes returns the NICs with all gateways cleared except the first for IPv4 and the first for IPv6.
// With a second default route of the same metric, a guest would send some or all of its packets to a gateway that can't
// route them.
func (c ConfigDrive) nicsWithDefaultRoutes() []GuestNIC {
	nics := slices.Clone(c.NICs)
	has := map[int]bool{} // by address length in bits
	for i, nic := range nics {
		if family := nic.Gateway.BitLen(); has[family] {
			nics[i].Gateway = netip.Addr{}
		} else if nic.Gateway.IsValid() {
			has[family] = true
		}
	}
	return nics
}

// dhcpMetric is the metric that the common Linux network services give to routes from DHCP.
const dhcpMetric = 100

// interfaceNames returns a name for each NIC, using the NIC's own name if that is valid and unique.
func (c ConfigDrive) interfaceNames() ([]string, error) {
	var names []string
	for i, nic := range c.NICs {
		name := nic.Name
		if slices.Contains(names, name) || !interfaceName.MatchString(name) {
			name = fmt.Sprintf("nic%d", i)
		}
		if slices.Contains(names, name) {
			return nil, fmt.Errorf("nic %d: a second interface is named %s", i, name)
		}
		names = append(names, name)
	}
	return names, nil
}

func (n GuestNIC) ethernet() (ethernet, error) {
	mac, err := net.ParseMAC(n.MAC)
	if err != nil {
		return ethernet{}, err
	}
	e := ethernet{Match: match{mac.String()}, MTU: n.MTU, DHCP4: !n.Address.IsValid()}
	if n.Address.IsValid() {
		e.Addresses = []string{n.Address.String()}
	}
	if n.Gateway.IsValid() {
		to := "0.0.0.0/0" // understood by every renderer, unlike "default"
		if n.Gateway.Is6() {
			to = "::/0"
		}
		e.Routes = []route{{to, n.Gateway.String()}}
	}
	if len(n.DNS) > 0 {
		e.Nameservers = &nameservers{}
		for _, server := range n.DNS {
			e.Nameservers.Addresses = append(e.Nameservers.Addresses, server.String())
		}
	}
	return e, nil
}
