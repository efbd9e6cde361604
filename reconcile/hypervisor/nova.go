package hypervisor

import "github.com/novaplan/novaplan/internal/lazy"

// NetworkNeutron is the kind of a NICSource that Neutron has wired for a guest of OpenStack Nova. No NIC asks for it.
const NetworkNeutron NetworkKind = "neutron"

// NovaServer is what OpenStack Nova has noted in a domain. Any part may be missing.
type NovaServer struct {
	Name      string `json:"name,omitempty"`
	Project   string `json:"project,omitempty"`
	ProjectID string `json:"project_id,omitempty"`
	Flavor    string `json:"flavor,omitempty"`
	// Addresses are the fixed IP addresses by MAC. Nova notes them since its release Wallaby.
	Addresses map[string][]string `json:"addresses,omitempty"`
}

var novaName = lazy.Regexp(`^instance-[0-9a-f]{8}$`)

// IsNovaName reports whether a domain has a name such as OpenStack Nova gives by default.
func IsNovaName(name string) bool { return novaName().MatchString(name) }

// Nova mounts each share on a folder that is named by a hash of its address, and Cinder names a file by its volume.
var (
	novaMount  = lazy.Regexp(`/mnt/[0-9a-f]{32}$`)
	cinderFile = lazy.Regexp(`/[0-9a-f]{32}/volume-[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}(\.[^/]+)?$`)
)

// IsNovaMount reports whether a folder has the name of those on which nova-compute mounts shares.
func IsNovaMount(dir string) bool { return novaMount().MatchString(dir) }

// IsCinderFile reports whether a file is a volume of Cinder, or a snapshot's overlay of one, in such a folder.
func IsCinderFile(file string) bool { return cinderFile().MatchString(file) }
