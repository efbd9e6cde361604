package spec

// Adopt names a guest that novaplan didn't make. An instance with it has no image, and is never built.
type Adopt struct {
	UUID string `json:"uuid"` // of the domain, in lower case; it may be on any host
}

// Nova is the name of the tool whose guests may be adopted on a host with NovaComputeOff.
const Nova = "OpenStack Nova"

// The keys of Instance.Metadata under which init and adopt keep what OpenStack Nova knew of a guest.
const (
	NovaName      = "nova_name" // of the server
	NovaProject   = "nova_project"
	NovaProjectID = "nova_project_id"
	NovaFlavor    = "nova_flavor"
)

// NotCarriedFromNova returns the sentences that an operator must have read before a guest of Nova is adopted.
func NotCarriedFromNova() []string {
	return []string{
		"Security groups and port security aren't carried over: from its first move or start on, a guest is unfiltered.",
		"Neither are overlay networks, routers, floating addresses, Neutron's DHCP and the metadata service.",
		"Don't delete the server, its ports or its volumes in OpenStack; see docs/moving-in/from-nova.md.",
	}
}
