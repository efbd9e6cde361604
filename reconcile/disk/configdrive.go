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

	"github.com/novaplan/novaplan/spec"
)

// ConfigDrive is what a guest is told at its first boot, by cloud-init or cloudbase-init.
type ConfigDrive struct {
	spec.ConfigDrive                   // how it is told
	InstanceID       string            // another one makes cloud-init start over
	Hostname         string            // of the guest
	UserData         []byte            // as the user wrote it; empty: the keys alone
	PublicKeys       []string          // in authorized_keys form
	KeyName          string            // what OpenStack's files call the first key; empty: key0
	Metadata         map[string]string // shown to the guest under "meta"
	NICs             []GuestNIC
}

// GuestNIC is the configuration of one interface, found by its MAC.
type GuestNIC struct {
	Name    string       // shown to the guest; a bad interface name is replaced by nic<n>
	MAC     string       // required
	Address netip.Prefix // zero: DHCP
	Gateway netip.Addr   // zero: none; see defaultRoutes
	DNS     []netip.Addr // name servers
	MTU     int          // 0: the default
}

// The labels by which guests find the drive.
const (
	noCloudLabel      = "cidata"
	configDrive2Label = "config-2"
)

// OpenDrive returns the drive: a file system without a partition table. The same drive gives the same bytes. User data
// over spec.MaxUserData is ErrTooLarge.
func (i *Images) OpenDrive(c ConfigDrive) (*io.SectionReader, error) {
	if len(c.UserData) > spec.MaxUserData {
		return nil, fmt.Errorf("%w: user data has %d bytes, the limit is %d (64 KiB)",
			ErrTooLarge, len(c.UserData), spec.MaxUserData)
	}
	label, content := noCloudLabel, c.noCloud
	if c.Type == spec.ConfigDrive2 {
		label, content = configDrive2Label, c.openStack
	}
	files, err := content()
	if err != nil {
		return nil, err
	}
	if !c.CDROM() {
		return i.blanks.fatDrive(files, label)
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

// noCloud returns the files that cloud-init's NoCloud data source reads.
func (c ConfigDrive) noCloud() ([]driveFile, error) {
	network, err := c.network()
	if err != nil {
		return nil, err
	}
	return appendJSON([]driveFile{{name: "user-data", content: c.userData()}}, []jsonFile{
		{"meta-data", c.meta()}, {"network-config", network},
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
		content, err := encode(f.value)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.name, err)
		}
		files = append(files, driveFile{f.name, content})
	}
	return files, nil
}

// encode writes JSON, which is YAML too, for people to read.
func encode(v any) ([]byte, error) {
	var out bytes.Buffer
	e := json.NewEncoder(&out)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	err := e.Encode(v)
	return out.Bytes(), err
}

// metaData is the file meta-data.
type metaData struct {
	InstanceID string            `json:"instance-id"`
	Hostname   string            `json:"local-hostname"`
	PublicKeys []string          `json:"public-keys,omitempty"`
	Meta       map[string]string `json:"meta,omitempty"`
}

func (c ConfigDrive) meta() metaData {
	return metaData{c.InstanceID, c.Hostname, c.PublicKeys, c.Metadata}
}

// userData returns the user's own, or a cloud-config with the keys. cloud-init wants the file, even
// when there is nothing to say.
func (c ConfigDrive) userData() []byte {
	if len(c.UserData) > 0 {
		return c.UserData
	}
	out := []byte("#cloud-config\n")
	if len(c.PublicKeys) == 0 {
		return out
	}
	keys, err := encode(map[string][]string{"ssh_authorized_keys": c.PublicKeys})
	if err != nil {
		return out // strings always encode
	}
	return append(out, keys...)
}

// networkConfig is the file network-config, version 2.
type networkConfig struct {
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

// interfaceName is what Linux and netplan take without quoting.
var interfaceName = regexp.MustCompile(`^[a-z][a-z0-9_-]{0,14}$`)

func (c ConfigDrive) network() (networkConfig, error) {
	out := networkConfig{Version: 2, Ethernets: map[string]ethernet{}}
	names, err := c.interfaceNames()
	if err != nil {
		return out, err
	}
	nics := c.defaultRoutes()
	weight := 0 // of the next default route by DHCP; the written ones have none, which goes before
	if slices.ContainsFunc(nics, func(n GuestNIC) bool { return n.Gateway.Is4() }) {
		weight = dhcpMetric
	}
	for i, nic := range nics {
		e, err := nic.ethernet()
		if err != nil {
			return networkConfig{}, fmt.Errorf("nic %s: %w", nic.Name, err)
		}
		if e.DHCP4 {
			if weight > 0 {
				e.Overrides = &dhcpOverrides{RouteMetric: weight}
			}
			weight = max(weight, dhcpMetric) + dhcpMetric
		}
		out.Ethernets[names[i]] = e
	}
	return out, nil
}

// defaultRoutes returns the interfaces with the gateways that count: the first one of IPv4 and the first one of IPv6.
// With a second default route of the same weight, a guest would send some of its packets where nobody knows the way, or
// none.
func (c ConfigDrive) defaultRoutes() []GuestNIC {
	nics := slices.Clone(c.NICs)
	has := map[int]bool{} // by the length of an address
	for i, nic := range nics {
		if family := nic.Gateway.BitLen(); has[family] {
			nics[i].Gateway = netip.Addr{}
		} else if nic.Gateway.IsValid() {
			has[family] = true
		}
	}
	return nics
}

// dhcpMetric is the weight that Linux's usual services give the routes that they get by DHCP.
const dhcpMetric = 100

// interfaceNames returns a name for each interface, its own where that will do.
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
