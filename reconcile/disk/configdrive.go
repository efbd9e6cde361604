package disk

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/netip"

	"github.com/novaplan/novaplan/spec"
)

// ConfigDrive is the configuration that cloud-init or cloudbase-init reads at a guest's first boot.
type ConfigDrive struct {
	spec.ConfigDrive                   // the drive's layout and file system
	InstanceID       string            // a new ID makes cloud-init start over
	Hostname         string            // of the guest
	UserData         []byte            // as the user wrote it; if empty, only the keys are set up
	PublicKeys       []string          // in authorized_keys form
	Certificate      []byte            // for WinRM, in DER; only OpenStack's layout has a place for it
	KeyName          string            // the first key's name in OpenStack's files; empty: key0
	Metadata         map[string]string // shown to the guest under "meta"
	NICs             []GuestNIC
	Server           Server // only OpenStack's layout has a place for it
}

// Server is what the cloud knows about a guest.
type Server struct {
	Name           string // as its owner wrote it; empty: the host name
	Zone           string
	ProjectID      string
	Flavor         string
	LaunchIndex    int
	DedicatedVCPUs []int
	Devices        []Device
}

// Device is a NIC or a disk that has tags. The guest finds it by its MAC address or its serial number.
type Device struct {
	Type   string   `json:"type"` // "nic" or "disk"
	MAC    string   `json:"mac,omitempty"`
	Serial string   `json:"serial,omitempty"` // The guest sees the first 20 characters.
	Tags   []string `json:"tags"`
}

// GuestNIC is the configuration of one interface, found by its MAC.
type GuestNIC struct {
	Name    string       // shown to the guest; a bad interface name is replaced by nic<n>
	MAC     string       // required
	Address netip.Prefix // zero: DHCP
	Gateway netip.Addr   // zero: none; see nicsWithDefaultRoutes
	DNS     []netip.Addr // name servers
	MTU     int          // 0: the default

	More     []netip.Prefix // further addresses, of either family
	Gateway6 netip.Addr     // the IPv6 gateway beside an IPv4 Address or DHCP
	Routes   []Route
}

// Route is a route through a NIC.
type Route struct {
	To     netip.Prefix
	Via    netip.Addr
	Metric int // 0: the guest's default
}

// Guests find the drive by these file system labels.
const (
	noCloudLabel      = "cidata"
	configDrive2Label = "config-2"
)

// Open returns the content of a config drive, which has no partition table. Equal inputs give equal
// bytes. It returns ErrTooLarge if the user data exceeds spec.MaxUserData.
func (c ConfigDrive) Open() (*io.SectionReader, error) {
	if len(c.UserData) > spec.MaxUserData {
		return nil, fmt.Errorf("%w: user data has %d bytes, the limit is %d (64 KiB)",
			ErrTooLarge, len(c.UserData), spec.MaxUserData)
	}
	if c.Type == spec.Ignition {
		return ignitionDrive(c.UserData), nil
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
		return fatDrive(files, label)
	}
	iso, err := isoDrive(files, label)
	if err != nil {
		return nil, err
	}
	return io.NewSectionReader(bytes.NewReader(iso), 0, int64(len(iso))), nil
}

// ignitionDrive returns the user data, followed by spaces. These leave it valid JSON, so the same file serves as a disk
// and as an entry of fw_cfg. Its size is always the same, so that it can be rewritten in place.
func ignitionDrive(userData []byte) *io.SectionReader {
	if len(userData) == 0 {
		userData = []byte(`{"ignition":{"version":"3.0.0"}}`)
	}
	content := bytes.Repeat([]byte{' '}, spec.MaxUserData)
	copy(content, userData)
	return io.NewSectionReader(bytes.NewReader(content), 0, int64(len(content)))
}

// Bytes returns the whole drive; see Open.
func (c ConfigDrive) Bytes() ([]byte, error) {
	drive, err := c.Open()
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
